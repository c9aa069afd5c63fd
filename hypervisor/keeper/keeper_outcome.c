// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_outcome.h"

#include <errno.h>
#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/vm/events/vm_event.h"

#define NS_PER_S        UINT64_C(1000000000)
// A guest that has ignored the power button for so long shuts down of its own accord.
#define REQUEST_NS      (600 * NS_PER_S)
#define ANNOUNCEMENT_NS (30 * NS_PER_S)

static bool is_recent(const struct keeper_stop *stop, uint64_t limit_ns)
{
    return stop->by != RUN_BY_UNKNOWN && clock_now_ns(CLOCK_MONOTONIC) - stop->at_ns < limit_ns;
}

bool keeper_is_stop_cause(struct json_object *arguments)
{
    enum run_actor by = run_actor_parse(json_text_or(arguments, "by", NULL));
    return (by == RUN_BY_HA || by == RUN_BY_HOST) &&
           json_text_or(arguments, "reason", NULL) != NULL;
}

int keeper_set_stop_cause(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_stop *stop = &keeper->outcome.announced;
    const char *reason = json_text(arguments, "reason");
    enum run_actor by = run_actor_parse(json_text_or(arguments, "by", NULL));
    *why = "expected the arguments by (ha or host) and reason";
    if (!keeper_is_stop_cause(arguments))
        return -EINVAL;
    *stop = (struct keeper_stop){.by = by, .at_ns = clock_now_ns(CLOCK_MONOTONIC)};
    text_copy(stop->reason, sizeof(stop->reason), reason);
    return 0;
}

void keeper_outcome_request_stop(struct keeper *keeper)
{
    struct keeper_outcome *outcome = &keeper->outcome;
    outcome->requested =
        (struct keeper_stop){.by = RUN_BY_USER, .reason = "a command asked for it"};
    if (is_recent(&outcome->announced, ANNOUNCEMENT_NS))
        outcome->requested = outcome->announced;
    outcome->requested.at_ns = clock_now_ns(CLOCK_MONOTONIC);
    outcome->announced.by = RUN_BY_UNKNOWN;
    outcome->reboots_until_ms = 0;
}

// Whoever waits for a shutdown presses the button again and again.
bool keeper_outcome_is_stopping(const struct keeper *keeper)
{
    enum { NS_PER_MS = 1000000, LATE_MS = 5000 };
    return is_recent(&keeper->outcome.requested,
                     (uint64_t)(CONTROL_PRESS_AGAIN_MS + LATE_MS) * NS_PER_MS);
}

int keeper_outcome_judge(struct keeper *keeper, int status)
{
    if (keeper->outcome.reboots_until_ms != 0)
        keeper_deputy_catch_up(keeper); // it may have taken a later request to stop
    bool reboots = clock_now_ms(CLOCK_MONOTONIC) < keeper->outcome.reboots_until_ms;
    keeper->outcome.reboots_until_ms = 0;
    return status == 0 && reboots ? LIFE_RESET : status;
}

void keeper_outcome_begin(struct keeper *keeper)
{
    if (!keeper->outcome.is_recorded)
        run_record_begin(keeper->vm, &keeper->runner);
    keeper->outcome.is_recorded = true;
}

void keeper_outcome_crash(struct keeper *keeper, enum run_end end, const char *reason)
{
    keeper->outcome.end = end;
    keeper->outcome.reason = reason;
    keeper->begins = false;
    keeper_cut(keeper);
}

// A panic and a watchdog have their own events, and so has a command that stops the VM.
void keeper_outcome_post(const struct keeper *keeper)
{
    const struct keeper_outcome *outcome = &keeper->outcome;
    const char *directory = keeper->vm->directory;
    if (!outcome->is_recorded || keeper->move.has_left)
        return;
    if (outcome->reason != NULL && outcome->end == RUN_CRASHED)
        vm_event(directory, keeper->vm->id, EVENT_ERROR, "vm.crash", "crashed: %s",
                 outcome->reason);
    else if (!keeper->is_cut && keeper->status != 0)
        vm_event(directory, keeper->vm->id, EVENT_ERROR, "vm.crash",
                 "crashed: the VM process died");
    else if (!keeper->is_cut)
        vm_event(directory, keeper->vm->id, EVENT_INFO, "vm.poweroff",
                 "was powered off by its guest");
}

// After a live migration the record is the destination's. If that has died, the run stays open.
void keeper_outcome_end(struct keeper *keeper)
{
    const struct keeper_outcome *outcome = &keeper->outcome;
    if (!outcome->is_recorded || (keeper->move.has_left && !vm_is_saved(keeper->vm)))
        return;
    const struct vm_runner *runner = &keeper->runner;
    const struct keeper_stop *stop = &outcome->requested;
    bool is_by_guest = !keeper->is_cut && !keeper->move.has_left;
    if (outcome->reason != NULL)
        run_record_end(keeper->vm, runner, outcome->end, RUN_BY_UNKNOWN, outcome->reason);
    else if (is_by_guest && keeper->status != 0)
        run_record_end(keeper->vm, runner, RUN_CRASHED, RUN_BY_UNKNOWN, "the VM process died");
    else if (is_by_guest && !is_recent(stop, REQUEST_NS))
        run_record_end(keeper->vm, runner, RUN_STOPPED, RUN_BY_GUEST, "its guest shut down");
    else
        run_record_end(keeper->vm, runner, RUN_STOPPED, stop->by, stop->reason);
}

// Counts the argument in `known` if it is valid.
static void read_action(struct json_object *arguments, const char *name, const char *continues,
                        const char *ends, bool *is_end, int *known)
{
    const char *action = json_text_or(arguments, name, NULL);
    if (action == NULL || (strcmp(action, continues) != 0 && strcmp(action, ends) != 0))
        return;
    *is_end = strcmp(action, ends) == 0;
    ++*known;
}

int keeper_set_action(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_outcome changed = keeper->outcome;
    int known = 0;
    read_action(arguments, "watchdog", "reset", "poweroff", &changed.watchdog_ends, &known);
    read_action(arguments, "panic", "none", "shutdown", &changed.panic_ends, &known);
    *why = "expected the arguments watchdog (reset or poweroff) and panic (none or shutdown)";
    if (arguments != NULL && json_object_object_length(arguments) != known)
        return -EINVAL;
    keeper->outcome = changed;
    return 0;
}
