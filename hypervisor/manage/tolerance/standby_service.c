// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/tolerance/standby_service.h"

#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/local_tolerance.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/placement/model.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/manage/tolerance/standby_host.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/vm_labels.h"

enum {
    LOOK_EVERY_US = 500000,
    ANSWER_MS = 5000,
    PROBE_MS = 500,
    PAUSE_MS_MIN = 1000, // between two failed attempts; it doubles
    PAUSE_MS_MAX = 30000,
    QUICK_LOSSES = 3, // in a row, after which a new standby has to wait too
    LOSS_PAUSE_MS_MAX = 300000,
    STEADY_S = 60, // a standby that has lasted so long ends such a series
    WARN_AFTER_MS = 20000,
    NO_VOLUME_MS = 60000, // after which a standby is of no use
    WHY_BYTES = 2000,
};

// --- one VM --------------------------------------------------------------------------------------

struct charge {
    const char *folder;
    char standby[NODE_TEXT_BYTES]; // the host that had it at the last look; "": none
    char awaited[NODE_TEXT_BYTES]; // the host whose standby may catch up. It is tried first
    uint64_t awaited_until_ms;     // until then,
    bool tries_no_other;           // and at the beginning alone
    uint64_t losses;               // as the supervisor counts them
    unsigned quick_losses;
    uint64_t avoided; // hosts that have just failed; they are tried again when no other is left
    uint64_t online;  // at the last attempt
    uint64_t failing_ms, pause_ms, due_ms; // since when attempts fail, or 0; the next one
    bool has_warned;
};

static struct json_object *ask(const struct charge *charge, const char *command)
{
    return local_vm_ask(charge->folder, command, clock_now_ms(CLOCK_MONOTONIC) + ANSWER_MS);
}

// The wish may have changed while the host was chosen.
static bool start_if_wished(const struct charge *charge, const struct vm *vm,
                            const struct vm_tolerance *wish, const char *host, struct text *why)
{
    struct vm_tolerance now;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_tolerance_read(vm, &now, why))
        return false;
    if (!now.is_enabled)
        local_tolerance_mark(charge->folder, false);
    if (!now.is_enabled || !vm_tolerance_is_same(wish, &now) || host_shutdown_has_begun())
        return true;
    return standby_start(vm, host, wish, &lock, why) || why->code == CODE_HAS_STANDBY;
}

// The link may still be down, or the old standby there may not have ended yet.
static bool try_awaited(const struct charge *charge, const struct vm *vm,
                        const struct vm_tolerance *wish, const struct nodes *nodes,
                        struct text *why)
{
    const struct standby_search search = {vm, charge->awaited, .is_strict = false};
    if (link_can_reach(charge->awaited, PROBE_MS, why) &&
        standby_host_choose(&search, why) == (int)nodes_find_host(nodes, charge->awaited))
        return start_if_wished(charge, vm, wish, charge->awaited, why);
    if (why->length == 0)
        text_fail(why, CODE_RULE, "%s cannot take a standby now", charge->awaited);
    return false;
}

static bool try_hosts(struct charge *charge, const struct vm *vm, const struct vm_tolerance *wish,
                      struct text *why)
{
    static struct nodes nodes;
    if (!standby_check_vm(vm, why) || !nodes_read(&nodes, why))
        return false;
    if (clock_now_ms(CLOCK_MONOTONIC) < charge->awaited_until_ms &&
        try_awaited(charge, vm, wish, &nodes, why))
        return true;
    if (charge->tries_no_other)
        return false;
    for (;;) {
        const struct standby_search search = {vm, wish->host, charge->avoided, .is_strict = false};
        TEXT(problem, WHY_BYTES);
        int host = standby_host_choose(&search, &problem);
        if (host == MODEL_NOWHERE) {
            if (why->length == 0)
                text_fail(why, problem.code, "no host can take a standby: %s", problem.bytes);
            charge->avoided = 0;
            return false;
        }
        if (start_if_wished(charge, vm, wish, nodes.each[host].name, &problem))
            return true;
        text_fail(why, problem.code, "%s%s", why->length > 0 ? "; " : "", problem.bytes);
        if (!standby_failure_is_of_host(&problem))
            return false;
        charge->avoided |= model_host_bit(host);
    }
}

static bool attempt(struct charge *charge, struct text *why)
{
    static struct vm vm;
    struct vm_tolerance wish;
    struct vm_runner runner;
    if (!local_vm_load(charge->folder, &vm, why))
        return false;
    vm_find_runner(&vm, &runner);
    bool is_done = false;
    if (!runner.is_running || !node_name_is_own(runner.node)) // this host has been fenced
        text_fail(why, CODE_VM_OFF, "the volume does not name this host as the VM's");
    else if (vm_tolerance_read(&vm, &wish, why))
        is_done = wish.is_enabled ? try_hosts(charge, &vm, &wish, why)
                                  : start_if_wished(charge, &vm, &wish, "", why);
    vm_unload(&vm);
    return is_done;
}

static void note_failure(struct charge *charge, const struct text *why)
{
    char directory[PATH_MAX];
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    bool is_passing = why->code == CODE_MOVE_IN_PROGRESS || why->code == CODE_CANCELLED;
    TEXT(problem, WHY_BYTES);
    text_add(&problem, "the last attempt failed: %s", why->bytes);
    local_tolerance_set_problem(charge->folder, problem.bytes);
    charge->pause_ms =
        MIN(MAX(2 * charge->pause_ms, PAUSE_MS_MIN), is_passing ? 2 * PAUSE_MS_MIN : PAUSE_MS_MAX);
    charge->due_ms = now_ms + charge->pause_ms;
    if (charge->failing_ms == 0 || is_passing)
        charge->failing_ms = now_ms;
    if (charge->has_warned || now_ms - charge->failing_ms < WARN_AFTER_MS ||
        !local_vm_read_directory(charge->folder, directory))
        return;
    char id[PERSISTENT_ID_BYTES];
    local_vm_read_id(charge->folder, id);
    vm_event(directory, id, EVENT_WARNING, "ft.failed", "gets no new standby: %s", why->bytes);
    charge->has_warned = true;
}

static void note_standby(struct charge *charge, struct json_object *answer)
{
    text_copy(charge->standby, sizeof(charge->standby), json_text(answer, "standby"));
    if (!standby_is_in_state(answer, "ready"))
        return;
    if (clock_now_s(CLOCK_REALTIME) >= json_number(answer, "since_s") + STEADY_S)
        charge->quick_losses = 0;
    if (charge->due_ms != 0)
        local_tolerance_set_problem(charge->folder, "");
    charge->avoided = charge->failing_ms = charge->pause_ms = charge->due_ms = 0;
    charge->awaited_until_ms = 0;
    charge->has_warned = false;
}

// Each standby that comes and goes costs a copy of the memory, a pause of the guest and two events.
static void note_loss(struct charge *charge, struct json_object *answer)
{
    static struct nodes nodes;
    TEXT(problem, WHY_BYTES);
    unsigned host =
        nodes_read(&nodes, &problem) ? nodes_find_host(&nodes, charge->standby) : NODES_MAX;
    charge->avoided = host != NODES_MAX ? model_host_bit((int)host) : 0;
    if (++charge->quick_losses <= QUICK_LOSSES)
        return;
    uint64_t pause_ms = PAUSE_MS_MIN;
    for (unsigned i = QUICK_LOSSES; i < charge->quick_losses; i++)
        pause_ms = MIN(2 * pause_ms, LOSS_PAUSE_MS_MAX);
    charge->due_ms = clock_now_ms(CLOCK_MONOTONIC) + pause_ms;
    text_add(&problem,
             "%u standbys in a row were lost soon, so the next one is delayed; the last: %s",
             charge->quick_losses, json_text(answer, "last_loss"));
    local_tolerance_set_problem(charge->folder, problem.bytes);
}

// What can be told without asking the volume or another host, so it needs no pause.
static const char *find_hindrance(const struct charge *charge)
{
    CLEANUP_JSON struct json_object *answer = ask(charge, "query-status");
    const char *status = json_text(answer, "status");
    if (host_shutdown_has_begun())
        return "its host is shutting down";
    if (strcmp(status, "paused") == 0)
        return "the VM is paused";
    if (strcmp(status, "io-error") == 0)
        return "a disk is unavailable, or its volume is full";
    return strcmp(status, "running") != 0 ? "the VM is starting or migrating" : NULL;
}

// A host that has joined may be the one that was missing.
static bool is_due(struct charge *charge)
{
    struct members members;
    members_read(&members);
    if ((members.online & ~charge->online) != 0 && charge->failing_ms != 0)
        charge->pause_ms = charge->due_ms = 0;
    charge->online = members.online;
    return clock_now_ms(CLOCK_MONOTONIC) >= charge->due_ms;
}

static void await_host(struct charge *charge)
{
    TEXT(why, WHY_BYTES);
    TEXT(problem, WHY_BYTES);
    if (!attempt(charge, &why))
        text_add(&problem, "waiting for %s, whose standby needs no full copy: %s", charge->awaited,
                 why.bytes);
    local_tolerance_set_problem(charge->folder, problem.bytes);
}

static void look(struct charge *charge)
{
    CLEANUP_JSON struct json_object *answer = ask(charge, "query-ft");
    TEXT(why, WHY_BYTES);
    if (answer == NULL)
        return;
    bool has_lost = json_number(answer, "losses") > charge->losses;
    charge->losses = json_number(answer, "losses");
    if (!standby_is_in_state(answer, "off")) {
        note_standby(charge, answer);
        return;
    }
    if (has_lost)
        note_loss(charge, answer);
    charge->tries_no_other = json_text_or(answer, "awaited", NULL) != NULL;
    if (charge->tries_no_other) {
        text_copy(charge->awaited, sizeof(charge->awaited), json_text(answer, "awaited"));
        charge->awaited_until_ms =
            clock_now_ms(CLOCK_MONOTONIC) + STANDBY_CATCH_UP_MS - STANDBY_RETURN_MS;
    }
    const char *hindrance = find_hindrance(charge);
    if (hindrance != NULL)
        local_tolerance_set_problem(charge->folder, hindrance);
    else if (!is_due(charge))
        return;
    else if (charge->tries_no_other)
        await_host(charge);
    else if (attempt(charge, &why))
        local_tolerance_set_problem(charge->folder, "");
    else
        note_failure(charge, &why);
}

_Noreturn static void attend(const char *folder)
{
    struct charge charge = {.folder = folder};
    for (; local_tolerance_is_marked(folder) && !local_vm_is_standby(folder) &&
           !local_vm_wait_gone(folder, 0);
         usleep(LOOK_EVERY_US)) {
        look(&charge);
        while (waitpid(-1, NULL, WNOHANG) > 0) // of background.h
            continue;
    }
    _exit(0);
}

// --- one standby ---------------------------------------------------------------------------------

static bool has_volume(const char *folder)
{
    char directory[PATH_MAX], volume[PATH_MAX];
    struct mount_health health;
    if (!local_vm_read_directory(folder, directory) || !cpu_volume_of(directory, volume))
        return true;
    mount_health_read(volume, &health);
    return health.state == MOUNT_RUNNING || health.state == MOUNT_WAITING;
}

// Checkpoints need no volume, so the primary would count on a standby that cannot take over.
_Noreturn static void attend_standby(const char *folder)
{
    TEXT(ignored, 1); // the next round tries again
    for (uint64_t seen_ms = clock_now_ms(CLOCK_MONOTONIC);
         local_vm_is_standby(folder) && !local_vm_wait_gone(folder, 0); usleep(LOOK_EVERY_US)) {
        if (has_volume(folder))
            seen_ms = clock_now_ms(CLOCK_MONOTONIC);
        else if (clock_now_ms(CLOCK_MONOTONIC) - seen_ms >= NO_VOLUME_MS &&
                 local_standby_has_link(folder))
            local_vm_power_off(folder, &ignored);
    }
    _exit(0);
}

// --- all of them ---------------------------------------------------------------------------------

struct attendant {
    char folder[VM_RUN_PATH_BYTES];
    struct child child;
};

struct service {
    struct attendant *each;
    size_t count;
};

static void forget_ended(struct service *service)
{
    for (size_t i = service->count; i-- > 0;) {
        if (!child_wait(&service->each[i].child, 0))
            continue;
        child_release(&service->each[i].child);
        service->each[i] = service->each[--service->count];
    }
}

static void add_attendant(struct service *service, const char *folder)
{
    for (size_t i = 0; i < service->count; i++) {
        if (strcmp(service->each[i].folder, folder) == 0)
            return;
    }
    service->each = memory_resize(service->each, service->count + 1, sizeof(*service->each));
    struct attendant *added = &service->each[service->count++];
    text_copy(added->folder, sizeof(added->folder), folder);
    if (child_fork(&added->child, &(struct child_options){.death_signal = SIGKILL}) == 0 &&
        added->child.pid == 0)
        (local_vm_is_standby(folder) ? attend_standby : attend)(folder);
}

void standby_service_run(void)
{
    for (struct service service = {.count = 0};; usleep(LOOK_EVERY_US)) {
        CLEANUP_PATHS struct paths folders = {.count = 0};
        forget_ended(&service);
        local_tolerance_list(&folders);
        for (size_t i = 0; i < folders.count; i++)
            add_attendant(&service, folders.each[i]);
    }
}
