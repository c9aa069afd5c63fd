// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/tolerance/standby.h"

#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    ANSWER_MS = 30000,
    STOP_SPARE_MS = 120000, // the disks decide only after the standby's host has been fenced
    COPY_MS = 86400000,
    LEAVE_MS = 10000,
    LOOK_EVERY_MS = 100,
    WHY_BYTES = 1000,
};

static bool call(const struct vm *vm, const char *command, uint64_t limit_ms,
                 struct json_object **answer, struct text *why)
{
    int socket = vm_connect(vm, "control", why);
    if (socket < 0)
        return false;
    control_limit_wait(socket, limit_ms);
    return control_call(socket, command, NULL, answer, why);
}

bool standby_check_vm(const struct vm *vm, struct text *why)
{
    if (!engine_can_with_vm(engine_of(&vm->machine), vm, ENGINE_FAULT_TOLERANCE, why))
        return false;
    if (vm->disk_count == 0)
        text_fail(why, CODE_UNSUPPORTED,
                  "the VM has no disk, whose ownership would decide which host runs it");
    return vm->disk_count > 0;
}

struct json_object *standby_query(const struct vm *vm, struct text *why)
{
    struct json_object *answer = NULL;
    return call(vm, "query-ft", ANSWER_MS, &answer, why) ? answer : NULL;
}

bool standby_is_in_state(struct json_object *answer, const char *state)
{
    return strcmp(json_text(answer, "state"), state) == 0;
}

// --- starting and stopping -----------------------------------------------------------------------

struct start {
    int socket, *lock;
};

static void unlock(int *lock)
{
    cleanup_close_descriptor(lock);
    *lock = -1;
}

static void hear(void *context, struct json_object *event)
{
    const struct start *start = context;
    if (!standby_is_in_state(json_object_object_get(event, "data"), "copying"))
        return;
    unlock(start->lock);
    control_limit_wait(start->socket, COPY_MS);
}

bool standby_start(const struct vm *vm, const char *host, const struct vm_tolerance *wish,
                   int *lock, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    struct start start = {vm_connect(vm, "control", why), lock};
    json_add_text(arguments, "name", host);
    json_add_number(arguments, "timeout_ms", wish->timeout_ms);
    json_add_flag(arguments, "compress", wish->compresses);
    if (start.socket >= 0)
        control_limit_wait(start.socket, ANSWER_MS);
    bool is_ready =
        start.socket >= 0 && control_follow(start.socket, "ft-start", arguments,
                                            &(struct control_listener){hear, &start}, why);
    // The other host has the same codes for what it lacks itself.
    if (!is_ready && *lock < 0 && why->code != CODE_CANCELLED && why->code != CODE_VM_OFF &&
        why->code != CODE_VM_PAUSED && !standby_failure_is_of_host(why))
        why->code = CODE_STANDBY;
    unlock(lock);
    return is_ready;
}

bool standby_failure_is_of_host(const struct text *why)
{
    static const int of_vm[] = {
        CODE_UNSUPPORTED, CODE_NO_VOLUME, CODE_MOVE_IN_PROGRESS, CODE_BUSY,    CODE_VM_PAUSED,
        CODE_VM_OFF,      CODE_VM_SILENT, CODE_CANCELLED,        CODE_REQUEST, CODE_HAS_STANDBY};
    for (size_t i = 0; i < sizeof(of_vm) / sizeof(of_vm[0]); i++) {
        if (why->code == of_vm[i])
            return false;
    }
    return true;
}

bool standby_stop(const struct vm *vm, struct text *why)
{
    return call(vm, "ft-stop", mount_health_outlast_fence(STOP_SPARE_MS), NULL, why);
}

bool standby_fail_over(const struct vm *vm, struct text *why)
{
    return call(vm, "ft-failover", ANSWER_MS, NULL, why);
}

bool standby_check_none(const struct vm *vm, const char *action, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    if (vm->lock >= 0 || !vm_tolerance_may_be_enabled(vm)) // only a stopped VM can be taken
        return true;
    CLEANUP_JSON struct json_object *answer = standby_query(vm, &problem);
    if (problem.code == CODE_VM_OFF || standby_is_in_state(answer, "off"))
        return true;
    if (answer == NULL)
        return failure(why, problem.code, "%s; it may have a standby, so cannot %s", problem.bytes,
                       action);
    text_fail(why, CODE_HAS_STANDBY,
              "%s: cannot %s while the VM has a standby; run `lunvm ft disable` first", vm->name,
              action);
    return false;
}

// --- a host that shuts down ----------------------------------------------------------------------

// Asked by its primary, the end of a standby is no loss.
static struct json_object *ask_primary(const void *folder)
{
    static struct vm vm;
    TEXT(ignored, 1); // if this fails, the primary sees the standby's end as a loss
    if (local_vm_load(folder, &vm, &ignored))
        standby_stop(&vm, &ignored);
    return NULL;
}

// Its primary has until `asked_ms` to end it. Without a link it is about to end or to take over.
static void end_standby(const char *folder, uint64_t asked_ms, uint64_t deadline_ms)
{
    TEXT(why, WHY_BYTES);
    while (!local_vm_wait_gone(folder, clock_now_ms(CLOCK_MONOTONIC) + LOOK_EVERY_MS)) {
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (!local_vm_is_standby(folder))
            return;
        if (now_ms >= asked_ms && local_standby_has_link(folder) &&
            local_vm_power_off(folder, &why))
            break;
        if (now_ms >= deadline_ms) {
            vm_log("%s: its standby has neither ended nor taken over in time", basename(folder));
            return;
        }
    }
    vm_log("%s: its standby has left this host", basename(folder));
}

// One that takes over meanwhile is a VM like the others.
void standby_end_all_here(uint64_t limit_ms)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    local_standbys_list(&folders);
    CLEANUP_FREE struct background *jobs = memory_new((folders.count + 1) * sizeof(*jobs));
    for (size_t i = 0; i < folders.count; i++)
        background_begin(&jobs[i], ask_primary, folders.each[i]);
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    for (size_t i = 0; i < folders.count; i++) {
        end_standby(folders.each[i], begun_ms + MIN(LEAVE_MS, limit_ms), begun_ms + limit_ms);
        json_object_put(background_end(&jobs[i], 0));
    }
}
