// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/freeze.h"

#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/vm/vm.h"

enum { PATIENCE_MS = 60000, REST_US = 200000, LOSSES_IN_MOVE = 10, WHY_BYTES = PATH_MAX + 500 };
// Longer than all that the supervisor may ask the agent for one command.
enum { ANSWER_MS = 3 * (AGENT_SYNC_MS + AGENT_WORK_MS) };

// `flag` names the one argument, or is NULL. Returns the answer, the caller's, or NULL.
static struct json_object *ask(struct control_session *session, const struct vm *vm,
                               const char *command, const char *flag, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    struct json_object *result = NULL;
    if (flag != NULL)
        json_add_flag(arguments, flag, true);
    if (session->answers == NULL) {
        int socket = vm_connect(vm, "control", why);
        if (socket < 0)
            return NULL;
        control_limit_wait(socket, ANSWER_MS);
        if (!control_session_open(session, socket, why))
            return NULL;
    }
    return control_session_call(session, command, arguments, &result, why) ? result : NULL;
}

// A migration that is waited for ends the session, and the next one is with the new host.
static struct json_object *ask_in_turn(struct control_session *session, const struct vm *vm,
                                       const char *command, const char *flag, struct text *why)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + PATIENCE_MS;
    for (unsigned losses = 0, losses_max = 0;; usleep(REST_US)) {
        TEXT(problem, WHY_BYTES);
        struct json_object *result = ask(session, vm, command, flag, &problem);
        if (result != NULL)
            return result;
        bool is_busy = problem.code == CODE_BUSY || problem.code == CODE_MOVE_IN_PROGRESS;
        bool is_lost = problem.code == CODE_VM_SILENT || problem.code == CODE_HOST_SILENT ||
                       problem.code == CODE_VM_OFF;
        if (problem.code == CODE_MOVE_IN_PROGRESS)
            losses_max = losses + LOSSES_IN_MOVE;
        if (is_lost)
            control_session_close(session);
        if (!(is_busy || (is_lost && losses++ < losses_max)) ||
            clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return NULL;
        }
    }
}

bool freeze_begin(struct freeze *freeze, const struct vm *vm, struct text *why)
{
    *freeze = (struct freeze){.vm = vm};
    if (!hold_check_supervisor(vm, why))
        return false;
    CLEANUP_JSON struct json_object *result =
        ask_in_turn(&freeze->session, vm, "fs-freeze", NULL, why);
    freeze->needs_thaw = result != NULL && !json_flag(result, "frozen_before");
    return result != NULL;
}

static bool thaw_own(struct freeze *freeze, struct text *why)
{
    TEXT(cause, WHY_BYTES);
    CLEANUP_JSON struct json_object *result =
        ask(&freeze->session, freeze->vm, "fs-thaw", "own", &cause);
    if (cause.code == CODE_THAW || cause.code == CODE_STILL_FROZEN)
        text_fail(why, cause.code, "%s", cause.bytes);
    else if (result == NULL)
        text_fail(why, CODE_THAW,
                  "the thaw failed: %s; the guest's file systems may have changed during the "
                  "snapshot",
                  cause.bytes);
    return result != NULL;
}

bool freeze_end(struct freeze *freeze, struct text *why)
{
    bool has_held = !freeze->needs_thaw || thaw_own(freeze, why);
    control_session_close(&freeze->session);
    return has_held;
}

static bool switch_freeze(const struct vm *vm, bool freezes, int *count, struct text *why)
{
    TEXT(cause, WHY_BYTES);
    struct control_session session = {.answers = NULL};
    if (!hold_check_supervisor(vm, why))
        return false;
    CLEANUP_JSON struct json_object *result = ask_in_turn(
        &session, vm, freezes ? "fs-freeze" : "fs-thaw", freezes ? "keep" : NULL, &cause);
    control_session_close(&session);
    *count = (int)json_signed(result, "count");
    if (result == NULL)
        text_fail(why, code_or(&cause, CODE_FAILED), "%s: %s", vm->name, cause.bytes);
    return result != NULL;
}

bool freeze_keep(const struct vm *vm, int *count, struct text *why)
{
    return switch_freeze(vm, true, count, why);
}

bool freeze_thaw(const struct vm *vm, int *count, struct text *why)
{
    return switch_freeze(vm, false, count, why);
}
