// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_move.h"

#include <errno.h>
#include <event2/event.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/sysinfo.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/moving/hand_over.h"
#include "hypervisor/link/moving/step.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/metrics/host_counters.h"

enum { TICK_MS = 250, DOWNTIME_MS_MAX = 3600000, BYTES_PER_S_MIN = 1 << 20 };

static void announce(const struct keeper *keeper, const char *status)
{
    const struct departure *departure = keeper->move.departure;
    const struct {
        const char *name;
        uint64_t number;
    } figures[] = {
        {"copied_bytes", departure->copied_bytes},
        {"left_bytes", departure->left_bytes},
        {"bytes_per_s", departure->bytes_per_s},
        {"dirty_bytes_per_s", departure->dirty_bytes_per_s},
        {"rounds", departure->round_count},
        {"streams", 1 + departure->further_streams},
        {"throttle_percent", departure->throttle_percent},
        {"downtime_us", departure->downtime_us},
        {"hand_over_us", departure->hand_over_us},
    };
    struct json_object *data = json_object_new_object();
    json_add_text(data, "status", status);
    for (size_t i = 0; i < sizeof(figures) / sizeof(figures[0]); i++)
        json_add_number(data, figures[i].name, figures[i].number);
    json_add_text(data, "detour", departure->has_detour ? departure->detour : NULL);
    control_socket_announce(keeper->control, "MIGRATION", data);
}

// --- how it ends ---------------------------------------------------------------------------------

static void stop_mover(struct keeper_move *move, int code, const char *why)
{
    if (move->mover == 0 || kill(move->mover, SIGKILL) != 0)
        return;
    move->cancelled = why;
    move->cancel_code = code;
}

static void count_migration(const struct keeper_move *move)
{
    enum migration_outcome outcome = move->departure->is_done  ? MIGRATION_COMPLETED
                                     : move->cancelled != NULL ? MIGRATION_CANCELLED
                                                               : MIGRATION_FAILED;
    if (move->departure->wish.kind == DEPARTURE_MIGRATES)
        host_counters_add_migration(outcome,
                                    (clock_now_ns(CLOCK_MONOTONIC) - move->began_ns) / 1000,
                                    move->departure->downtime_us);
}

// `whereabouts`: of the machine, if it did not go as it should.
static void end_departure(struct keeper *keeper, const char *whereabouts)
{
    struct keeper_move *move = &keeper->move;
    struct departure *departure = move->departure;
    bool is_done = departure->is_done;
    TEXT(why, sizeof(departure->why) + 200);
    const char *trouble =
        *departure->why != '\0' ? departure->why : "the operation was interrupted";
    int code = move->cancelled != NULL ? move->cancel_code : departure->code;
    text_fail(&why, code != CODE_NONE ? code : CODE_MOVE, "%s; %s",
              move->cancelled != NULL ? move->cancelled : trouble, whereabouts);
    if (!is_done)
        vm_log_failure(&why);
    announce(keeper, is_done ? "completed" : move->cancelled != NULL ? "cancelled" : "failed");
    count_migration(move);
    keeper_stop_timer(&move->timer);
    const struct departure_wish wish = departure->wish;
    munmap(departure, sizeof(*departure));
    move->departure = NULL;
    keeper_tell(keeper, ON_ACTIVITY, ACTIVITY_NONE);
    if (!is_done) {
        control_socket_fail(keeper->control, KEEPER_MOVE_ANSWER, why.code, why.bytes);
        return;
    }
    // The command records the migration, unless it was killed or its host has died.
    if (!control_socket_settle(keeper->control, KEEPER_MOVE_ANSWER) &&
        wish.kind == DEPARTURE_MIGRATES)
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_INFO, "vm.migrate",
                 "has migrated to %s; the command that began this had ended before", wish.name);
}

// `trouble`: NULL, or what is said if nothing else was.
static void end_arrival(struct keeper *keeper, int code, const char *trouble)
{
    struct keeper_move *move = &keeper->move;
    if (trouble != NULL) {
        section_stream_refuse(&move->arrival->from, code, "%s", trouble);
        vm_log_failure(&move->arrival->why);
    }
    keeper_stop_timer(&move->timer);
    hand_over_deinit(&move->hand_over);
    arrival_end(move->arrival);
    keeper->life.engine->end_receiving(&keeper->life);
    move->arrival = NULL;
    keeper_tell(keeper, ON_ACTIVITY, ACTIVITY_NONE);
}

static void run_here(struct keeper *keeper)
{
    keeper_stop_timer(&keeper->move.timer);
    keeper_order(keeper, ORDER_STAY, 0);
    if (keeper->move.departure == NULL)
        return;
    vm_lock_again(keeper->vm, &keeper->runner);
    vm_remove_file(keeper->vm, VM_SPOOL);
    end_departure(keeper, "the VM continues on its current host");
}

static void end_here(struct keeper *keeper)
{
    keeper_cut(keeper, END_LEFT);
    if (keeper->move.departure != NULL)
        end_departure(
            keeper,
            "the other node has nevertheless taken the VM over; check its state with `lunvm show`");
    else
        end_arrival(keeper, CODE_STATE_OUTDATED,
                    "the VM's disks have been used since this state was captured, so it cannot be "
                    "resumed; if the VM is off or saved, boot it with `lunvm start --force`");
}

// --- whose it is ---------------------------------------------------------------------------------

// No state stays behind a machine that goes on: one without disks could be restored from it.
static void take_disks(struct keeper *keeper, struct hand_over *hand_over)
{
    const struct keeper_move *move = &keeper->move;
    bool has_state = move->arrival != NULL ? !move->arrival->is_live
                                           : move->departure->wish.kind == DEPARTURE_SAVES;
    enum hand_over_outcome outcome = hand_over_take(hand_over);
    bool is_of_snapshot = move->arrival != NULL && move->arrival->is_of_snapshot;
    if (outcome != HAND_OVER_OURS && is_of_snapshot) // it can be tried again, and nothing is lost
        keeper_cut(keeper, END_POWER_OFF);
    else if (outcome == HAND_OVER_LOST)
        end_here(keeper);
    else if (outcome == HAND_OVER_OURS && (!has_state || vm_remove_file(keeper->vm, VM_STATE)))
        run_here(keeper);
}

static void ask_for_disks(struct keeper *keeper)
{
    const struct keeper_move *move = &keeper->move;
    const struct manifest *manifest =
        move->arrival != NULL ? &move->arrival->manifest : &move->departure->manifest;
    struct hand_over hand_over;
    hand_over_init(&hand_over, &keeper->exports, manifest->generations, move->ticket);
    take_disks(keeper, &hand_over);
    hand_over_deinit(&hand_over);
}

static void on_tick(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none, (void)what;
    if (keeper->move.departure != NULL)
        announce(keeper, "active");
    if (keeper->move.mover == 0 && !keeper_is_ending(keeper) &&
        !keeper_move_is_receiving(&keeper->move))
        ask_for_disks(keeper);
}

static void begin(struct keeper *keeper)
{
    struct keeper_move *move = &keeper->move;
    move->cancelled = NULL;
    move->began_ns = clock_now_ns(CLOCK_MONOTONIC);
    keeper_start_timer(keeper, &move->timer, TICK_MS, on_tick);
}

static void choose_ticket(struct keeper_move *move)
{
    CHECK(getrandom(&move->ticket, sizeof(move->ticket), 0) == sizeof(move->ticket));
    move->ticket = move->ticket >> 1 | 1;
}

// Without a disk nothing decides between both sides: then "go" does.
void keeper_move_hear_child(struct keeper *keeper)
{
    struct keeper_move *move = &keeper->move;
    if (move->mover == 0 || waitpid(move->mover, NULL, WNOHANG) != move->mover)
        return;
    move->mover = 0;
    if (keeper_is_ending(keeper) || keeper->life.process < 0)
        return;
    if (!move->departure->may_be_offered)
        run_here(keeper);
    else if (move->departure->is_done ||
             (move->departure->may_have_gone && keeper->exports.count == 0))
        end_here(keeper);
    else
        ask_for_disks(keeper);
}

// It would arrive paused, and nobody there would know what for. A state may be what fills the
// volume.
void keeper_move_hear_trouble(struct keeper *keeper)
{
    stop_mover(&keeper->move, CODE_VM_PAUSED, "a disk is out of space or unavailable");
}

void keeper_move_end(struct keeper *keeper)
{
    struct keeper_move *move = &keeper->move;
    if (move->mover != 0 && kill(move->mover, SIGKILL) == 0)
        waitpid(move->mover, NULL, 0);
    move->mover = 0;
    if (move->departure != NULL && move->departure->may_be_offered) // the guest may run elsewhere
        keeper->ejecting = keeper->released = 0;
    if (move->departure != NULL)
        end_departure(keeper, "the VM was stopped or reset");
    if (move->arrival != NULL)
        end_arrival(keeper, CODE_START, "the VM stopped while its state was being loaded");
}

// --- arriving ------------------------------------------------------------------------------------

// Not NULL if the guest is there.
static void *receive(void *context)
{
    struct keeper *keeper = context;
    bool is_there = keeper->life.engine->receive(&keeper->life, keeper->move.arrival, keeper->vm);
    eventfd_write(event_get_fd(keeper->move.received), 1);
    return is_there ? keeper : NULL;
}

// The source can still go on as long as the disks are not taken.
static void on_received(int done, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_move *move = &keeper->move;
    struct arrival *arrival = move->arrival;
    void *result;
    (void)what;
    pthread_join(move->receiver, &result);
    event_free(move->received);
    move->received = NULL;
    close(done);
    if (result != NULL && arrival_is_rollback(arrival)) {
        keeper_order(keeper, ORDER_GENERATION, 0);
        keeper_devices_tell_lost(keeper, arrival->manifest.lost_slots);
    }
    if (move->cancelled != NULL) {
        text_init(&arrival->why, arrival->why_bytes, sizeof(arrival->why_bytes));
        text_fail(&arrival->why, move->cancel_code, "%s", move->cancelled);
    }
    if (result != NULL && !keeper_is_ending(keeper) && keeper_life_is_alive(keeper))
        take_disks(keeper, &move->hand_over);
    else
        keeper_cut(keeper, END_POWER_OFF);
    if (move->arrival != NULL)
        keeper_tell(keeper, ON_ACTIVITY, ACTIVITY_INCOMING);
    keeper_hear_received(keeper);
}

void keeper_move_expect(struct keeper *keeper)
{
    const struct arrival *arrival = keeper->move.arrival;
    keeper->memory[VIRTIO_BALLOON_LENT] = arrival->manifest.lent_bytes;
    keeper->memory[VIRTIO_MEM_PLUGGED] = arrival->manifest.plugged_bytes;
    choose_ticket(&keeper->move);
    hand_over_init(&keeper->move.hand_over, &keeper->exports, arrival->manifest.generations,
                   keeper->move.ticket);
}

void keeper_move_receive(struct keeper *keeper)
{
    struct keeper_move *move = &keeper->move;
    begin(keeper);
    keeper_move_expect(keeper);
    move->received = keeper_watch(keeper, keeper->base, eventfd(0, EFD_CLOEXEC), on_received);
    CHECK(pthread_create(&move->receiver, NULL, receive, keeper) == 0);
}

void keeper_move_refuse(struct keeper *keeper, const struct text *why)
{
    struct arrival *arrival = keeper->move.arrival;
    if (arrival == NULL)
        return;
    text_fail(&arrival->why, why->code, "%s", why->bytes);
    arrival_end(arrival);
}

void keeper_move_hear_state(struct keeper *keeper)
{
    struct arrival *arrival = keeper->move.arrival;
    if (arrival == NULL || keeper->move.timer != NULL)
        return;
    move_step_reach(MOVE_runs);
    arrival_say(arrival, "runs");
    vm_lock_again(keeper->vm, &keeper->runner);
    arrival_say(arrival, "settled");
    keeper->has_stale_settings = arrival->is_standby;
    keeper_settings_catch_up(keeper);
    keeper_devices_resume_ejecting(keeper, arrival->manifest.ejecting_slots);
    end_arrival(keeper, CODE_NONE, NULL);
}

// --- leaving -------------------------------------------------------------------------------------

static void describe(const struct keeper *keeper, struct manifest *manifest)
{
    text_copy(manifest->directory, sizeof(manifest->directory), keeper->vm->directory);
    text_copy(manifest->group, sizeof(manifest->group), keeper->runner.group);
    keeper_devices_get_slots(keeper, &manifest->slots);
    manifest->ejecting_slots = keeper->ejecting;
    keeper_freeze_describe(keeper, manifest);
    manifest->lent_bytes = keeper->memory[VIRTIO_BALLOON_LENT];
    manifest->plugged_bytes = keeper->memory[VIRTIO_MEM_PLUGGED];
}

static bool can_do(struct keeper *keeper, const struct departure_wish *wish, const char **answer)
{
    const struct engine *engine = keeper->life.engine;
    const struct machine_options *machine = &keeper->vm->machine;
    bool needs_lun = wish->is_through_lun || wish->if_busy == DEPARTURE_THROUGH_LUN;
    struct text why = keeper_answer(keeper, answer);
    return engine_can_with_vm(engine, keeper->vm, ENGINE_MOVES, &why) &&
           (wish->stream_count <= 1 ||
            engine_can(engine, machine, ENGINE_PARALLEL_STREAMS, &why)) &&
           (!wish->compresses || engine_can(engine, machine, ENGINE_COMPRESSION, &why)) &&
           (!needs_lun || engine_can(engine, machine, ENGINE_MEMORY_THROUGH_LUN, &why));
}

int keeper_move_check(struct keeper *keeper, const char **why)
{
    bool is_held = keeper_get_core(keeper).pause == PAUSE_FOR_DISK;
    *why = is_held ? "the VM is paused because a disk is unavailable or out of space"
                   : keeper_devices_find_hindrance(keeper);
    if (*why != NULL)
        return is_held ? -CODE_VM_PAUSED : -CODE_BUSY;
    *why = keeper_nvram_find_hindrance(keeper);
    return *why != NULL ? -CODE_NVRAM : keeper_description_check(keeper, why);
}

int keeper_move_fork(struct keeper *keeper, const struct departure_wish *wish,
                     struct departure **departure, pid_t *mover, const char **why)
{
    struct departure *shared =
        mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    *why = "this host is out of memory or processes";
    if (shared == MAP_FAILED)
        return -CODE_HOST_RESOURCES;
    shared->wish = *wish;
    shared->wish.memory_bytes =
        keeper->vm->machine.memory_bytes + keeper->memory[VIRTIO_MEM_PLUGGED];
    describe(keeper, &shared->manifest);
    pid_t child = keeper->life.engine->depart(&keeper->life, shared, &keeper->exports);
    if (child < 0) {
        keeper_order(keeper, ORDER_STAY, 0);
        munmap(shared, sizeof(*shared));
        return -CODE_HOST_RESOURCES;
    }
    *departure = shared;
    *mover = child;
    return 0;
}

static int depart(struct keeper *keeper, const struct departure_wish *wish, const char **why)
{
    struct keeper_move *move = &keeper->move;
    int result = can_do(keeper, wish, why) ? keeper_move_check(keeper, why) : -CODE_UNSUPPORTED;
    if (result == 0)
        result = keeper_ask(keeper, ON_ACTIVITY, ACTIVITY_OUTGOING, why);
    if (result == 0)
        result = keeper_move_fork(keeper, wish, &move->departure, &move->mover, why);
    if (result != 0) {
        keeper_tell(keeper, ON_ACTIVITY, ACTIVITY_NONE);
        return result;
    }
    choose_ticket(move);
    begin(keeper);
    return KEEPER_MOVE_ANSWER;
}

static struct departure_wish wish_of(enum departure_kind kind, struct json_object *arguments)
{
    uint64_t downtime_ms = json_number(arguments, "downtime_ms");
    uint64_t bytes_per_s = json_number(arguments, "bytes_per_s");
    return (struct departure_wish){
        .kind = kind,
        .downtime_ms = downtime_ms < DOWNTIME_MS_MAX ? downtime_ms : DOWNTIME_MS_MAX,
        .bytes_per_s =
            bytes_per_s > 0 && bytes_per_s < BYTES_PER_S_MIN ? BYTES_PER_S_MIN : bytes_per_s,
        .if_busy = DEPARTURE_FORCE,
        .compresses = json_flag(arguments, "compress"),
    };
}

// One connection carries about 4 Gbit/s, so a small guest gains less than a second from more. The
// guest keeps half of the host's CPUs.
static unsigned choose_stream_count(const struct machine_options *machine)
{
    enum { GIB_FOR_EACH = 2, GIB_SHIFT = 30, DEFAULT_MAX = 4 };
    uint64_t count = (machine->memory_bytes >> GIB_SHIFT) / GIB_FOR_EACH;
    return (unsigned)MIN(MIN(count, (uint64_t)get_nprocs() / 2), DEFAULT_MAX);
}

int keeper_migrate(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct departure_wish wish = wish_of(DEPARTURE_MIGRATES, arguments);
    const char *node = json_text_or(arguments, "name", NULL);
    const char *if_busy = json_text_or(arguments, "if_busy", NULL);
    *why = "expected the argument name (a node); if_busy must be cancel, force or lun";
    if (node == NULL || !departure_parse_busy(if_busy != NULL ? if_busy : "cancel", &wish.if_busy))
        return -EINVAL;
    text_copy(wish.name, sizeof(wish.name), node);
    uint64_t streams = json_number(arguments, "streams");
    wish.stream_count = (unsigned)MIN(streams, STREAMS_MAX);
    wish.network_stream_count = choose_stream_count(&keeper->vm->machine);
    wish.is_through_lun = json_flag(arguments, "through_lun");
    return depart(keeper, &wish, why);
}

int keeper_save(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const struct departure_wish wish = wish_of(DEPARTURE_SAVES, arguments);
    keeper_tell(keeper, ON_STOP_REQUEST, 0);
    return depart(keeper, &wish, why);
}

int keeper_snapshot(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct departure_wish wish = wish_of(DEPARTURE_SNAPSHOTS, arguments);
    const char *name = json_text_or(arguments, "name", NULL);
    text_copy(wish.name, sizeof(wish.name), name != NULL ? name : "");
    return depart(keeper, &wish, why);
}

int keeper_measure(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const struct departure_wish wish = wish_of(DEPARTURE_MEASURES, arguments);
    return depart(keeper, &wish, why);
}

int keeper_cancel(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    *why = "no migration, save, restore or snapshot of the VM is in progress";
    // Its state is removed only after it is loaded.
    if (keeper_move_is_receiving(&keeper->move) && !keeper->move.arrival->is_live) {
        keeper->move.cancelled = "cancelled; the saved state is kept";
        keeper->move.cancel_code = CODE_CANCELLED;
        keeper_cut(keeper, END_POWER_OFF);
        return 0;
    }
    if (keeper->move.departure == NULL)
        return -CODE_NO_MOVE;
    stop_mover(&keeper->move, CODE_CANCELLED, "cancelled");
    return 0;
}
