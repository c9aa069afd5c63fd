// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_outcome.h"

#include <errno.h>
#include <json-c/json.h>
#include <string.h>

#include "hypervisor/events/vm_event.h"
#include "hypervisor/keeper/keeper_state.h"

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
        vm_event(directory, EVENT_ERROR, "vm.crash", "crashed: %s", outcome->reason);
    else if (!keeper->is_cut && keeper->status != 0)
        vm_event(directory, EVENT_ERROR, "vm.crash", "crashed: the VM process died");
    else if (!keeper->is_cut)
        vm_event(directory, EVENT_INFO, "vm.poweroff", "was powered off by its guest");
}

// After a live migration the record is the destination's. If that has died, the run stays open.
void keeper_outcome_end(struct keeper *keeper)
{
    const struct keeper_outcome *outcome = &keeper->outcome;
    if (!outcome->is_recorded || (keeper->move.has_left && !vm_is_saved(keeper->vm)))
        return;
    if (outcome->reason != NULL)
        run_record_end(keeper->vm, &keeper->runner, outcome->end, outcome->reason);
    else if (keeper->is_cut || keeper->move.has_left || keeper->status == 0)
        run_record_end(keeper->vm, &keeper->runner, RUN_STOPPED, "");
    else
        run_record_end(keeper->vm, &keeper->runner, RUN_CRASHED, "the VM process died");
}

// Counts the argument in `known` if it is valid.
static void read_action(struct json_object *arguments, const char *name, const char *continues,
                        const char *ends, bool *is_end, int *known)
{
    const char *action = json_object_get_string(json_object_object_get(arguments, name));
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
