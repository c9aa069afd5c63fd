// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_primary.h"

#include <event2/event.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    TICK_MS = 100,
    MOVER_SILENT_MS = 5000, // beyond three of its timeouts
    PROBE_MS = 500,
    FENCE_SPARE_MS = 60000, // a majority that has not fenced this host by then is itself down
};

static const char *const state_names[] = {[PRIMARY_OFF] = "off",
                                          [PRIMARY_COPYING] = "copying",
                                          [PRIMARY_READY] = "ready",
                                          [PRIMARY_DECIDING] = "deciding"};

static void set_state(struct keeper *keeper, enum primary_state state)
{
    struct keeper_primary *primary = &keeper->primary;
    struct json_object *data = json_object_new_object();
    primary->state = state;
    primary->since_s = time(NULL);
    primary->waits_since_ms = clock_now_ms(CLOCK_MONOTONIC);
    json_add_text(data, "state", state_names[state]);
    control_socket_announce(keeper->control, "FAULT_TOLERANCE", data);
}

// --- the end of a standby ------------------------------------------------------------------------

static void stop_mover(struct keeper_primary *primary, int code, const char *why)
{
    if (primary->mover == 0 || primary->cancelled != NULL || kill(primary->mover, SIGKILL) != 0)
        return;
    primary->cancelled = why;
    primary->cancel_code = code;
}

static void describe_end(const struct keeper_primary *primary, struct text *why)
{
    const struct departure *departure = primary->departure;
    int code = primary->cancelled != NULL ? primary->cancel_code : departure->code;
    text_fail(why, code != CODE_NONE ? code : CODE_STANDBY, "%s",
              primary->cancelled != NULL ? primary->cancelled
              : *departure->why != '\0'  ? departure->why
                                         : "the process that sends the checkpoints was killed");
}

static void turn_off(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    TEXT(why, sizeof(primary->departure->why));
    describe_end(primary, &why);
    keeper_stop_timer(&primary->timer);
    hand_over_deinit(&primary->renewal);
    munmap(primary->departure, sizeof(*primary->departure));
    primary->departure = NULL;
    set_state(keeper, PRIMARY_OFF);
    control_socket_fail(keeper->control, KEEPER_PRIMARY_READY, why.code, why.bytes);
    control_socket_settle(keeper->control, KEEPER_PRIMARY_OFF);
}

// A standby that a command or the guest has ended is not counted as lost.
static void continue_alone(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    const struct departure *departure = primary->departure;
    TEXT(why, sizeof(primary->last_loss));
    keeper_order(keeper, ORDER_STAY, departure->may_catch_up ? STANDBY_CATCH_UP_MS : 0);
    if (departure->may_catch_up) {
        text_copy(primary->awaited, sizeof(primary->awaited), departure->wish.name);
        primary->awaited_until_ms =
            clock_now_ms(CLOCK_MONOTONIC) + departure->wish.timeout_ms + STANDBY_RETURN_MS;
    }
    describe_end(primary, &why);
    vm_log("the VM runs without a standby: %s", why.bytes);
    if (departure->epochs.count > 0 && why.code != CODE_CANCELLED && why.code != CODE_VM_OFF) {
        primary->loss_count++;
        text_copy(primary->last_loss, sizeof(primary->last_loss), why.bytes);
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_WARNING, "ft.lost",
                 "has lost its standby on %s, and continues alone: %s", departure->wish.name,
                 why.bytes);
    }
    turn_off(keeper);
}

// An export that misses the offer makes it by itself when the supervisor has exited.
static void leave_to_standby(struct keeper *keeper)
{
    TEXT(ignored, 1); // the export then offers the disk itself
    keeper->primary.fails_over = true;
    keeper_cut(keeper, END_LEFT);
    keeper_nvram_await_writers(keeper);
    hand_over_offer(&keeper->primary.renewal, &ignored);
    vm_log("the VM is left to its standby on %s", keeper->primary.departure->wish.name);
    turn_off(keeper);
}

// A host that is cut off will be fenced. If it renewed first, the VM would end with it.
static bool yields(const struct keeper_primary *primary)
{
    bool is_wanted = primary->cancelled != NULL && primary->cancel_code == CODE_CANCELLED;
    return !is_wanted && primary->departure->may_have_gone &&
           clock_now_ms(CLOCK_MONOTONIC) - primary->waits_since_ms < primary->cut_off_ms &&
           reach_is_cut_off(&primary->reach, PROBE_MS);
}

static void decide(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    if (yields(primary)) {
        if (!primary->has_yielded)
            vm_log("this host is cut off; the VM waits up to %" PRIu64
                   " s for its standby to take over",
                   primary->cut_off_ms / 1000);
        primary->has_yielded = true;
        return;
    }
    enum hand_over_outcome outcome = hand_over_renew(&primary->renewal, false);
    if (outcome == HAND_OVER_LOST && primary->departure->may_have_gone)
        leave_to_standby(keeper);
    else if (outcome != HAND_OVER_OPEN)
        continue_alone(keeper);
}

// Without a checkpoint the output need not wait. But the mover's renewal may still be under way,
// and would change the generation under the next migration.
static void after_mover(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    if (!primary->departure->may_be_offered) {
        continue_alone(keeper);
        return;
    }
    if (primary->departure->may_have_gone)
        reach_recall_members(&primary->reach);
    else
        keeper_order(keeper, ORDER_STAY, 0);
    set_state(keeper, PRIMARY_DECIDING);
    decide(keeper);
}

void keeper_primary_hear_child(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    if (primary->mover == 0 || waitpid(primary->mover, NULL, WNOHANG) != primary->mover)
        return;
    primary->mover = 0;
    // Before the gate is closed, a guest that resets or powers off says nothing either.
    if (!primary->departure->has_lost_process || !primary->departure->may_have_gone)
        event_active(primary->timer, EV_TIMEOUT, 0);
    else if (!keeper_is_ending(keeper) && keeper->life.process > 0) // its end may take seconds
        keeper_cut(keeper, END_DIED);
}

static bool can_fail_over(const struct keeper_primary *primary)
{
    return primary->state == PRIMARY_READY && primary->mover != 0 && primary->cancelled == NULL;
}

static void fail_over(struct keeper *keeper)
{
    keeper->primary.fails_over = true;
    keeper_cut(keeper, END_POWER_OFF);
}

static bool is_served(const struct keeper *keeper, unsigned index)
{
    CLEANUP_JSON struct json_object *row = disk_exports_find(&keeper->exports, index);
    return row != NULL;
}

// A host that has lost only a later disk's volume would win the first disk, and could not run.
static bool would_win_in_vain(const struct keeper *keeper)
{
    if (!hand_over_spans_volumes(&keeper->primary.renewal) || !is_served(keeper, 0))
        return false;
    for (unsigned i = 1; i < keeper->exports.count; i++) {
        if (!is_served(keeper, i))
            return true;
    }
    return false;
}

// Checkpoints need no disk, so the standby would not notice that this host has lost them.
void keeper_primary_hear_trouble(struct keeper *keeper)
{
    if (can_fail_over(&keeper->primary) && would_win_in_vain(keeper))
        fail_over(keeper);
    else
        stop_mover(&keeper->primary, CODE_VM_PAUSED, "a disk is out of space or unavailable");
}

static bool has_crashed(const struct keeper *keeper)
{
    const struct keeper_core core = keeper_get_core(keeper);
    return keeper_end_is_final(core.end) &&
           keeper_core_judge(&core, clock_now_ms(CLOCK_MONOTONIC)).end == RUN_CRASHED;
}

void keeper_primary_end(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    if (primary->state == PRIMARY_OFF)
        return;
    stop_mover(primary, CODE_VM_OFF, "the VM was stopped or reset");
    if (primary->mover != 0)
        waitpid(primary->mover, NULL, 0);
    primary->mover = 0;
    if (primary->departure->may_have_gone && (primary->fails_over || has_crashed(keeper)))
        leave_to_standby(keeper);
    while (primary->state != PRIMARY_OFF && keeper_has_next_life(keeper))
        keeper_take_turn(keeper);
    if (primary->state != PRIMARY_OFF) // the end of the ownership tells the standby
        turn_off(keeper);
}

// --- while it has one ----------------------------------------------------------------------------

// A mover that is stopped, or whose VM process does not answer, would hold the output for good.
static void watch_mover(struct keeper_primary *primary)
{
    const struct departure *departure = primary->departure;
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    uint64_t progress = departure->epochs.heartbeats + departure->epochs.sent_bytes;
    if (progress != primary->progress)
        primary->waits_since_ms = now_ms;
    primary->progress = progress;
    if (now_ms - primary->waits_since_ms > 3 * departure->wish.timeout_ms + MOVER_SILENT_MS)
        stop_mover(primary, CODE_STANDBY, "no checkpoint was sent for several seconds");
}

// Each event says twice as much as the last, so that a lasting fault does not flood the log.
static void report_repairs(struct keeper *keeper)
{
    struct keeper_primary *primary = &keeper->primary;
    unsigned long long count = primary->departure->epochs.repaired_pages;
    if (count <= 2 * primary->reported_repairs)
        return;
    primary->reported_repairs = count;
    vm_log("pages that differed on the standby, and were repaired: %llu", count);
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_WARNING, "ft.repaired",
             "had stale memory on its standby on %s, which was repaired (pages so far: %llu); "
             "check the kernels and the memory of both hosts",
             primary->departure->wish.name, count);
}

static void become_ready(struct keeper *keeper)
{
    const char *standby = keeper->primary.departure->wish.name;
    keeper->primary.awaited_until_ms = keeper->primary.reported_repairs = 0;
    set_state(keeper, PRIMARY_READY);
    vm_log("the standby on %s is ready", standby);
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_INFO, "ft.ready", "has a standby on %s",
             standby);
    control_socket_settle(keeper->control, KEEPER_PRIMARY_READY);
}

static void on_tick(int none, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_primary *primary = &keeper->primary;
    (void)none, (void)what;
    if (keeper->life.process > 0 && (keeper_is_ending(keeper) || !keeper_life_is_alive(keeper)))
        return; // keeper_primary_end follows
    if (primary->state == PRIMARY_READY)
        report_repairs(keeper);
    if (primary->state == PRIMARY_DECIDING)
        decide(keeper);
    else if (primary->mover == 0)
        after_mover(keeper);
    else if (primary->state == PRIMARY_READY)
        watch_mover(primary);
    else if (primary->departure->epochs.count > 0)
        become_ready(keeper);
}

// --- commands ------------------------------------------------------------------------------------

static bool read_wish(struct json_object *arguments, struct departure_wish *wish)
{
    const char *node = json_text_or(arguments, "name", NULL);
    bool has_timeout = json_object_object_get_ex(arguments, "timeout_ms", NULL);
    *wish = (struct departure_wish){
        .kind = DEPARTURE_REPLICATES,
        .timeout_ms = has_timeout ? json_number(arguments, "timeout_ms") : DEPARTURE_TIMEOUT_MS,
        .if_busy = DEPARTURE_FORCE,
        .compresses = json_flag(arguments, "compress"),
    };
    text_copy(wish->name, sizeof(wish->name), node != NULL ? node : "");
    return node != NULL && wish->timeout_ms >= DEPARTURE_TIMEOUT_MS_MIN &&
           wish->timeout_ms <= DEPARTURE_TIMEOUT_MS_MAX;
}

// All that the decision needs is looked up now. Later it could wait for the lost host's locks.
static bool prepare(struct keeper *keeper, struct departure_wish *wish, struct text *why)
{
    static struct nodes nodes;
    struct keeper_primary *primary = &keeper->primary;
    uint64_t generations[MACHINE_DISKS_MAX];
    if (!engine_can_with_vm(keeper->life.engine, keeper->vm, ENGINE_FAULT_TOLERANCE, why))
        return false;
    if (keeper->exports.count == 0) {
        text_fail(why, CODE_UNSUPPORTED,
                  "the VM has no disk, whose ownership would decide which host runs it");
        return false;
    }
    if (!nodes_read(&nodes, why) || !hand_over_prepare(&keeper->exports, wish->generations, why))
        return false;
    departure_renewed_generations(wish, generations);
    reach_init(&primary->reach, &nodes);
    primary->cut_off_ms = mount_health_outlast_fence(FENCE_SPARE_MS);
    hand_over_init(&primary->renewal, &keeper->exports, generations, 0);
    return hand_over_can_succeed(&primary->renewal, why);
}

int keeper_primary_start(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_primary *primary = &keeper->primary;
    struct departure_wish wish;
    *why = "expected the argument name (a node); timeout_ms must be from 100 to 20000";
    if (!read_wish(arguments, &wish))
        return -EINVAL;
    int result = keeper_move_check(keeper, why);
    if (result != 0)
        return result;
    struct text text = keeper_answer(keeper, why);
    result = prepare(keeper, &wish, &text)
                 ? keeper_move_fork(keeper, &wish, &primary->departure, &primary->mover, why)
                 : -code_or(&text, CODE_STANDBY);
    if (result != 0) {
        hand_over_deinit(&primary->renewal);
        return result;
    }
    primary->cancelled = NULL;
    primary->has_yielded = false;
    keeper_start_timer(keeper, &primary->timer, TICK_MS, on_tick);
    set_state(keeper, PRIMARY_COPYING);
    return KEEPER_PRIMARY_READY;
}

int keeper_primary_stop(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result, (void)why;
    stop_mover(&keeper->primary, CODE_CANCELLED, "a command has ended the standby");
    return keeper->primary.state == PRIMARY_OFF ? 0 : KEEPER_PRIMARY_OFF;
}

// While it is deciding, the standby may be gone, and the VM would then be off.
int keeper_primary_fail_over(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    *why = "the VM has no standby that is ready";
    if (!can_fail_over(&keeper->primary))
        return -CODE_NO_STANDBY;
    fail_over(keeper);
    return 0;
}

struct json_object *keeper_primary_describe(const struct keeper *keeper)
{
    static const struct epoch_figures none;
    const struct keeper_primary *primary = &keeper->primary;
    const struct departure *departure = primary->departure;
    struct json_object *result = json_object_new_object();
    json_add_text(result, "state",
                  keeper_is_standby(keeper) ? "standby" : state_names[primary->state]);
    json_add_signed(result, "since_s", primary->since_s);
    if (keeper_is_standby(keeper))
        json_add_flag(result, "has_link", keeper->standby.follower != 0);
    if (departure != NULL)
        json_add_text(result, "standby", departure->wish.name);
    if (departure != NULL && primary->state == PRIMARY_COPYING)
        json_add_number(result, "left_bytes", departure->left_bytes);
    if (departure == NULL && clock_now_ms(CLOCK_MONOTONIC) < primary->awaited_until_ms)
        json_add_text(result, "awaited", primary->awaited);
    json_add_number(result, "copied_bytes", departure != NULL ? departure->copied_bytes : 0);
    epoch_figures_to_json(departure != NULL ? &departure->epochs : &none, result);
    json_add_number(result, "losses", primary->loss_count);
    if (primary->loss_count > 0)
        json_add_text(result, "last_loss", primary->last_loss);
    return result;
}
