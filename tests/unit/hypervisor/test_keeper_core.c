// SPDX-License-Identifier: Apache-2.0
// A seeded simulator of the supervisor's state machine. Around the core it plays clients, a main
// thread that is late at will, and a VM process with a queue in each direction. The invariants
// compare what the clients were told with what that process does. One run in four has a hostile
// process, which reports anything. KEEPER_SEED=N plays one run and prints its events.
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/random.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/core/keeper_core.h"

enum { SEEDS = 20000, STEPS = 400, QUEUE_MAX = 2 * STEPS };

// Each corrupts what the core sees, as if one of its rules were missing.
enum mutation {
    MUTATION_NONE,
    ANY_REPORT_ANSWERS,
    BOOT_FORGETS_POWER_OFF,
    RESET_UNDOES_POWER_OFF,
    REFUSED_ORDER_STAYS,
    INCOMING_GUEST_BOOTS,
    RESUME_KEEPS_HOLD,
};

struct queue {
    struct keeper_event each[QUEUE_MAX];
    unsigned taken, count;
};

// One VM process, and what was promised about it.
struct boot {
    enum { ABSENT, BEING_SPAWNED, ALIVE, DEAD, REAPED } state;
    bool is_killed, has_started, is_paused, is_frozen;
    uint64_t order_number, status;
    struct queue orders, reports;
    bool is_stopped, was_stopped; // by the latest command, and before those that wait
    unsigned command_waiters;
    bool has_lost_disk; // under the policy "pause", and no command has come since
    enum { NO_HOLD, HOLD_ASKED, HOLD_ANSWERED, HOLD_RAN, HOLD_FAILED } hold;
    bool was_reset, was_announced_paused;
};

struct world {
    struct random random;
    enum mutation mutation;
    bool is_hostile, is_traced;
    struct keeper_core core;
    uint64_t now_ms;
    struct boot boot;
    enum keeper_activity activity; // as the shell has asked for it
    bool is_incoming;              // and the guest has not run here yet
    bool is_off, has_left, has_quit, may_have_failed;
    const char *violation; // the first one
};

static void require(struct world *world, bool holds, const char *invariant)
{
    if (!holds && world->violation == NULL)
        world->violation = invariant;
}

static uint64_t pick(struct world *world, uint64_t count)
{
    return random_below(&world->random, count);
}

static void push(struct queue *queue, enum keeper_event_kind kind, uint64_t number)
{
    assert_true(queue->count < QUEUE_MAX);
    queue->each[queue->count++] = (struct keeper_event){.kind = kind, .number = number};
}

static bool is_empty(const struct queue *queue)
{
    return queue->taken == queue->count;
}

// --- the shell -----------------------------------------------------------------------------------

static void mutate(struct world *world, struct keeper_event *event)
{
    struct keeper_core *core = &world->core;
    enum keeper_event_kind kind = event->kind;
    if (world->mutation == ANY_REPORT_ANSWERS && (kind == ON_RUNNING || kind == ON_PAUSED))
        event->number = core->given;
    if (world->mutation == BOOT_FORGETS_POWER_OFF && kind == ON_SPAWNED)
        core->end = END_NONE;
    if (world->mutation == RESET_UNDOES_POWER_OFF && kind == ON_RESET && core->end != END_NONE)
        core->end = END_HOST_RESET;
    if (world->mutation == REFUSED_ORDER_STAYS && kind == ON_STALL)
        core->fallback = core->pause;
    if (world->mutation == INCOMING_GUEST_BOOTS && kind == ON_EXITED)
        core->activity = ACTIVITY_NONE;
    if (world->mutation == RESUME_KEEPS_HOLD && kind == ON_ACTIVITY &&
        core->activity == ACTIVITY_HOLD_BROKEN)
        core->activity = ACTIVITY_HOLD_VCPUS;
}

static void hear_answers(struct world *world, bool is_success)
{
    struct boot *boot = &world->boot;
    if (boot->command_waiters > 0 && !is_success)
        boot->is_stopped = boot->was_stopped;
    if (boot->command_waiters > 0 && is_success && boot->is_stopped && !world->is_hostile)
        require(world, boot->is_paused, "a guest is paused when `stop` is answered");
    boot->command_waiters = 0;
    if (boot->hold == HOLD_ASKED)
        boot->hold = is_success ? HOLD_ANSWERED : HOLD_FAILED;
}

static void hear_event(struct world *world, const char *event)
{
    bool is_stop = strcmp(event, "STOP") == 0;
    if (!is_stop && strcmp(event, "RESUME") != 0)
        return;
    require(world, is_stop != world->boot.was_announced_paused, "STOP and RESUME alternate");
    world->boot.was_announced_paused = is_stop;
}

static struct keeper_effects step(struct world *world, enum keeper_event_kind kind, uint64_t number)
{
    struct boot *boot = &world->boot;
    struct keeper_event event = {kind, number, "a test", world->now_ms};
    mutate(world, &event);
    const struct keeper_effects effects = keeper_core_step(&world->core, &event);
    if (world->is_traced)
        printf("%8" PRIu64 " ms: event %d (%" PRIu64 ") answers %d; %s, end %d\n", world->now_ms,
               kind, number, effects.answer, keeper_core_to_text(&world->core), world->core.end);
    require(world, effects.answer >= 0 || effects.why != NULL, "a refusal has a reason");
    if (effects.kills || effects.order != 0)
        require(world, (boot->state == ALIVE || boot->state == DEAD) && !boot->is_killed,
                "only a live process gets an order or a signal");
    boot->is_killed |= effects.kills;
    if (effects.order == ORDER_PAUSE || effects.order == ORDER_RESUME)
        push(&boot->orders, effects.order == ORDER_PAUSE ? ON_PAUSE : ON_RESUME,
             effects.order_number);
    if (effects.has_started)
        boot->was_announced_paused = kind == ON_PAUSED;
    if (effects.event != NULL)
        hear_event(world, effects.event);
    if (effects.waiters != WAITERS_STAY)
        hear_answers(world, effects.waiters == WAITERS_SUCCEED);
    return effects;
}

static bool is_admitted(const struct world *world, unsigned admitted)
{
    const char *why;
    return keeper_core_admit(&world->core, admitted, &why) == 0;
}

static void cut(struct world *world, enum keeper_end end)
{
    step(world, ON_END, end);
    world->is_off = true;
    world->has_left |= end == END_LEFT;
    world->may_have_failed |= end != END_LEFT && end != END_POWER_OFF;
}

// --- the VM process ------------------------------------------------------------------------------

static void report_state(struct boot *boot)
{
    boot->has_started = true;
    if (!boot->is_frozen)
        push(&boot->reports, boot->is_paused ? ON_PAUSED : ON_RUNNING, boot->order_number);
}

// False: it has nothing to do.
static bool run_process(struct world *world)
{
    struct boot *boot = &world->boot;
    if (boot->state != ALIVE)
        return false;
    if (boot->is_killed) {
        boot->state = DEAD;
        boot->status = EXIT_FAILURE;
        return true;
    }
    if (boot->has_started && is_empty(&boot->orders))
        return false;
    if (boot->has_started) {
        const struct keeper_event *order = &boot->orders.each[boot->orders.taken++];
        boot->is_paused = order->kind == ON_PAUSE;
        boot->order_number = order->number;
    }
    report_state(boot);
    return true;
}

static void surprise(struct world *world)
{
    static const uint64_t statuses[] = {0, EXIT_FAILURE, LIFE_RESET, LIFE_RESET, LIFE_RESET};
    struct boot *boot = &world->boot;
    if (boot->state != ALIVE)
        return;
    if (world->is_hostile && pick(world, 4) != 0) {
        push(&boot->reports, pick(world, 2) == 0 ? ON_RUNNING : ON_PAUSED, pick(world, 4));
    } else if (pick(world, 2) == 0) {
        push(&boot->reports, pick(world, 2) == 0 ? ON_PANIC : ON_WATCHDOG, pick(world, 2));
        world->may_have_failed |= !world->has_quit;
    } else if (pick(world, 3) == 0) {
        boot->state = DEAD;
        boot->status = statuses[pick(world, sizeof(statuses) / sizeof(*statuses))];
    }
}

// The reports of an incoming guest are heard only when it is loaded.
static bool hear_report(struct world *world)
{
    struct queue *reports = &world->boot.reports;
    if (is_empty(reports) || (world->activity == ACTIVITY_LOADING && world->boot.state == ALIVE))
        return false;
    const struct keeper_event report = reports->each[reports->taken++];
    const struct keeper_effects effects = step(world, report.kind, report.number);
    world->is_off |= effects.action != NULL && strcmp(effects.action, "poweroff") == 0;
    world->may_have_failed |= effects.kills;
    if (effects.has_started && world->is_incoming)
        world->is_incoming = false;
    return true;
}

// --- clients -------------------------------------------------------------------------------------

static void pause_or_resume(struct world *world)
{
    struct boot *boot = &world->boot;
    bool is_pause = pick(world, 2) == 0;
    if (!is_admitted(world, ADMIT_IN_HOLD))
        return;
    require(world, world->activity < ACTIVITY_OUTGOING, "no command pauses a guest that moves");
    int answer = step(world, is_pause ? ON_PAUSE : ON_RESUME, 0).answer;
    if (answer != 0 && answer != KEEPER_AWAITS_ORDER)
        return;
    if (boot->command_waiters++ == 0)
        boot->was_stopped = boot->is_stopped;
    boot->is_stopped = is_pause;
    boot->has_lost_disk = false;
    if (answer == 0)
        hear_answers(world, true);
}

static void end_guest(struct world *world)
{
    uint64_t choice = pick(world, 20);
    if (choice == 0) {
        require(world, is_admitted(world, ADMIT_ALWAYS), "`quit` is always admitted");
        require(world, step(world, ON_QUIT, 0).answer == 0, "`quit` is never refused");
        world->is_off = world->has_quit = true;
    } else if (choice == 1) {
        static const enum keeper_end ends[] = {END_TERMINATED, END_CANNOT_BOOT, END_POWER_OFF};
        cut(world, ends[pick(world, sizeof(ends) / sizeof(*ends))]);
    } else if (choice < 8 && is_admitted(world, ADMIT_IN_HOLD)) {
        bool is_reset = step(world, ON_RESET, 0).answer == 0;
        require(world, !is_reset || !world->is_off, "a VM that is powered off refuses a reset");
        world->boot.was_reset |= is_reset;
    } else if (choice < 14 && is_admitted(world, 0)) {
        step(world, pick(world, 2) == 0 ? ON_POWERDOWN : ON_REBOOT, 1 + pick(world, 20000));
    } else if (choice < 17) {
        step(world, ON_STOP_CAUSE, RUN_BY_HA);
    } else if (is_admitted(world, ADMIT_IN_HOLD)) {
        step(world, ON_POLICY, pick(world, 4));
    }
}

// --- the main thread -----------------------------------------------------------------------------

static void begin_activity(struct world *world)
{
    static const enum keeper_activity all[] = {ACTIVITY_HOLD_VCPUS, ACTIVITY_HOLD_VCPUS,
                                               ACTIVITY_HOLD_DISKS, ACTIVITY_OUTGOING};
    enum keeper_activity activity = all[pick(world, sizeof(all) / sizeof(*all))];
    if (!is_admitted(world, 0) || world->core.guest == GUEST_STARTING)
        return;
    int answer = step(world, ON_ACTIVITY, activity).answer;
    if (answer < 0)
        return;
    require(world, !world->is_off, "nothing begins with a guest that is powered off");
    world->activity = activity;
    world->boot.is_frozen = activity == ACTIVITY_OUTGOING;
    if (activity == ACTIVITY_HOLD_VCPUS)
        world->boot.hold = answer == 0 ? HOLD_ANSWERED : HOLD_ASKED;
}

static void let_stay(struct boot *boot)
{
    bool was_frozen = boot->is_frozen;
    boot->is_frozen = false;
    if (was_frozen && boot->state == ALIVE)
        report_state(boot);
}

static void end_activity(struct world *world)
{
    struct boot *boot = &world->boot;
    bool has_held = step(world, ON_ACTIVITY, ACTIVITY_NONE).answer == 0;
    if (boot->hold == HOLD_RAN && !world->is_hostile)
        require(world, !has_held, "a release fails if the guest has run in its hold");
    boot->hold = NO_HOLD;
    world->activity = ACTIVITY_NONE;
}

static void advance_activity(struct world *world, bool may_leave)
{
    enum keeper_activity activity = world->activity;
    bool is_move = activity >= ACTIVITY_OUTGOING;
    if (world->boot.state < ALIVE || activity == ACTIVITY_NONE)
        return;
    if (activity == ACTIVITY_LOADING) {
        step(world, ON_ACTIVITY, world->activity = ACTIVITY_INCOMING);
    } else if (is_move && may_leave && world->boot.is_frozen) {
        cut(world, END_LEFT);
        end_activity(world);
    } else {
        let_stay(&world->boot);
        if (!world->is_incoming)
            end_activity(world);
    }
}

static void change_disks(struct world *world)
{
    static const enum vm_loss policies[] = {VM_LOSS_PAUSE, VM_LOSS_PAUSE, VM_LOSS_PAUSE,
                                            VM_LOSS_RUN};
    enum vm_loss policy = pick(world, 30) == 0 ? VM_LOSS_STOP : policies[pick(world, 4)];
    bool is_gone = pick(world, 2) == 0;
    if (world->boot.state != ALIVE || world->is_incoming)
        return;
    step(world, is_gone ? ON_DISK_GONE : ON_DISKS_BACK, policy);
    world->boot.has_lost_disk = is_gone && (world->boot.has_lost_disk || policy == VM_LOSS_PAUSE);
    world->is_off |= is_gone && policy == VM_LOSS_STOP;
    world->may_have_failed |= is_gone && policy == VM_LOSS_STOP;
}

static void judge(struct world *world, enum keeper_end end)
{
    const struct keeper_verdict verdict = keeper_core_judge(&world->core, world->now_ms);
    require(world, verdict.end != RUN_OPEN, "a run that is over has an outcome");
    require(world, (end == END_LEFT) == world->has_left,
            "a guest that has left is not recorded here");
    if (world->has_quit && !world->may_have_failed)
        require(world, verdict.end == RUN_STOPPED && verdict.by != RUN_BY_UNKNOWN,
                "a power-off is no crash, and names its actor");
}

static void collect(struct world *world, unsigned *ends)
{
    if (world->activity != ACTIVITY_NONE)
        end_activity(world);
    enum keeper_end end = step(world, ON_COLLECTED, 0).ended;
    bool boots = !keeper_end_is_final(end);
    ends[end]++;
    require(world, !boots || !world->is_off, "no boot follows a power-off");
    require(world, !boots || !world->is_incoming,
            "a guest that has not arrived does not boot here");
    require(world, boots || world->is_off || !world->boot.was_reset, "a boot follows a reset");
    if (!boots)
        judge(world, end);
    world->boot = (struct boot){.state = ABSENT};
}

// It decides on a boot some time before it has the process, and anything can happen in between.
static bool run_main(struct world *world, unsigned *ends)
{
    struct boot *boot = &world->boot;
    if (boot->state == ABSENT && world->core.end == END_NONE) {
        boot->state = BEING_SPAWNED;
    } else if (boot->state == BEING_SPAWNED) {
        boot->state = ALIVE;
        boot->is_frozen = world->is_incoming;
        boot->is_stopped = boot->is_paused = world->is_incoming && pick(world, 3) == 0;
        step(world, ON_SPAWNED, !world->is_incoming && pick(world, 3) == 0);
    } else if (boot->state == DEAD && is_empty(&boot->reports)) {
        step(world, ON_EXITED, boot->status);
        boot->state = REAPED;
    } else if (boot->state == REAPED || boot->state == ABSENT) {
        collect(world, ends);
    } else {
        return false;
    }
    return true;
}

static void stall(struct world *world)
{
    world->now_ms += 1000 * (1 + pick(world, 6));
    if (world->boot.state >= DEAD && is_empty(&world->boot.reports)) {
        step(world, ON_EXITED, world->boot.status);
        world->boot.state = REAPED;
    }
    step(world, ON_STALL, 0);
}

// --- a run ---------------------------------------------------------------------------------------

static void act(struct world *world, unsigned *ends)
{
    uint64_t choice = pick(world, 100);
    world->now_ms += pick(world, 50);
    if (choice < 20)
        run_process(world);
    else if (choice < 40)
        hear_report(world);
    else if (choice < 50)
        run_main(world, ends);
    else if (choice < 68)
        pause_or_resume(world);
    else if (choice < 76)
        begin_activity(world);
    else if (choice < 84)
        advance_activity(world, pick(world, 10) == 0);
    else if (choice < 89)
        change_disks(world);
    else if (choice < 93)
        stall(world);
    else if (choice < 96)
        surprise(world);
    else
        end_guest(world);
}

static void check(struct world *world)
{
    struct boot *boot = &world->boot;
    bool runs = boot->state == ALIVE && !boot->is_killed;
    require(world, !runs || !world->is_off,
            "a VM that is powered off has no process that lives on");
    require(world, !runs || !boot->was_reset, "a reset kills the process");
    if (runs && !boot->is_paused && boot->hold == HOLD_ANSWERED)
        boot->hold = HOLD_RAN;
}

static void drain(struct world *world, unsigned *ends)
{
    while (world->core.phase != PHASE_OVER && world->violation == NULL &&
           (run_process(world) || hear_report(world) || run_main(world, ends)))
        check(world);
}

// When nothing more happens, the guest is as the commands that have succeeded have left it.
static void settle(struct world *world, unsigned *ends)
{
    const struct boot *boot = &world->boot;
    for (int i = 0; i < 3; i++) { // an incoming guest is loaded, stays, and has arrived
        drain(world, ends);
        advance_activity(world, false);
    }
    drain(world, ends);
    if (world->core.phase == PHASE_OVER || world->is_hostile)
        return;
    require(world, !boot->has_lost_disk || boot->is_paused, "a guest waits for its lost disk");
    step(world, ON_DISKS_BACK, 0);
    drain(world, ends);
    require(world, boot->command_waiters == 0, "every command is answered");
    require(world, boot->is_paused == boot->is_stopped, "only a command's pause lasts");
    require(world,
            strcmp(keeper_core_to_text(&world->core), boot->is_paused ? "paused" : "running") == 0,
            "the status is the guest's");
}

// The invariant that was violated, or NULL. `ends` counts each enum keeper_end.
static const char *play(uint64_t seed, enum mutation mutation, unsigned *ends)
{
    static const enum keeper_activity starts[] = {ACTIVITY_NONE, ACTIVITY_NONE, ACTIVITY_LOADING,
                                                  ACTIVITY_STANDBY};
    static struct world world;
    world = (struct world){.mutation = mutation,
                           .now_ms = 1,
                           .is_traced = mutation == MUTATION_NONE && getenv("KEEPER_SEED") != NULL};
    random_init(&world.random, seed);
    world.is_hostile = pick(&world, 4) == 0;
    world.activity = world.core.activity = starts[pick(&world, 4)];
    world.is_incoming = world.activity != ACTIVITY_NONE;
    for (uint64_t left = pick(&world, STEPS);
         left > 0 && world.core.phase != PHASE_OVER && world.violation == NULL; left--) {
        act(&world, ends);
        check(&world);
    }
    settle(&world, ends);
    return world.violation;
}

static void invariants_hold(void **state)
{
    const char *only = getenv("KEEPER_SEED");
    uint64_t first = only != NULL ? strtoull(only, NULL, 10) : 1;
    unsigned ends[END_LEFT + 1] = {0};
    (void)state;
    for (uint64_t seed = first; seed < first + (only != NULL ? 1 : SEEDS); seed++) {
        const char *violation = play(seed, MUTATION_NONE, ends);
        if (violation != NULL)
            fail_msg("KEEPER_SEED=%" PRIu64 " violates: %s", seed, violation);
    }
    for (unsigned end = END_NONE + 1; end <= END_LEFT && only == NULL; end++) {
        if (ends[end] == 0)
            fail_msg("no run has the end %u", end);
    }
}

static void mutations_are_caught(void **state)
{
    static const char *const caught_by[] = {
        [ANY_REPORT_ANSWERS] = "a release fails if the guest has run in its hold",
        [BOOT_FORGETS_POWER_OFF] = "a VM that is powered off has no process that lives on",
        [RESET_UNDOES_POWER_OFF] = "a VM that is powered off refuses a reset",
        [REFUSED_ORDER_STAYS] = "only a command's pause lasts",
        [INCOMING_GUEST_BOOTS] = "a guest that has not arrived does not boot here",
        [RESUME_KEEPS_HOLD] = "a release fails if the guest has run in its hold",
    };
    unsigned ends[END_LEFT + 1] = {0};
    (void)state;
    for (unsigned mutation = 1; mutation < sizeof(caught_by) / sizeof(*caught_by); mutation++) {
        uint64_t seed = 1;
        while (strcmp(play(seed, mutation, ends) ?: "", caught_by[mutation]) != 0) {
            if (++seed > SEEDS)
                fail_msg("mutation %u is not caught", mutation);
        }
    }
}

// --- what the simulator does not judge: times and actors -----------------------------------------

static int at(struct keeper_core *core, uint64_t now_s, enum keeper_event_kind kind,
              uint64_t number)
{
    return keeper_core_step(core, &(struct keeper_event){kind, number, "fencing", now_s * 1000})
        .answer;
}

static struct keeper_core running(void)
{
    struct keeper_core core = {.phase = PHASE_PREPARING};
    at(&core, 1, ON_SPAWNED, 0);
    at(&core, 1, ON_RUNNING, 0);
    return core;
}

static enum run_actor actor_of_shutdown(uint64_t pressed_s, uint64_t exited_s)
{
    struct keeper_core core = running();
    at(&core, 100, ON_STOP_CAUSE, RUN_BY_HA);
    at(&core, pressed_s, ON_POWERDOWN, 0);
    at(&core, exited_s, ON_EXITED, 0);
    return keeper_core_judge(&core, exited_s * 1000).by;
}

static void a_cause_and_a_request_expire(void **state)
{
    (void)state;
    assert_int_equal(actor_of_shutdown(129, 130), RUN_BY_HA);
    assert_int_equal(actor_of_shutdown(130, 729), RUN_BY_USER);
    assert_int_equal(actor_of_shutdown(130, 730), RUN_BY_GUEST);
}

static void a_reboot_yields_to_a_shutdown_and_expires(void **state)
{
    struct keeper_core core = running();
    (void)state;
    assert_int_equal(at(&core, 10, ON_REBOOT, 5000), 0);
    struct keeper_core early = core, late = core;
    at(&early, 14, ON_EXITED, 0);
    assert_int_equal(early.end, END_GUEST_RESET);
    at(&late, 15, ON_EXITED, 0);
    assert_int_equal(late.end, END_GUEST_SHUTDOWN);
    assert_int_equal(at(&core, 11, ON_POWERDOWN, 0), 0);
    assert_int_equal(at(&core, 12, ON_REBOOT, 5000), -CODE_BUSY);
    at(&core, 13, ON_EXITED, 0);
    assert_int_equal(core.end, END_GUEST_SHUTDOWN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invariants_hold),
        cmocka_unit_test(mutations_are_caught),
        cmocka_unit_test(a_cause_and_a_request_expire),
        cmocka_unit_test(a_reboot_yields_to_a_shutdown_and_expires),
    };
    return cmocka_run_group_tests_name("the supervisor's state machine", tests, NULL, NULL);
}
