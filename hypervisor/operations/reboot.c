// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/reboot.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/agent_shutdown.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/vm.h"

enum { LOOK_EVERY_US = 200000, ANSWER_MS = 60000, MS_PER_S = 1000, WHY_BYTES = PATH_MAX + 500 };

struct reboot {
    struct vm *vm;
    uint64_t deadline_ms;
    struct control_session session; // stays open, so that the event of the reset is not missed
    struct control_listener listener;
    struct vm_runner runner; // as last seen
    struct child asker;      // of the guest agent
    bool needs_button, has_reset, is_starting;
    uint64_t press_at_ms;
};

static void hear(void *context, struct json_object *event)
{
    struct reboot *reboot = context;
    reboot->has_reset |= strcmp(json_text(event, "event"), "RESET") == 0;
}

static bool call(struct reboot *reboot, const char *command, struct json_object *arguments,
                 struct json_object **result, struct text *why)
{
    if (reboot->session.answers == NULL) {
        int socket = vm_connect(reboot->vm, "control", why);
        if (socket < 0)
            return false;
        control_limit_wait(socket, ANSWER_MS);
        if (!control_session_open(&reboot->session, socket, why))
            return false;
    }
    return control_session_call(&reboot->session, command, arguments, result, why);
}

static bool check_state(struct reboot *reboot, struct text *why)
{
    const char *name = reboot->vm->name;
    CLEANUP_JSON struct json_object *status = NULL;
    if (!call(reboot, "query-status", NULL, &status, why))
        return false;
    if (json_flag(status, "frozen"))
        text_fail(why, CODE_STILL_FROZEN,
                  "%s: the guest's file systems are frozen; run `lunvm thaw` first", name);
    else if (!json_flag(status, "running"))
        text_fail(why,
                  strcmp(json_text(status, "status"), "paused") == 0 ? CODE_VM_PAUSED : CODE_BUSY,
                  "%s: the guest cannot reboot while the VM's state is %s", name,
                  json_text(status, "status"));
    else
        return true;
    return false;
}

// --- the two ways --------------------------------------------------------------------------------

// The agent does not confirm the request, so only a silent ping or an error is a failure.
static bool ask_agent(const struct vm *vm)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    TEXT(why, WHY_BYTES);
    int socket = vm_connect(vm, "agent", &why);
    if (socket < 0 || !agent_call(socket, "guest-ping", NULL, &why))
        return false;
    json_add_text(arguments, "mode", "reboot");
    socket = vm_connect(vm, "agent", &why);
    return socket >= 0 && (agent_call_with(socket, "guest-shutdown", arguments, NULL, &why) ||
                           why.code == CODE_GUEST_SILENT);
}

static void begin_asking(struct reboot *reboot)
{
    reboot->needs_button =
        child_fork(&reboot->asker, &(struct child_options){.death_signal = SIGKILL}) != 0;
    if (!reboot->needs_button && reboot->asker.pid == 0)
        _exit(ask_agent(reboot->vm) ? EXIT_SUCCESS : EXIT_FAILURE);
}

// A refusal passes, such as that during a migration, unless the supervisor is too old.
static bool press_button(struct reboot *reboot, uint64_t now_ms, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    TEXT(refusal, WHY_BYTES);
    json_add_number(arguments, "timeout_ms", reboot->deadline_ms - now_ms);
    if (call(reboot, "reboot", arguments, NULL, &refusal)) {
        reboot->press_at_ms = now_ms + CONTROL_PRESS_AGAIN_MS;
        return true;
    }
    if (refusal.code != CODE_OTHER_RELEASE)
        return true;
    text_fail(why, refusal.code, "%s: %s", reboot->vm->name, refusal.bytes);
    return false;
}

// --- waiting -------------------------------------------------------------------------------------

// After a migration, the new supervisor has to be told of the reboot.
static bool follow(struct reboot *reboot, struct text *why)
{
    TEXT(ignored, 1); // the VM's lock tells the cause
    CLEANUP_JSON struct json_object *status = NULL;
    bool has_answered = call(reboot, "query-status", NULL, &status, &ignored);
    reboot->is_starting = strcmp(json_text(status, "status"), "prelaunch") == 0;
    // After a relocation and a migration, neither its directory nor its run would be the known one.
    if (has_answered && vm_id_has_left(reboot->vm))
        vm_presence_follow(reboot->vm, &reboot->runner);
    if (has_answered)
        return true;
    control_session_close(&reboot->session);
    reboot->press_at_ms = 0;
    vm_presence_follow(reboot->vm, &reboot->runner);
    if (!reboot->runner.is_running)
        text_fail(why, CODE_VM_OFF, "%s: the VM has stopped, and has not booted again",
                  reboot->vm->name);
    return reboot->runner.is_running;
}

static bool await_reset(struct reboot *reboot, uint64_t timeout_ms, struct text *why)
{
    for (; follow(reboot, why); usleep(LOOK_EVERY_US)) {
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (reboot->has_reset && (!reboot->is_starting || now_ms >= reboot->deadline_ms))
            return true;
        if (reboot->has_reset)
            continue;
        if (now_ms >= reboot->deadline_ms) {
            text_fail(why, CODE_GUEST_SILENT,
                      "%s: the guest has not rebooted within %g s and is still running; %s. Wait "
                      "longer with --timeout, or use `lunvm reset`",
                      reboot->vm->name, (double)timeout_ms / MS_PER_S,
                      reboot->needs_button ? "it has no working guest agent, and stays off if it "
                                             "obeys the power button later"
                                           : "its guest agent may still do it");
            return false;
        }
        if (!reboot->needs_button && child_wait(&reboot->asker, 0))
            reboot->needs_button = reboot->asker.status != EXIT_SUCCESS;
        if (reboot->needs_button && now_ms >= reboot->press_at_ms &&
            !press_button(reboot, now_ms, why))
            return false;
    }
    return false;
}

bool reboot_run(struct vm *vm, uint64_t timeout_ms, struct text *why)
{
    struct reboot reboot = {.vm = vm, .deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + timeout_ms};
    vm_presence_find(vm, &reboot.runner);
    bool is_done = check_state(&reboot, why);
    if (is_done) {
        reboot.listener = (struct control_listener){hear, &reboot};
        reboot.session.listener = &reboot.listener;
        begin_asking(&reboot);
        is_done = await_reset(&reboot, timeout_ms, why);
        agent_shutdown_end(&reboot.asker);
    }
    control_session_close(&reboot.session);
    return is_done;
}
