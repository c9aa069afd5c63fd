// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/host_shutdown.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/host/resume_list.h"
#include "hypervisor/manage/host/shutdown_turns.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm.h"

#define MARKER VM_RUN "/shutting-down"

enum {
    MIGRATE_PERCENT = 40,
    SAVE_PERCENT = 70,
    ALL_PERCENT = 100,
    LOOK_EVERY_MS = 100,
    ALONE_TRIES = 3,
    MS_PER_S = 1000,
    US_PER_MS = 1000,
    SILENT_MS = 30000,  // for which a host is not tried again that has made a VM wait in vain
    PROGRESS_MS = 2000, // a copy that has stood for longer does not stop the clock
    GRACE_S = 15,       // after the time limit, for a process that hangs on the volume
    WHY_BYTES = PATH_MAX + 500,
};

// Shared by the processes of all VMs.
struct common {
    _Atomic uint64_t migrated_ms; // when a migration has last made progress
    _Atomic uint64_t silent_until_ms[NODES_MAX];
};

struct leaver {
    const char *folder; // local_vms.h
    const char *name;   // for the log
    unsigned index;     // among the host's VMs
    uint64_t begun_ms, limit_ms;
    uint64_t extension_ms, kept_ms; // that is left; and of that, what only a save may use
    struct common *common;
    struct shutdown_turns *turns;
    host_shutdown_filter *may_migrate;
    struct vm vm;
};

static uint64_t deadline_of(const struct leaver *leaver, unsigned percent)
{
    return leaver->begun_ms + leaver->limit_ms * percent / ALL_PERCENT;
}

static void stop_clock(struct leaver *leaver, uint64_t ms)
{
    ms = MIN(ms, leaver->extension_ms - leaver->kept_ms);
    leaver->extension_ms -= ms;
    leaver->begun_ms += ms;
}

static void announce(const char *folder)
{
    local_vm_announce_stop(folder, RUN_BY_HOST, "its host was shutting down");
}

static bool is_gone(const struct leaver *leaver)
{
    return local_vm_wait_gone(leaver->folder, 0);
}

// Waits until the VM has started or arrived and no migration, save or snapshot is in progress,
// which would make its supervisor refuse commands.
static void settle(const struct leaver *leaver)
{
    uint64_t deadline_ms = deadline_of(leaver, ALL_PERCENT);
    do {
        TEXT(ignored, 1); // the refusal is the sign that nothing is in progress
        TEXT(status, NAME_MAX);
        local_vm_find_status(leaver->folder, deadline_ms, &status);
        if (status.length > 0 && strcmp(status.bytes, "prelaunch") != 0 &&
            !local_vm_call(leaver->folder, "migrate_cancel", NULL, deadline_ms, &ignored))
            return;
    } while (clock_now_ms(CLOCK_MONOTONIC) < deadline_ms &&
             !local_vm_wait_gone(leaver->folder, clock_now_ms(CLOCK_MONOTONIC) + LOOK_EVERY_MS));
}

// --- the steps: each returns true when the VM has left this host ---------------------------------

// The VM's volume is not looked up, because it may hang: all volumes get the event.
static void record_departure(const struct leaver *leaver, const char *node)
{
    TEXT(message, EVENT_MESSAGE_BYTES);
    char id[PERSISTENT_ID_BYTES];
    local_vm_read_id(leaver->folder, id);
    if (node != NULL)
        text_add(&message, "migrated %s to %s", leaver->name, node);
    else
        text_add(&message, "saved %s", leaver->name);
    command_event_step("", &(struct event_post){.kind = node != NULL ? "vm.migrate" : "vm.save",
                                                .message = message.bytes,
                                                .vm = leaver->name,
                                                .vm_id = id});
}

struct copy {
    struct leaver *leaver;
    unsigned percent; // of the time limit, at which it is given up
    uint64_t copied_bytes, copied_ms;
};

static uint64_t hear_progress(void *context, struct json_object *event)
{
    struct copy *copy = context;
    uint64_t bytes = json_number(json_object_object_get(event, "data"), "copied_bytes");
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (bytes > copy->copied_bytes) {
        stop_clock(copy->leaver, MIN(now_ms - copy->copied_ms, PROGRESS_MS));
        copy->copied_bytes = bytes;
        copy->copied_ms = now_ms;
        if (copy->percent == MIGRATE_PERCENT)
            copy->leaver->common->migrated_ms = now_ms;
    }
    return deadline_of(copy->leaver, copy->percent);
}

// A standby has to go first. One that was being made may come in between, but no later one: this
// host is closed.
static bool call_alone(struct leaver *leaver, const char *command, struct json_object *arguments,
                       unsigned percent, struct text *why)
{
    struct copy copy = {leaver, percent, 0, clock_now_ms(CLOCK_MONOTONIC)};
    for (int tries = 1; !local_vm_follow(leaver->folder, command, arguments,
                                         deadline_of(leaver, percent), hear_progress, &copy, why);
         tries++) {
        if (why->code != CODE_HAS_STANDBY || tries == ALONE_TRIES)
            return false;
        text_init(why, why->bytes, why->capacity);
        if (!local_vm_call(leaver->folder, "ft-stop", NULL, deadline_of(leaver, percent), why))
            return false;
    }
    return true;
}

// `node` is NULL for a save.
static bool depart(struct leaver *leaver, const char *node, struct text *why)
{
    unsigned percent = node != NULL ? MIGRATE_PERCENT : SAVE_PERCENT;
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "name", node != NULL ? node : "");
    json_add_text(arguments, "if_busy", "force");
    if (node == NULL)
        announce(leaver->folder);
    bool is_done = call_alone(leaver, node != NULL ? "migrate" : "save", arguments, percent, why);
    json_object_put(arguments);
    if (is_done) {
        record_departure(leaver, node);
        return local_vm_wait_gone(leaver->folder, deadline_of(leaver, ALL_PERCENT));
    }
    vm_log("%s: cannot %s%s: %s", leaver->name, node != NULL ? "migrate to " : "save",
           node != NULL ? node : "",
           clock_now_ms(CLOCK_MONOTONIC) < deadline_of(leaver, percent) ? why->bytes
                                                                        : "out of time");
    settle(leaver);
    return false;
}

static bool may_still_migrate(const struct leaver *leaver)
{
    return clock_now_ms(CLOCK_MONOTONIC) < deadline_of(leaver, MIGRATE_PERCENT) && !is_gone(leaver);
}

static void await_turn(struct leaver *leaver)
{
    for (; may_still_migrate(leaver); usleep(LOOK_EVERY_MS * US_PER_MS)) {
        if (shutdown_turns_ask(leaver->turns, leaver->index, leaver->vm.machine.memory_bytes,
                               clock_now_ms(CLOCK_MONOTONIC)))
            return;
        if (leaver->common->migrated_ms + PROGRESS_MS > clock_now_ms(CLOCK_MONOTONIC))
            stop_clock(leaver, LOOK_EVERY_MS);
    }
    if (!is_gone(leaver))
        vm_log("%s: cannot migrate: out of time", leaver->name);
}

// A host that is down would cost each VM its turn.
static bool migrate_to(struct leaver *leaver, const struct nodes *nodes, unsigned index)
{
    const char *node = nodes->each[index].name;
    TEXT(why, WHY_BYTES);
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (begun_ms < leaver->common->silent_until_ms[index]) {
        vm_log("%s: cannot migrate to %s: it does not answer", leaver->name, node);
        return false;
    }
    if (!leaver->may_migrate(&leaver->vm, node))
        return false;
    bool has_left = depart(leaver, node, &why);
    if (has_left)
        vm_log("%s: migrated to %s", leaver->name, node);
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (why.code == CODE_HOST_SILENT && now_ms > begun_ms + PROGRESS_MS)
        leaver->common->silent_until_ms[index] = now_ms + SILENT_MS;
    return has_left;
}

// Each VM tries the other nodes in another order, which spreads the VMs over them.
static bool migrate(struct leaver *leaver)
{
    static struct nodes nodes;
    TEXT(why, WHY_BYTES);
    if (!nodes_read(&nodes, &why)) {
        vm_log("%s: cannot migrate: %s", leaver->name, why.bytes);
        return false;
    }
    await_turn(leaver);
    for (unsigned i = 0; i + 1 < nodes.count && may_still_migrate(leaver); i++) {
        unsigned distance = 1 + (leaver->index + i) % (nodes.count - 1);
        if (migrate_to(leaver, &nodes, (nodes.own + distance) % nodes.count))
            return true;
    }
    return false;
}

static bool save(struct leaver *leaver)
{
    TEXT(why, WHY_BYTES);
    leaver->kept_ms = 0;
    if (!resume_list_add(&leaver->vm, &why))
        vm_log("%s: will need `lunvm restore`: %s", leaver->name, why.bytes);
    text_init(&why, why.bytes, why.capacity);
    bool is_saved = depart(leaver, NULL, &why);
    if (is_saved)
        vm_log("%s: saved", leaver->name);
    return is_saved;
}

// A paused guest has to run to shut down. False if it is paused because it has lost a disk.
static bool press_button(const struct leaver *leaver, uint64_t deadline_ms)
{
    TEXT(ignored, 1); // a guest that misses the button runs into the caller's deadline
    TEXT(status, NAME_MAX);
    local_vm_find_status(leaver->folder, deadline_ms, &status);
    if (strcmp(status.bytes, "paused") == 0)
        local_vm_call(leaver->folder, "cont", NULL, deadline_ms, &ignored);
    announce(leaver->folder);
    local_vm_call(leaver->folder, "system_powerdown", NULL, deadline_ms, &ignored);
    return strcmp(status.bytes, "io-error") != 0;
}

// A disk gets one interval to return, as it does after a restart of lunfsd.
static bool shut_down(struct leaver *leaver)
{
    uint64_t deadline_ms = deadline_of(leaver, ALL_PERCENT);
    for (unsigned misses = 0; clock_now_ms(CLOCK_MONOTONIC) < deadline_ms;) {
        uint64_t again_ms = clock_now_ms(CLOCK_MONOTONIC) + CONTROL_PRESS_AGAIN_MS;
        misses = press_button(leaver, deadline_ms) ? 0 : misses + 1;
        if (misses > 1) {
            vm_log("%s: cannot shut down: a disk is unavailable or out of space", leaver->name);
            return false;
        }
        if (local_vm_await_shutdown(leaver->folder,
                                    again_ms < deadline_ms ? again_ms : deadline_ms)) {
            vm_log("%s: shut down", leaver->name);
            return true;
        }
    }
    vm_log("%s: the guest has not shut down in time", leaver->name);
    return false;
}

static bool power_off(const char *folder, const char *name)
{
    TEXT(why, WHY_BYTES);
    announce(folder);
    bool is_off = local_vm_power_off(folder, &why);
    vm_log("%s: %s%s", name, is_off ? "powered off" : "cannot power off: ", why.bytes);
    return is_off;
}

// --- one VM --------------------------------------------------------------------------------------

// Such an instance has outlived the fencing of this host, and will never get its disks back. A name
// that is no other node's may be an earlier one of this host.
static bool runs_elsewhere(const struct vm *vm)
{
    static struct nodes nodes;
    struct vm_runner runner;
    TEXT(ignored, 1); // a host need not have corosync; the VM then counts as its own
    vm_find_runner(vm, &runner);
    if (!runner.is_running || node_name_is_own(runner.node) || !nodes_read(&nodes, &ignored))
        return false;
    unsigned node = nodes_find_host(&nodes, runner.node);
    return node != NODES_MAX && node != nodes.own;
}

static enum vm_host_shutdown choose_policy(struct leaver *leaver)
{
    TEXT(why, WHY_BYTES);
    if (!local_vm_load(leaver->folder, &leaver->vm, &why)) {
        vm_log("%s: %s", leaver->name, why.bytes);
        return VM_HOST_SHUTDOWN_SHUTDOWN;
    }
    leaver->name = leaver->vm.name;
    if (runs_elsewhere(&leaver->vm)) {
        vm_log("%s: another host runs this VM now", leaver->name);
        return VM_HOST_SHUTDOWN_POWER_OFF;
    }
    if (leaver->vm.on_host_shutdown >= VM_HOST_SHUTDOWN_SHUTDOWN ||
        engine_can_with_vm(engine_of(&leaver->vm.machine), &leaver->vm, ENGINE_MOVES, &why))
        return leaver->vm.on_host_shutdown;
    vm_log("%s: is shut down instead: %s", leaver->name, why.bytes);
    return VM_HOST_SHUTDOWN_SHUTDOWN;
}

static bool take_steps(struct leaver *leaver)
{
    static bool (*const steps[])(struct leaver *) = {
        [VM_HOST_SHUTDOWN_MIGRATE] = migrate,
        [VM_HOST_SHUTDOWN_SAVE] = save,
        [VM_HOST_SHUTDOWN_SHUTDOWN] = shut_down,
    };
    settle(leaver);
    if (is_gone(leaver))
        return true;
    enum vm_host_shutdown policy = choose_policy(leaver);
    if (policy == VM_HOST_SHUTDOWN_MIGRATE && leaver->may_migrate == NULL) // it has just changed
        policy = VM_HOST_SHUTDOWN_SAVE;
    for (unsigned step = policy; step < VM_HOST_SHUTDOWN_POWER_OFF; step++) {
        if (step != VM_HOST_SHUTDOWN_MIGRATE)
            shutdown_turns_leave(leaver->turns, leaver->index);
        if (steps[step](leaver))
            return true;
        if (is_gone(leaver)) { // the step was cancelled too late, or the guest has powered off
            vm_log("%s: no longer runs on this host", leaver->name);
            return true;
        }
    }
    return power_off(leaver->folder, leaver->name) && policy == VM_HOST_SHUTDOWN_POWER_OFF;
}

static bool leave(struct leaver *leaver)
{
    bool has_left = take_steps(leaver);
    shutdown_turns_leave(leaver->turns, leaver->index);
    return has_left;
}

// --- all of them ---------------------------------------------------------------------------------

bool host_shutdown_begin(void)
{
    mkdir(VM_RUN, S_IRWXU);
    CLEANUP_CLOSE int marker = open(MARKER, O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (marker < 0)
        vm_log(MARKER ": %s", errno == EACCES ? "permission denied: run as root" : strerror(errno));
    return marker >= 0;
}

static bool leave_in_parallel(const struct paths *folders, uint64_t limit_ms, uint64_t extension_ms,
                              host_shutdown_filter *may_migrate)
{
    static struct leaver leaver;
    bool is_done = true;
    CLEANUP_FREE pid_t *children = memory_new((folders->count + 1) * sizeof(*children));
    leaver.begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    leaver.limit_ms = limit_ms;
    leaver.extension_ms = extension_ms;
    leaver.kept_ms = extension_ms / 3;
    leaver.turns = shutdown_turns_new(folders->count, leaver.begun_ms);
    leaver.common = mmap(NULL, sizeof(*leaver.common), PROT_READ | PROT_WRITE,
                         MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(leaver.common != MAP_FAILED);
    leaver.may_migrate = may_migrate;
    for (; leaver.index < folders->count; leaver.index++) {
        leaver.folder = folders->each[leaver.index];
        leaver.name = basename(leaver.folder);
        pid_t child = children[leaver.index] = fork();
        if (child == 0) {
            alarm((unsigned)((limit_ms + extension_ms) / MS_PER_S) + GRACE_S);
            _exit(leave(&leaver) ? EXIT_SUCCESS : EXIT_FAILURE);
        }
        if (child < 0)
            is_done &= leave(&leaver);
    }
    for (size_t i = 0; i < folders->count; i++)
        is_done &= children[i] < 0 || child_reap(children[i]) == EXIT_SUCCESS;
    return is_done;
}

static bool forbids_migration(const char *folder)
{
    static struct vm vm;
    TEXT(ignored, 1); // the run for all VMs reports it
    if (!local_vm_load(folder, &vm, &ignored))
        return false;
    bool forbids = vm.on_host_shutdown != VM_HOST_SHUTDOWN_MIGRATE;
    vm_unload(&vm);
    return forbids;
}

bool host_shutdown_run(uint64_t limit_ms, uint64_t extension_ms, host_shutdown_filter *may_migrate)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    CLEANUP_PATHS struct paths all = {.count = 0};
    if (!host_shutdown_begin())
        return false;
    local_vms_list(&all);
    for (size_t i = 0; i < all.count; i++) {
        if (may_migrate != NULL || forbids_migration(all.each[i]))
            paths_add(&folders, all.each[i]);
    }
    bool is_done = leave_in_parallel(&folders, limit_ms, extension_ms, may_migrate);
    for (size_t i = 0; i < folders.count; i++) {
        if (!local_vm_wait_gone(folders.each[i], 0)) {
            power_off(folders.each[i], basename(folders.each[i]));
            is_done = false;
        }
    }
    return is_done;
}

bool host_shutdown_has_begun(void)
{
    return access(MARKER, F_OK) == 0;
}

void host_shutdown_forget(void)
{
    unlink(MARKER);
}
