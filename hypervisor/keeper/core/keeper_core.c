// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/core/keeper_core.h"

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"

enum {
    WITHDRAW_MS = 5000,
    ANNOUNCEMENT_MS = 30000,
    // A command that waits for a shutdown presses the button again and again.
    STOPPING_MS = CONTROL_PRESS_AGAIN_MS + 5000,
    // A guest that has ignored the power button for so long shuts down of its own accord.
    REQUEST_MS = 600000,
};

static const struct {
    const char *name;
    enum run_end recorded;
    const char *failure;
} ends[] = {
    [END_GUEST_RESET] = {"guest-reset", RUN_OPEN, NULL},
    [END_HOST_RESET] = {"host-qmp-system-reset", RUN_OPEN, NULL},
    [END_TRIAL_FAILED] = {"host-error", RUN_OPEN, NULL},
    [END_GUEST_SHUTDOWN] = {"guest-shutdown", RUN_STOPPED, NULL},
    [END_POWER_OFF] = {"host-qmp-quit", RUN_STOPPED, NULL},
    [END_DIED] = {"host-error", RUN_CRASHED, "the VM process died"},
    [END_TERMINATED] = {"host-qmp-quit", RUN_CRASHED, "its supervisor was terminated"},
    [END_DISK_LOST] = {"host-qmp-quit", RUN_CRASHED, "it lost a disk"},
    [END_CANNOT_BOOT] = {"host-qmp-quit", RUN_CRASHED, "it could not boot again"},
    [END_PANIC] = {"host-qmp-quit", RUN_PANICKED, "the guest's kernel panicked"},
    [END_WATCHDOG] = {"host-qmp-quit", RUN_WATCHDOG, "the guest's watchdog expired"},
    [END_LEFT] = {"host-moved", RUN_STOPPED, NULL},
};

static int refuse(struct keeper_effects *effects, int code, const char *why)
{
    effects->why = why;
    return -code;
}

static bool is_recent(const struct keeper_stop *stop, uint64_t now_ms, uint64_t limit_ms)
{
    return stop->by != RUN_BY_UNKNOWN && now_ms - stop->at_ms < limit_ms;
}

// --- ending --------------------------------------------------------------------------------------

static void end(struct keeper_core *core, enum keeper_end cause, struct keeper_effects *effects)
{
    if (!keeper_end_is_final(core->end) || cause == END_LEFT)
        core->end = cause;
    effects->kills = core->phase == PHASE_LIVE;
    if (effects->kills)
        core->phase = PHASE_KILLED;
}

// The announced cause serves only once, and a request to stop overrides a reboot.
static void request_stop(struct keeper_core *core, uint64_t now_ms)
{
    static const struct keeper_stop user = {.by = RUN_BY_USER, .reason = "a command asked for it"};
    core->requested = is_recent(&core->announced, now_ms, ANNOUNCEMENT_MS) ? core->announced : user;
    core->requested.at_ms = now_ms;
    core->announced.by = RUN_BY_UNKNOWN;
    core->reboots_until_ms = 0;
}

// A crash that is not dealt with yet would make a standby take over a VM that was powered off.
static void quit(struct keeper_core *core, uint64_t now_ms, struct keeper_effects *effects)
{
    request_stop(core, now_ms);
    if (core->end == END_DIED && core->phase != PHASE_OVER)
        core->end = END_NONE;
    end(core, END_POWER_OFF, effects);
}

// An incoming guest that has never run here must not boot: its disks may still be the source's.
static enum keeper_end explain_exit(const struct keeper_core *core, const struct keeper_event *exit)
{
    if (core->guest == GUEST_STARTING && core->activity >= ACTIVITY_LOADING)
        return END_DIED;
    if (core->guest == GUEST_STARTING && core->is_trial)
        return END_TRIAL_FAILED;
    if (exit->number == 0)
        return exit->now_ms < core->reboots_until_ms ? END_GUEST_RESET : END_GUEST_SHUTDOWN;
    return exit->number == LIFE_RESET ? END_GUEST_RESET : END_DIED;
}

static void collect(struct keeper_core *core, struct keeper_effects *effects)
{
    CHECK(core->end != END_NONE && (core->phase == PHASE_EXITED || core->phase == PHASE_PREPARING));
    effects->ended = core->end;
    if (keeper_end_is_final(core->end))
        core->phase = PHASE_OVER;
    else
        *core = (struct keeper_core){
            .policy = core->policy, .announced = core->announced, .requested = core->requested};
}

// --- pausing -------------------------------------------------------------------------------------

static bool wants_pause(const struct keeper_core *core)
{
    return core->pause != PAUSE_NONE || core->activity == ACTIVITY_HOLD_VCPUS;
}

static void give_order(struct keeper_core *core, struct keeper_effects *effects)
{
    effects->order = core->last_order = wants_pause(core) ? ORDER_PAUSE : ORDER_RESUME;
    effects->order_number = ++core->given;
}

// An order that is under way is repeated, because the shell may have failed to send it.
static int await_order(struct keeper_core *core, struct keeper_effects *effects)
{
    if (core->obeyed == core->given &&
        core->guest == (wants_pause(core) ? GUEST_PAUSED : GUEST_RUNNING))
        return 0;
    give_order(core, effects);
    return KEEPER_AWAITS_ORDER;
}

// A command takes over a pause for a lost disk, which then no longer ends by itself.
static int set_pause(struct keeper_core *core, const struct keeper_event *event,
                     struct keeper_effects *effects)
{
    if (core->withdraw_at_ms == 0)
        core->fallback = core->pause;
    core->pause = event->kind == ON_PAUSE ? PAUSE_BY_COMMAND : PAUSE_NONE;
    if (event->kind == ON_RESUME && core->activity == ACTIVITY_HOLD_VCPUS)
        core->activity = ACTIVITY_HOLD_BROKEN;
    int answer = await_order(core, effects);
    if (answer != 0 && core->withdraw_at_ms == 0)
        core->withdraw_at_ms = event->now_ms + WITHDRAW_MS;
    return answer;
}

// QEMU takes no order while it waits for a disk. One that is refused must not take effect later.
static void withdraw(struct keeper_core *core, uint64_t now_ms, struct keeper_effects *effects)
{
    if (core->withdraw_at_ms == 0 || now_ms < core->withdraw_at_ms)
        return;
    core->withdraw_at_ms = 0;
    core->pause = core->fallback;
    effects->waiters = WAITERS_FAIL;
}

static void hear_state(struct keeper_core *core, const struct keeper_event *report,
                       struct keeper_effects *effects)
{
    enum keeper_guest guest = report->kind == ON_PAUSED ? GUEST_PAUSED : GUEST_RUNNING;
    effects->has_started = core->guest == GUEST_STARTING;
    if (effects->has_started && guest == GUEST_PAUSED && core->given == 0) { // it has arrived so
        core->pause = PAUSE_BY_COMMAND;
        core->last_order = ORDER_PAUSE;
    }
    if (!effects->has_started && guest != core->guest)
        effects->event = guest == GUEST_PAUSED ? "STOP" : "RESUME";
    core->guest = guest;
    core->obeyed = report->number;
    if (core->obeyed == core->given) {
        core->withdraw_at_ms = 0;
        effects->waiters = WAITERS_SUCCEED;
    }
}

static void replace_pause(struct keeper_core *core, enum keeper_pause from, enum keeper_pause to)
{
    core->pause = core->pause == from ? to : core->pause;
    core->fallback = core->fallback == from ? to : core->fallback;
}

// The guest's requests wait in any case. Whether the guest does is the VM's policy.
static void lose_disk(struct keeper_core *core, uint64_t policy, struct keeper_effects *effects)
{
    effects->event = "BLOCK_IO_ERROR";
    effects->action = policy == VM_LOSS_PAUSE ? "stop" : policy == VM_LOSS_RUN ? "report" : "quit";
    if (policy == VM_LOSS_PAUSE)
        replace_pause(core, PAUSE_NONE, PAUSE_FOR_DISK);
    if (policy == VM_LOSS_STOP)
        end(core, END_DISK_LOST, effects);
}

// --- events --------------------------------------------------------------------------------------

static int press_button(struct keeper_core *core, const struct keeper_event *event,
                        struct keeper_effects *effects)
{
    if (event->kind == ON_REBOOT && is_recent(&core->requested, event->now_ms, STOPPING_MS))
        return refuse(effects, CODE_BUSY, "the VM is being shut down");
    if (core->guest == GUEST_PAUSED)
        return refuse(effects, CODE_VM_PAUSED,
                      "the VM is paused and cannot shut down; run `lunvm resume` first, or power "
                      "it off with `lunvm stop --force`");
    effects->order = ORDER_BUTTON;
    effects->event = "POWERDOWN";
    if (event->kind == ON_REBOOT)
        core->reboots_until_ms = event->now_ms + event->number;
    else
        request_stop(core, event->now_ms);
    return 0;
}

// After a reset, what is meant for the guest waits for the next one.
static int command_guest(struct keeper_core *core, const struct keeper_event *event,
                         struct keeper_effects *effects)
{
    if (keeper_end_is_final(core->end))
        return refuse(effects, CODE_VM_OFF, "the VM is being powered off, or has left this host");
    if (event->kind == ON_RESET) {
        end(core, core->end != END_NONE ? core->end : END_HOST_RESET, effects);
        return 0;
    }
    if (core->end != END_NONE)
        return KEEPER_LATER;
    return event->kind == ON_PAUSE || event->kind == ON_RESUME ? set_pause(core, event, effects)
                                                               : press_button(core, event, effects);
}

static int change_activity(struct keeper_core *core, enum keeper_activity next,
                           struct keeper_effects *effects)
{
    enum keeper_activity last = core->activity;
    CHECK(next == ACTIVITY_NONE ||
          last == (next == ACTIVITY_INCOMING ? ACTIVITY_LOADING : ACTIVITY_NONE));
    if (last == ACTIVITY_NONE && next != ACTIVITY_NONE && core->phase != PHASE_LIVE)
        return refuse(effects, keeper_end_is_final(core->end) ? CODE_VM_OFF : CODE_CANCELLED,
                      "the VM has stopped");
    core->activity = next;
    if (last == ACTIVITY_HOLD_BROKEN)
        return refuse(effects, CODE_CANCELLED,
                      "another command has resumed the guest meanwhile; try again");
    return next == ACTIVITY_HOLD_VCPUS ? await_order(core, effects) : 0;
}

static void hear_failure(struct keeper_core *core, const struct keeper_event *event,
                         struct keeper_effects *effects)
{
    bool is_panic = event->kind == ON_PANIC;
    bool powers_off = is_panic ? (core->policy & ENDS_ON_PANIC) != 0 && event->number == 0
                               : (core->policy & ENDS_ON_WATCHDOG) != 0;
    effects->event = is_panic ? "GUEST_PANICKED" : "WATCHDOG";
    effects->action = powers_off ? "poweroff" : is_panic ? "run" : "reset";
    if (powers_off)
        end(core, is_panic ? END_PANIC : END_WATCHDOG, effects);
}

static int take(struct keeper_core *core, const struct keeper_event *event,
                struct keeper_effects *effects)
{
    switch (event->kind) {
    case ON_PAUSE:
    case ON_RESUME:
    case ON_RESET:
    case ON_POWERDOWN:
    case ON_REBOOT:
        return command_guest(core, event, effects);
    case ON_ACTIVITY:
        return change_activity(core, (enum keeper_activity)event->number, effects);
    case ON_QUIT:
        quit(core, event->now_ms, effects);
        break;
    case ON_STOP_CAUSE:
        core->announced = (struct keeper_stop){(enum run_actor)event->number, event->now_ms, ""};
        text_copy(core->announced.reason, sizeof(core->announced.reason), event->reason);
        break;
    case ON_STOP_REQUEST:
        request_stop(core, event->now_ms);
        break;
    case ON_POLICY:
        core->policy = (unsigned)event->number;
        break;
    case ON_SPAWNED: // a power-off may have come while the shell was starting the process
        CHECK(core->phase == PHASE_PREPARING);
        core->is_trial = event->number != 0;
        core->last_order = ORDER_RESUME;
        effects->kills = core->end != END_NONE;
        core->phase = effects->kills ? PHASE_KILLED : PHASE_LIVE;
        break;
    case ON_RUNNING:
    case ON_PAUSED:
        hear_state(core, event, effects);
        break;
    case ON_PANIC:
    case ON_WATCHDOG:
        hear_failure(core, event, effects);
        break;
    case ON_DISK_GONE:
        lose_disk(core, event->number, effects);
        break;
    case ON_DISKS_BACK:
        replace_pause(core, PAUSE_FOR_DISK, PAUSE_NONE);
        break;
    case ON_EXITED:
        CHECK(core->phase != PHASE_PREPARING && core->phase != PHASE_OVER);
        core->end = core->end != END_NONE ? core->end : explain_exit(core, event);
        core->phase = PHASE_EXITED;
        break;
    case ON_END:
        CHECK(event->number <= END_LEFT && keeper_end_is_final((enum keeper_end)event->number));
        end(core, (enum keeper_end)event->number, effects);
        break;
    case ON_STALL:
        withdraw(core, event->now_ms, effects);
        break;
    case ON_COLLECTED:
        collect(core, effects);
        break;
    }
    return 0;
}

struct keeper_effects keeper_core_step(struct keeper_core *core, const struct keeper_event *event)
{
    struct keeper_effects effects = {.kills = false};
    effects.answer = take(core, event, &effects);
    if (core->phase == PHASE_LIVE && wants_pause(core) != (core->last_order == ORDER_PAUSE))
        give_order(core, &effects);
    CHECK(core->phase == PHASE_PREPARING || (core->phase == PHASE_LIVE) == (core->end == END_NONE));
    return effects;
}

// --- questions -----------------------------------------------------------------------------------

int keeper_core_admit(const struct keeper_core *core, unsigned admitted, const char **why)
{
    static const char held[] = "another command holds the guest's writes for a moment; try again";
    static const char moving[] = "a migration, save or snapshot of the VM is in progress; wait for "
                                 "it, or run `lunvm cancel`";
    static const struct {
        unsigned admits;
        int code;
        const char *why;
    } rules[] = {
        [ACTIVITY_HOLD_VCPUS] = {ADMIT_IN_HOLD, CODE_BUSY, held},
        [ACTIVITY_HOLD_BROKEN] = {ADMIT_IN_HOLD, CODE_BUSY, held},
        [ACTIVITY_HOLD_DISKS] = {ADMIT_IN_HOLD, CODE_BUSY, held},
        [ACTIVITY_OUTGOING] = {ADMIT_IN_MOVE, CODE_MOVE_IN_PROGRESS, moving},
        [ACTIVITY_LOADING] = {ADMIT_IN_MOVE, CODE_MOVE_IN_PROGRESS, moving},
        [ACTIVITY_INCOMING] = {ADMIT_IN_MOVE, CODE_MOVE_IN_PROGRESS, moving},
        [ACTIVITY_STANDBY] = {ADMIT_IN_STANDBY, CODE_HAS_STANDBY,
                              "this is the VM's standby; the guest runs on another host"},
    };
    bool has_guest = core->phase != PHASE_PREPARING && core->phase != PHASE_OVER &&
                     core->activity != ACTIVITY_LOADING;
    if (!has_guest && (admitted & ADMIT_WITHOUT_GUEST) == 0)
        return KEEPER_LATER;
    *why = rules[core->activity].why;
    return (admitted & rules[core->activity].admits) != 0 ? 0 : -rules[core->activity].code;
}

const char *keeper_core_to_text(const struct keeper_core *core)
{
    static const char *const names[] = {
        [GUEST_STARTING] = "prelaunch", [GUEST_RUNNING] = "running", [GUEST_PAUSED] = "paused"};
    if (core->activity == ACTIVITY_STANDBY)
        return "standby";
    if (core->end != END_NONE && !keeper_end_is_final(core->end))
        return names[GUEST_STARTING];
    return core->pause == PAUSE_FOR_DISK ? "io-error" : names[core->guest];
}

const char *keeper_end_to_text(enum keeper_end end)
{
    return ends[end].name;
}

struct keeper_verdict keeper_core_judge(const struct keeper_core *core, uint64_t now_ms)
{
    CHECK(keeper_end_is_final(core->end));
    if (ends[core->end].failure != NULL)
        return (struct keeper_verdict){ends[core->end].recorded, RUN_BY_UNKNOWN,
                                       ends[core->end].failure};
    if (core->end == END_GUEST_SHUTDOWN && !is_recent(&core->requested, now_ms, REQUEST_MS))
        return (struct keeper_verdict){RUN_STOPPED, RUN_BY_GUEST, "its guest shut down"};
    return (struct keeper_verdict){RUN_STOPPED, core->requested.by, core->requested.reason};
}
