// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_pulse.h"

#include <string.h>

#include "base/check.h"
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

static void add_pending(struct json_object *status, const char *name)
{
    json_append_text(json_object_object_get(status, "pending") ?: json_add_array(status, "pending"),
                     name);
}

static void set_name(struct json_object *status, const char *name)
{
    json_add_text(status, "status", name);
    json_add_flag(status, "running", strcmp(name, "running") == 0);
}

// Only the mover knows that it has frozen the guest. Any other name is the core's.
struct json_object *keeper_pulse_describe(const struct keeper *keeper)
{
    struct json_object *status = json_object_new_object();
    CLEANUP_JSON struct json_object *devices = keeper_devices_list_pending(keeper);
    const struct engine *engine = keeper->life.engine;
    const struct departure *departure = keeper->move.departure;
    set_name(status, departure != NULL && departure->may_be_offered ? "finish-migrate" : "");
    if (engine != NULL && engine->emulates && engine->is_emulated(&keeper->life))
        json_add_flag(status, "emulated", true);
    if (is_silent(&keeper->pulse))
        json_add_number(status, "silent_seconds", keeper->pulse.seconds);
    if (keeper->awaits_export)
        add_pending(status, "reset");
    if (keeper->description.is_due)
        add_pending(status, "description");
    if (keeper->lacks_limit)
        add_pending(status, "limit");
    if (json_length(devices) > 0) {
        add_pending(status, "detach");
        json_object_object_add(status, "detaching", json_object_get(devices));
    }
    return status;
}

// With the shell's lock.
static struct json_object *complete(const struct keeper *keeper, uint64_t waited_s)
{
    const struct keeper_core *core = &keeper->shell.core;
    struct json_object *status = NULL;
    CHECK(json_object_deep_copy(json_object_object_get(keeper->shell.answers, "query-status"),
                                &status, NULL) == 0);
    if (*json_text(status, "status") == '\0')
        set_name(status, keeper_core_to_text(core));
    if (waited_s > 0 && core->end != END_NONE && !keeper_end_is_final(core->end))
        add_pending(status, "reset");
    if (keeper->freeze.is_kept)
        json_add_flag(status, "frozen", true);
    if (keeper_freeze_is_pending(&keeper->freeze))
        add_pending(status, "thaw");
    if (waited_s > 0)
        json_add_number(status, "waiting_seconds", waited_s);
    return status;
}

int keeper_pulse_query(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)why;
    pthread_mutex_lock(&keeper->shell.lock);
    *result = complete(keeper, keeper_shell_count_overdue_s(keeper));
    pthread_mutex_unlock(&keeper->shell.lock);
    return 0;
}

// The file is written with the lock, so an older status cannot replace a newer one.
void keeper_pulse_write(struct keeper *keeper, bool is_due)
{
    struct keeper_shell *shell = &keeper->shell;
    uint64_t waited_s = keeper_shell_count_overdue_s(keeper);
    pthread_mutex_lock(&shell->lock);
    CLEANUP_JSON struct json_object *status = complete(keeper, waited_s);
    if (waited_s > 0 && keeper_end_is_final(shell->core.end))
        set_name(status, RUN_STATUS_OFF);
    if (is_due || json_object_equal(status, shell->written) == 0) {
        json_object_put(shell->written);
        shell->written = NULL;
        CHECK(json_object_deep_copy(status, &shell->written, NULL) == 0);
        run_status_write(keeper->vm->here, status);
    }
    pthread_mutex_unlock(&shell->lock);
}

// A migration has its own time limits, and a guest that waits for a disk is reported as such.
static bool should_answer(const struct keeper *keeper)
{
    const struct keeper_core core = keeper_get_core(keeper);
    return core.phase == PHASE_LIVE && core.guest != GUEST_STARTING &&
           core.pause != PAUSE_FOR_DISK && !keeper_move_is_under_way(&keeper->move);
}

bool keeper_pulse_tick(struct keeper *keeper)
{
    struct keeper_pulse *pulse = &keeper->pulse;
    pulse->seconds += should_answer(keeper);
    pulse->is_due = true;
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
    if (is_silent(&keeper->pulse) && keeper_get_core(keeper).guest != GUEST_STARTING)
        vm_log("the VM process responds again");
    keeper->pulse.is_awaited = false;
    keeper->pulse.seconds = 0;
}
