// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/service/job_starter.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_find.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/promises/abilities.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/host/systemd_scope.h"
#include "hypervisor/vm/log/vm_log.h"

enum { WHY_BYTES = 2000 };

struct kind {
    const char *ability, *unit, *program, *subcommand;
    unsigned interval_s;
};

static const struct kind kinds[] = {
    {ABILITY_SCHEDULES, "lunfs-schedule", "lunfs", "schedule", 60},
    {ABILITY_REPLICATION, "lunfs-replicate", "lunfs", "replicate", 30},
    {ABILITY_BACKUPS, "lunvm-backup", "lunvm", "backup-job", 60},
};
enum { KINDS = sizeof(kinds) / sizeof(kinds[0]) };

struct turn {
    const struct kind *kind;
    uint64_t period; // of its interval, in which it was last started
    int held;        // its ability, or -1
    struct child child;
    struct vm_log_once obstacle, failure;
};

// systemd.unit(5): the file is empty, or a link to /dev/null. One in /etc hides that in /run.
static bool is_masked(const struct kind *kind, struct text *why)
{
    static const char *const folders[] = {"/etc", "/run"};
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        struct stat unit;
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/systemd/system/%s.timer", folders[i], kind->unit);
        if (stat(path.bytes, &unit) != 0)
            continue;
        if (unit.st_size == 0)
            text_add(why, "%s.timer is masked", kind->unit);
        return unit.st_size == 0;
    }
    return false;
}

// A unit that is still running is left alone.
static bool start_unit(const struct kind *kind, struct text *why)
{
    TEXT(unit, NAME_MAX);
    text_add(&unit, "%s.service", kind->unit);
    return command_run(CHILD_ARGUMENTS("systemctl", "start", "--no-block", unit.bytes), NULL, NULL,
                       why);
}

static bool start_child(struct turn *turn, struct text *why)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_CAPTURED,
                                          .directory = "/",
                                          .closes_files = true,
                                          .has_session = true};
    const struct kind *kind = turn->kind;
    TEXT(path, PATH_MAX);
    int result = program_find(kind->program, &path) ? 0 : -ENOENT;
    if (result == 0 && turn->child.pid == 0) {
        child_release(&turn->child);
        result = child_start(&turn->child, CHILD_ARGUMENTS(path.bytes, kind->subcommand, "run-due"),
                             &options);
    }
    if (result != 0)
        text_add(why, "%s: %s", kind->program, strerror(-result));
    return result == 0;
}

static void collect_child(struct turn *turn)
{
    TEXT(why, WHY_BYTES);
    if (turn->child.pid == 0 || !child_wait(&turn->child, 0))
        return;
    if (turn->child.status == 0) {
        turn->failure = (struct vm_log_once){0};
        return;
    }
    if (!child_add_errors(&turn->child, "", &why))
        text_add(&why, "status %d, signal %d", turn->child.status, turn->child.signal);
    vm_log_once(&turn->failure, "`%s %s run-due` has failed: %s", turn->kind->program,
                turn->kind->subcommand, why.bytes);
}

static bool has_volume(void)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    return volumes.count > 0;
}

// The host has the ability for as long as the last start has worked.
static void take_turn(struct turn *turn)
{
    const struct kind *kind = turn->kind;
    TEXT(why, WHY_BYTES);
    if (!is_masked(kind, &why) && turn->held < 0)
        turn->held = ability_hold(kind->ability);
    if (why.length == 0 && (!has_volume() || (systemd_is_running() ? start_unit(kind, &why)
                                                                   : start_child(turn, &why)))) {
        turn->obstacle = (struct vm_log_once){0};
        return;
    }
    vm_log_once(&turn->obstacle, "this host does not run `%s %s run-due`: %s", kind->program,
                kind->subcommand, why.bytes);
    if (turn->held >= 0)
        close(turn->held);
    turn->held = -1;
}

// By the time of day, at whose multiples the periods of schedules and backup jobs begin.
void job_starter_run(void)
{
    struct turn turns[KINDS];
    unsetenv(COMMAND_EVENT_NESTED_VARIABLE); // a job records its events as under its timer
    setenv(PROMISE_NO_TIMER_VARIABLE, "1", 1);
    for (size_t i = 0; i < KINDS; i++)
        turns[i] = (struct turn){.kind = &kinds[i], .held = -1};
    for (;; sleep(1)) {
        for (struct turn *turn = turns; turn < turns + KINDS; turn++) {
            uint64_t period = clock_now_s(CLOCK_REALTIME) / turn->kind->interval_s;
            collect_child(turn);
            if (period != turn->period)
                take_turn(turn);
            turn->period = period;
        }
    }
}
