// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/freeze.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/vm/vm.h"

enum { PATIENCE_MS = 60000, REST_US = 200000, LOSSES_IN_MOVE = 10, WHY_BYTES = PATH_MAX + 500 };
// Longer than all that the supervisor may ask the agent for one command.
enum { ANSWER_MS = 3 * (AGENT_SYNC_MS + AGENT_WORK_MS) };

// --- through the supervisor ----------------------------------------------------------------------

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

// Only a supervisor that says it cannot freeze is bypassed: nothing would thaw the guest if this
// command were killed then. False with a sentence in `why` if it does not say.
static bool ask_whether_supervised(const struct vm *vm, bool *is_supervised, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    *is_supervised = hold_has_command(vm, "fs-freeze", &problem);
    if (*is_supervised || problem.code == CODE_OTHER_RELEASE)
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// --- through the agent ---------------------------------------------------------------------------

// The answer, the caller's, or NULL.
static struct json_object *ask_agent(int agent, const char *command, struct text *why)
{
    struct json_object *answer = NULL;
    return agent >= 0 && agent_call(dup(agent), command, &answer, why) ? answer : NULL;
}

static bool says(struct json_object *status, const char *state)
{
    return status != NULL && strcmp(json_object_get_string(status), state) == 0;
}

// A freeze that has not been answered may be done yet.
static bool begin_with_agent(struct freeze *freeze, struct text *why)
{
    freeze->agent = vm_connect(freeze->vm, "agent", why);
    CLEANUP_JSON struct json_object *status =
        ask_agent(freeze->agent, "guest-fsfreeze-status", why);
    if (status == NULL || says(status, "frozen"))
        return status != NULL;
    freeze->needs_thaw = true;
    CLEANUP_JSON struct json_object *count = ask_agent(freeze->agent, "guest-fsfreeze-freeze", why);
    if (count != NULL)
        freeze->count = json_object_get_int(count);
    return count != NULL;
}

// A migration has ended the first connection, and has taken the frozen guest along.
static bool end_with_agent(struct freeze *freeze, struct text *why)
{
    TEXT(cause, WHY_BYTES);
    TEXT(ignored, 1); // of the attempts after the first, whose failure is the one to report
    CLEANUP_JSON struct json_object *count =
        ask_agent(freeze->agent, "guest-fsfreeze-thaw", &cause);
    if (count == NULL && cause.code == CODE_GUEST_SILENT) {
        cleanup_close_descriptor(&freeze->agent);
        freeze->agent = vm_connect(freeze->vm, "agent", &ignored);
        count = ask_agent(freeze->agent, "guest-fsfreeze-thaw", &ignored);
    }
    if (count != NULL && (json_object_get_int(count) > 0 || freeze->count <= 0))
        return true;
    CLEANUP_JSON struct json_object *status =
        ask_agent(freeze->agent, "guest-fsfreeze-status", &ignored);
    bool is_thawed = status != NULL && !says(status, "frozen");
    text_fail(why, is_thawed ? CODE_THAW : CODE_STILL_FROZEN,
              "the thaw failed: %s; the guest's file systems %s",
              count != NULL ? "no file system was frozen any more" : cause.bytes,
              is_thawed ? "are not frozen now, but may have changed during the snapshot"
                        : "may still be frozen; run `lunvm thaw`");
    return false;
}

// --- both ----------------------------------------------------------------------------------------

bool freeze_begin(struct freeze *freeze, const struct vm *vm, struct text *why)
{
    *freeze = (struct freeze){.vm = vm, .agent = -1, .count = -1};
    bool is_supervised;
    if (!ask_whether_supervised(vm, &is_supervised, why))
        return false;
    if (!is_supervised)
        return begin_with_agent(freeze, why);
    CLEANUP_JSON struct json_object *result =
        ask_in_turn(&freeze->session, vm, "fs-freeze", NULL, why);
    freeze->needs_thaw = result != NULL && !json_flag(result, "frozen_before");
    return result != NULL;
}

static bool end_with_supervisor(struct freeze *freeze, struct text *why)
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
    bool has_held = !freeze->needs_thaw || (freeze->agent >= 0 ? end_with_agent(freeze, why)
                                                               : end_with_supervisor(freeze, why));
    control_session_close(&freeze->session);
    cleanup_close_descriptor(&freeze->agent);
    return has_held;
}

static bool switch_freeze(const struct vm *vm, bool freezes, int *count, struct text *why)
{
    TEXT(cause, WHY_BYTES);
    CLEANUP_JSON struct json_object *result = NULL;
    bool is_supervised;
    if (!ask_whether_supervised(vm, &is_supervised, why))
        return false;
    if (is_supervised) {
        struct control_session session = {.answers = NULL};
        result = ask_in_turn(&session, vm, freezes ? "fs-freeze" : "fs-thaw",
                             freezes ? "keep" : NULL, &cause);
        control_session_close(&session);
        *count = (int)json_signed(result, "count");
    } else {
        CLEANUP_CLOSE int agent = vm_connect(vm, "agent", why);
        if (agent < 0)
            return false;
        result =
            ask_agent(agent, freezes ? "guest-fsfreeze-freeze" : "guest-fsfreeze-thaw", &cause);
        *count = json_object_get_int(result);
    }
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
