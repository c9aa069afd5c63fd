// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_pulse.h"

#include <string.h>

#include "base/json.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_status.h"

// Seconds are counted in ticks, so a supervisor that was held up does not blame the VM process.
enum { ASK_EVERY_S = RUN_STATUS_EVERY_S, SILENCE_S = 30 };

static bool is_silent(const struct keeper_pulse *pulse)
{
    return pulse->is_awaited && pulse->seconds >= SILENCE_S;
}

static const char *name_status(const struct keeper *keeper)
{
    static const char *const names[] = {
        [KEEPER_STARTS] = "prelaunch", [KEEPER_RUNS] = "running", [KEEPER_PAUSED] = "paused"};
    const struct departure *departure = keeper->move.departure;
    if (keeper_is_standby(keeper))
        return "standby";
    if (departure != NULL && departure->may_be_offered)
        return "finish-migrate";
    return keeper->is_held ? "io-error" : names[keeper->state];
}

static void add_pending(const struct keeper *keeper, struct json_object *result)
{
    CLEANUP_JSON struct json_object *pending = json_object_new_array();
    CLEANUP_JSON struct json_object *devices = keeper_devices_list_pending(keeper);
    if (keeper->awaits_export)
        json_append_text(pending, "reset");
    if (keeper->description.is_due)
        json_append_text(pending, "description");
    if (keeper->lacks_limit)
        json_append_text(pending, "limit");
    if (json_length(devices) > 0) {
        json_append_text(pending, "detach");
        json_object_object_add(result, "detaching", json_object_get(devices));
    }
    if (json_length(pending) > 0)
        json_object_object_add(result, "pending", json_object_get(pending));
}

struct json_object *keeper_pulse_describe(const struct keeper *keeper)
{
    struct json_object *result = json_object_new_object();
    const struct engine *engine = keeper->life.engine;
    const char *name = name_status(keeper);
    json_add_text(result, "status", name);
    json_add_flag(result, "running", strcmp(name, "running") == 0);
    if (engine != NULL && engine->emulates && engine->is_emulated(&keeper->life))
        json_add_flag(result, "emulated", true);
    if (is_silent(&keeper->pulse))
        json_add_number(result, "silent_seconds", keeper->pulse.seconds);
    add_pending(keeper, result);
    return result;
}

void keeper_pulse_add_pending(struct json_object *status, const char *name)
{
    json_append_text(json_object_object_get(status, "pending") ?: json_add_array(status, "pending"),
                     name);
}

void keeper_pulse_add_freeze(const struct keeper *keeper, struct json_object *status)
{
    if (keeper->freeze.is_kept)
        json_add_flag(status, "frozen", true);
    if (keeper_freeze_is_pending(&keeper->freeze))
        keeper_pulse_add_pending(status, "thaw");
}

void keeper_pulse_publish(struct keeper *keeper, struct json_object *status)
{
    CLEANUP_JSON struct json_object *copy = NULL;
    if (keeper->pulse.published == name_status(keeper) ||
        json_object_deep_copy(status, &copy, NULL) != 0)
        return;
    keeper->pulse.published = name_status(keeper);
    keeper_pulse_add_freeze(keeper, copy);
    run_status_write(keeper->vm->here, copy);
}

// A migration has its own time limits, and a guest that waits for a disk is reported as such.
static bool should_answer(const struct keeper *keeper)
{
    return keeper->life.process > 0 && keeper->state != KEEPER_STARTS && !keeper->is_cut &&
           !keeper->is_held && !keeper_move_is_under_way(&keeper->move);
}

bool keeper_pulse_tick(struct keeper *keeper)
{
    struct keeper_pulse *pulse = &keeper->pulse;
    pulse->seconds += should_answer(keeper);
    pulse->published = NULL;
    if (!should_answer(keeper))
        return false;
    if (pulse->is_awaited && pulse->seconds == SILENCE_S) {
        vm_log("the VM process has not responded for %d s", SILENCE_S);
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_ERROR, "vm.hang",
                 "hangs: its process has not responded for %d s", SILENCE_S);
    } else if (!pulse->is_awaited && pulse->seconds >= ASK_EVERY_S) {
        pulse->is_awaited = keeper_order(keeper, ORDER_ANSWER, 0);
        pulse->seconds = 0;
    }
    return !pulse->is_awaited && pulse->seconds > 0;
}

void keeper_pulse_hear(struct keeper *keeper)
{
    if (is_silent(&keeper->pulse) && keeper->state != KEEPER_STARTS)
        vm_log("the VM process responds again");
    keeper->pulse.is_awaited = false;
    keeper->pulse.seconds = 0;
}
