// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/hold.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_id.h"

enum { ANSWER_MS = 600000, TRIES = 150, REST_US = 100000, WHY_BYTES = 2 * PATH_MAX };

struct call {
    const struct vm *vm;
    const char *command;
    struct json_object *arguments;
};

static struct json_object *make_call(const void *context)
{
    const struct call *call = context;
    struct json_object *answer = json_object_new_object(), *result = NULL;
    TEXT(why, WHY_BYTES);
    int socket = vm_connect(call->vm, "control", &why);
    if (socket >= 0 && control_call(socket, call->command, call->arguments, &result, &why))
        json_object_object_add(answer, "result", result);
    else
        host_request_add_error(answer, &why);
    return answer;
}

// In a child, because a process has only one line to a VM on another host, and this one may have
// that of the guest's agent open. NULL with a sentence in `why`.
static struct json_object *ask(const struct call *call, struct text *why)
{
    struct json_object *answer = background_run(make_call, call, ANSWER_MS);
    if (answer != NULL && json_string(answer, "error") == NULL)
        return answer;
    if (answer == NULL)
        text_fail(why, CODE_VM_SILENT, "%s: its supervisor does not answer", call->vm->name);
    else
        text_fail(why, host_request_code_of(answer), "%s", json_text(answer, "error"));
    json_object_put(answer);
    return NULL;
}

bool hold_call(const struct vm *vm, const char *command, struct json_object *arguments,
               struct text *why)
{
    CLEANUP_JSON struct json_object *answer = ask(&(struct call){vm, command, arguments}, why);
    return answer != NULL;
}

bool hold_check_supervisor(const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    if (hold_call(vm, CONTROL_CHECK_RELEASE, NULL, &problem))
        return true;
    if (problem.code == CODE_OTHER_RELEASE)
        text_add(why, "%s: ", vm->name);
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

bool hold_begin(struct hold *hold, const struct vm *vm, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    persistent_id_make(hold->token);
    json_add_text(arguments, "token", hold->token);
    json_add_flag(arguments, "disks", hold->is_of_disks);
    json_add_number(arguments, "more_seconds", hold->more_s);
    for (int tries = 1;; tries++) {
        TEXT(problem, WHY_BYTES);
        if (hold_call(vm, "hold", arguments, &problem))
            return true;
        if (problem.code != CODE_BUSY || tries == TRIES) {
            text_fail(why, problem.code, "%s: cannot hold the guest's writes: %s", vm->name,
                      problem.bytes);
            return false;
        }
        usleep(REST_US);
    }
}

// A request that was on its way while the VM moved has begun the hold at the new place.
static void release_moved(const struct vm *vm, struct json_object *arguments)
{
    char directory[PATH_MAX];
    TEXT(ignored, 1); // the supervisor ends the hold at its limit
    CLEANUP_FREE struct vm *moved = memory_new(sizeof(*moved));
    if (!vm_id_has_left(vm) || !vm_id_follow(vm, directory, &ignored) ||
        !vm_load(moved, directory, &ignored))
        return;
    hold_call(moved, "release", arguments, &ignored);
    vm_unload(moved);
}

bool hold_end(const struct hold *hold, const struct vm *vm, const char *volume, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "token", hold->token);
    if (volume != NULL)
        json_add_text(arguments, "volume", volume);
    if (hold_call(vm, volume != NULL ? "relocate" : "release", arguments, why))
        return true;
    if (volume == NULL)
        release_moved(vm, arguments);
    return false;
}

// --- snapshots -----------------------------------------------------------------------------------

// A guest whose vCPUs stand still sees no request complete, so it issues none that depends on one.
// Whichever of its open requests a clone has, the disks together are as after a power failure.
static bool run_held(const struct vm *vm, const struct snapshot_order *order, struct text *why)
{
    struct hold hold = {.is_of_disks = false};
    TEXT(ignored, 1); // only the first failure is reported
    // A relocation that has the lock is about to ask for the hold.
    if (!snapshot_wait_for_lock(vm, why) || !hold_check_supervisor(vm, why) ||
        !hold_begin(&hold, vm, why))
        return false;
    bool is_made = snapshot_order_run(vm, order, why);
    if (hold_end(&hold, vm, NULL, is_made ? why : &ignored))
        return is_made;
    if (is_made)
        snapshot_discard(vm, order->name);
    return false;
}

bool hold_run_snapshot(const struct vm *vm, const struct snapshot_order *order, struct text *why)
{
    struct vm_runner runner;
    if (!order->spans_volumes || vm->lock >= 0)
        return snapshot_order_run(vm, order, why);
    vm_find_runner(vm, &runner);
    if (runner.is_running)
        return run_held(vm, order, why);
    CLEANUP_FREE struct vm *locked = memory_new(sizeof(*locked));
    if (!vm_find(locked, vm->directory, why))
        return false;
    bool is_made = vm_lock(locked, why) && snapshot_order_run(vm, order, why);
    vm_unload(locked);
    return is_made;
}
