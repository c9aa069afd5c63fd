// SPDX-License-Identifier: Apache-2.0
// Which proofs count against a victim (rule 10): a lease only where the device's timeouts are known
// or an administrator said so, else what the victim or somebody who can see it says.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/block/reservation.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/cluster/fencing/heartbeat.h"

enum { VICTIM_SLOT = 3, VICTIM_NODE = 2, VICTIM_INCARNATION = 77, OWN_KEY = 4711 };
#define COMMAND_NS ((uint64_t)30000000000)
#define LEASE_NS   ((uint64_t)5000000000)
#define SECOND_NS  ((uint64_t)1000000000)

static struct world {
    struct environment environment;
    struct log log;
    struct fence *fence;
    struct heartbeat_slot_info info; // as the victim's slot shows it
    bool is_noted;                   // the order for its mailbox stands
    unsigned fenced_count;
    enum fence_method method;
    int guard; // what this node asks for arrives here
    int socket;
    unsigned shut_out_count;
    struct environment_timer *timer; // the one that is armed
    uint64_t now_ns, timer_ns;
    uint64_t lease_until_ns; // this node's
} world;

// --- what fence*.c calls -----------------------------------------------------------------

void heartbeat_fence(struct heartbeat *heartbeat, uint32_t slot, uint64_t incarnation,
                     uint64_t yield_until_ns, const char *reason)
{
    (void)heartbeat, (void)yield_until_ns, (void)reason;
    assert_int_equal(slot, VICTIM_SLOT);
    assert_int_equal(incarnation, VICTIM_INCARNATION);
    world.is_noted = true;
}

void heartbeat_fence_cancel(struct heartbeat *heartbeat, uint32_t slot)
{
    (void)heartbeat, (void)slot;
    world.is_noted = false;
}

void heartbeat_slot_get(struct heartbeat *heartbeat, uint32_t slot,
                        struct heartbeat_slot_info *info)
{
    (void)heartbeat;
    assert_int_equal(slot, VICTIM_SLOT);
    *info = world.info;
}

void heartbeat_status_get(struct heartbeat *heartbeat, struct heartbeat_status *status)
{
    (void)heartbeat;
    *status = (struct heartbeat_status){.lease_until_ns = world.lease_until_ns};
}

static uint64_t boot_ns(struct environment *environment)
{
    (void)environment;
    return world.now_ns;
}

static void timer_arm(struct environment *environment, struct environment_timer *timer,
                      uint64_t at_ns)
{
    (void)environment;
    world.timer = timer;
    world.timer_ns = at_ns;
}

static void timer_disarm(struct environment *environment, struct environment_timer *timer)
{
    (void)environment;
    if (world.timer == timer)
        world.timer = NULL;
}

static void timer_fire(uint64_t expected_ns)
{
    struct environment_timer *timer = world.timer;
    assert_non_null(timer);
    assert_int_equal(world.timer_ns, expected_ns);
    world.now_ns = world.timer_ns;
    world.timer = NULL;
    timer->fire(timer);
}

// --- the world -------------------------------------------------------------------------------

static void fenced(void *context, uint32_t slot, uint64_t incarnation, enum fence_method method)
{
    assert_ptr_equal(context, &world);
    assert_int_equal(slot, VICTIM_SLOT);
    assert_int_equal(incarnation, VICTIM_INCARNATION);
    world.fenced_count++;
    world.method = method;
}

static void shut_out(void *context)
{
    assert_ptr_equal(context, &world);
    world.shut_out_count++;
}

static void start_with(bool allows_lease, uint64_t reservation_key)
{
    static const struct environment_operations operations = {
        .boot_ns = boot_ns, .timer_arm = timer_arm, .timer_disarm = timer_disarm};
    int sockets[2];
    struct fence_config config = {.environment = &world.environment,
                                  .log = &world.log,
                                  .command_ns = COMMAND_NS,
                                  .lease_ns = LEASE_NS,
                                  .context = &world,
                                  .fenced = fenced,
                                  .shut_out = shut_out};
    struct fence_victim victim = {.slot = VICTIM_SLOT,
                                  .node_id = VICTIM_NODE,
                                  .incarnation = VICTIM_INCARNATION,
                                  .name = "n2"};
    memset(&world, 0, sizeof(world));
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets), 0);
    config.guard_socket = world.socket = sockets[0];
    world.guard = sockets[1];
    world.environment.operations = &operations;
    log_init_null(&world.log);
    world.info = (struct heartbeat_slot_info){
        .fences = true,
        .fence_verdict = LEASE_FENCE_WAITING,
        .sighting = {.incarnation = VICTIM_INCARNATION,
                     .state = HEARTBEAT_RUNNING,
                     .is_valid = true},
    };
    world.info.lease.is_unbounded = !allows_lease;
    world.fence = fence_new(&config);
    if (reservation_key != 0)
        fence_use_reservations(world.fence, reservation_key);
    fence_start(world.fence, &victim);
    assert_true(world.is_noted);
    fence_heartbeat_changed(world.fence);
    assert_int_equal(world.fenced_count, 0);
}

static void start(bool allows_lease)
{
    start_with(allows_lease, 0);
}

static void end(void)
{
    fence_free(world.fence);
    close(world.guard);
    close(world.socket);
}

static void expect_fenced(enum fence_method method)
{
    assert_int_equal(world.fenced_count, 1);
    assert_int_equal(world.method, method);
    assert_false(world.is_noted);
    end();
}

// --- the tests -------------------------------------------------------------------------------

static void test_lease(void **state)
{
    (void)state;
    start(true);
    world.info.fence_verdict = LEASE_FENCE_DONE;
    fence_heartbeat_changed(world.fence);
    expect_fenced(FENCE_METHOD_LEASE);
}

static void test_unbounded_device_needs_another_proof(void **state)
{
    TEXT(text, 200);
    (void)state;
    start(false);
    world.info.fence_verdict = LEASE_FENCE_DONE;
    fence_heartbeat_changed(world.fence);
    assert_int_equal(world.fenced_count, 0);
    fence_progress_to_text(world.fence, VICTIM_SLOT, VICTIM_INCARNATION, &text);
    assert_non_null(strstr(text.bytes, "waiting for the fence command or an administrator"));
    assert_false(fence_confirm(world.fence, VICTIM_NODE + 1));
    assert_true(fence_confirm(world.fence, VICTIM_NODE));
    expect_fenced(FENCE_METHOD_CONFIRMED);
}

// The note alone is not lost on such a device: whoever reads it drains and says so.
static void test_victim_says_that_it_has_stopped(void **state)
{
    (void)state;
    start(false);
    world.info.sighting.state = HEARTBEAT_STOPPED;
    world.info.fence_verdict = LEASE_FENCE_DONE;
    fence_heartbeat_changed(world.fence);
    expect_fenced(FENCE_METHOD_LEASE);
}

static void test_another_life_proves_nothing(void **state)
{
    (void)state;
    start(true);
    world.info.sighting.incarnation++;
    world.info.fence_verdict = LEASE_FENCE_ABORTED;
    fence_heartbeat_changed(world.fence);
    assert_int_equal(world.fenced_count, 0);
    fence_cancel(world.fence, VICTIM_SLOT, VICTIM_INCARNATION);
    assert_false(world.is_noted);
    end();
}

// --- by reservation ----------------------------------------------------------------------------

// Takes the request to the LUN, and answers it.
static void answer_to(enum reservation_action action, int result)
{
    struct guard_message message;
    assert_int_equal(guard_message_receive(world.guard, &message), 1);
    assert_int_equal(message.type, GUARD_RESERVATION);
    assert_int_equal(message.status, action);
    assert_int_equal(message.key, OWN_KEY);
    assert_int_equal(message.victim_key, reservation_key(VICTIM_NODE, VICTIM_INCARNATION));
    message.status = (uint32_t)-result;
    fence_guard_answered(world.fence, &message);
}

static void answer(int result)
{
    answer_to(RESERVATION_SHUT_OUT, result);
}

static void acknowledge_beat(uint64_t submitted_ns)
{
    world.lease_until_ns = submitted_ns + LEASE_NS;
    fence_heartbeat_changed(world.fence);
}

// Only a heartbeat that was submitted after the drain completes the fence.
static void expect_fenced_by_next_beat(void)
{
    acknowledge_beat(world.now_ns - 1);
    assert_int_equal(world.fenced_count, 0);
    acknowledge_beat(world.now_ns);
    expect_fenced(FENCE_METHOD_RESERVATION);
}

static void test_reservation_needs_no_lease(void **state)
{
    (void)state;
    start_with(true, OWN_KEY);
    timer_fire(0);
    assert_int_equal(world.fenced_count, 0);
    answer(0);
    expect_fenced_by_next_beat();
}

// Its machine may stand still, with its clocks.
static void test_lease_does_not_count_beside_reservations(void **state)
{
    (void)state;
    start_with(true, OWN_KEY);
    world.info.fence_verdict = LEASE_FENCE_DONE;
    fence_heartbeat_changed(world.fence);
    assert_int_equal(world.fenced_count, 0);
    world.info.sighting.state = HEARTBEAT_STOPPED; // but its own word does
    fence_heartbeat_changed(world.fence);
    expect_fenced(FENCE_METHOD_LEASE);
}

static void test_key_that_was_gone_leaves_time_to_land(void **state)
{
    TEXT(text, 200);
    (void)state;
    start_with(true, OWN_KEY);
    timer_fire(0);
    answer(-ENOENT);
    timer_fire(0);
    answer_to(RESERVATION_DRAIN, -EOPNOTSUPP);
    acknowledge_beat(SECOND_NS);
    assert_int_equal(world.fenced_count, 0);
    fence_progress_to_text(world.fence, VICTIM_SLOT, VICTIM_INCARNATION, &text);
    assert_string_equal(text.bytes, " by reservation, waiting for its last writes to complete");
    timer_fire(COMMAND_NS);
    expect_fenced_by_next_beat();
}

static void test_key_that_was_gone_is_drained(void **state)
{
    (void)state;
    start_with(true, OWN_KEY);
    timer_fire(0);
    answer(-ENOENT);
    timer_fire(0);
    answer_to(RESERVATION_DRAIN, -EAGAIN); // the key is back
    timer_fire(SECOND_NS);
    answer(-ENOENT);
    timer_fire(SECOND_NS);
    answer_to(RESERVATION_DRAIN, 0);
    expect_fenced_by_next_beat();
}

static void test_key_that_never_stopped_it_proves_nothing(void **state)
{
    struct fence_victim victim = {.slot = VICTIM_SLOT,
                                  .node_id = VICTIM_NODE,
                                  .incarnation = VICTIM_INCARNATION,
                                  .wrote_without_key = true};
    (void)state;
    start_with(true, OWN_KEY);
    fence_cancel(world.fence, VICTIM_SLOT, VICTIM_INCARNATION);
    fence_start(world.fence, &victim);
    timer_fire(0);
    answer(-ENOENT);
    assert_null(world.timer);
    assert_int_equal(world.fenced_count, 0);
    assert_true(fence_confirm(world.fence, VICTIM_NODE));
    assert_int_equal(world.fenced_count, 1);
    end();
}

static void test_founder_counts_the_command_timeout_from_its_boot(void **state)
{
    struct fence_victim victim = {.slot = VICTIM_SLOT,
                                  .node_id = VICTIM_NODE,
                                  .incarnation = VICTIM_INCARNATION,
                                  .was_cleared = true};
    (void)state;
    start_with(true, OWN_KEY);
    fence_cancel(world.fence, VICTIM_SLOT, VICTIM_INCARNATION);
    world.now_ns = 20 * SECOND_NS;
    fence_start(world.fence, &victim);
    timer_fire(world.now_ns);
    answer(-ENOENT);
    timer_fire(world.now_ns);
    answer_to(RESERVATION_DRAIN, -EOPNOTSUPP);
    timer_fire(COMMAND_NS);
    expect_fenced_by_next_beat();
}

static void test_failed_reservation_is_tried_again(void **state)
{
    (void)state;
    start_with(true, OWN_KEY);
    timer_fire(0);
    answer(-EIO);
    timer_fire(SECOND_NS);
    answer(0);
    expect_fenced_by_next_beat();
}

static void test_who_is_shut_out_itself_fences_nobody(void **state)
{
    (void)state;
    start_with(true, OWN_KEY);
    timer_fire(0);
    answer(-EBADE);
    assert_int_equal(world.fenced_count, 0);
    assert_int_equal(world.shut_out_count, 1);
    assert_null(world.timer); // and does not try again
    end();
}

static uint64_t first_try_of_yielding_node(bool has_command, uint64_t reservation_key)
{
    struct fence_victim victim = {.slot = VICTIM_SLOT,
                                  .incarnation = VICTIM_INCARNATION,
                                  .yields = true,
                                  .yield_ns = 3600 * SECOND_NS};
    start(false);
    fence_free(world.fence);
    world.fence = fence_new(&(struct fence_config){.environment = &world.environment,
                                                   .guard_socket = world.socket,
                                                   .has_command = has_command});
    fence_use_reservations(world.fence, reservation_key);
    fence_start(world.fence, &victim);
    end();
    return world.timer_ns;
}

static void test_yield_does_not_wait_for_the_io_bound(void **state)
{
    (void)state;
    assert_int_equal(first_try_of_yielding_node(false, OWN_KEY), SECOND_NS / 2);
    assert_int_equal(first_try_of_yielding_node(true, 0), 15 * SECOND_NS);
}

static void test_ways_are_named(void **state)
{
    TEXT(with, 64);
    TEXT(without, 64);
    (void)state;
    start_with(true, OWN_KEY);
    fence_means_to_text(world.fence, true, true, &with);
    assert_string_equal(with.bytes, "reservation");
    end();
    start(true);
    fence_means_to_text(world.fence, true, true, &without);
    assert_string_equal(without.bytes, "lease");
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lease),
        cmocka_unit_test(test_unbounded_device_needs_another_proof),
        cmocka_unit_test(test_victim_says_that_it_has_stopped),
        cmocka_unit_test(test_another_life_proves_nothing),
        cmocka_unit_test(test_reservation_needs_no_lease),
        cmocka_unit_test(test_lease_does_not_count_beside_reservations),
        cmocka_unit_test(test_key_that_was_gone_leaves_time_to_land),
        cmocka_unit_test(test_key_that_was_gone_is_drained),
        cmocka_unit_test(test_key_that_never_stopped_it_proves_nothing),
        cmocka_unit_test(test_founder_counts_the_command_timeout_from_its_boot),
        cmocka_unit_test(test_failed_reservation_is_tried_again),
        cmocka_unit_test(test_who_is_shut_out_itself_fences_nobody),
        cmocka_unit_test(test_yield_does_not_wait_for_the_io_bound),
        cmocka_unit_test(test_ways_are_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
