// SPDX-License-Identifier: Apache-2.0
// For how long a silent member counts as alive (rules 57 and 145), second by second. The functions
// that cluster_grace.c calls are defined here.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/runtime/environment.h"
#include "fs/cluster/cluster_state.h"

enum { SELF = 1, PEER = 2, PEER_SLOT = 1, INCARNATION = 22 };
static const uint64_t second_ns = 1000000000;

static struct world {
    struct cluster cluster;
    struct log log;
    struct membership_view view;
    struct heartbeat_slot_info slot; // the peer's, as last read
    uint64_t now_ns, awaited_slots;
    bool reports_stall, is_stalled, sees_peer, lacks_quorum;
} world;

void heartbeat_slot_get(struct heartbeat *, uint32_t, struct heartbeat_slot_info *info)
{
    *info = world.slot;
}

struct heartbeat *presence_heartbeat(struct presence *)
{
    return NULL;
}

bool cluster_stall_is_reported(const struct cluster *, const struct cluster_peer *)
{
    return world.reports_stall;
}

bool presence_is_stalled(const struct presence *)
{
    return world.is_stalled;
}

bool membership_reaches(const struct membership *, const struct membership_member *)
{
    return world.sees_peer;
}

bool membership_lacks_quorum(const struct membership *)
{
    return world.lacks_quorum;
}

struct cluster_peer *cluster_peer_find(struct cluster *cluster, uint32_t node_id, uint64_t)
{
    return node_id == PEER ? &cluster->peers[0] : NULL;
}

const struct membership_view *membership_view_get(const struct membership *)
{
    return &world.view;
}

uint64_t membership_awaited_slots(const struct membership *)
{
    return world.awaited_slots;
}

uint64_t membership_grace_ns(const struct membership *)
{
    return 300 * second_ns;
}

uint32_t cluster_node_id(const struct cluster *)
{
    return SELF;
}

const char *cluster_node_name(const struct cluster *, uint32_t)
{
    return "n2";
}

void cluster_event(struct cluster *, const struct membership_event *event)
{
    assert_int_equal(event->type, MEMBERSHIP_EVENT_HEARTBEATS);
}

static uint64_t boot_ns(struct environment *)
{
    return world.now_ns;
}

static void drop_line(struct log *, enum log_level, int, const char *)
{
}

// --- the world -----------------------------------------------------------------------------------

// This node has the LUN for so long, and reads the peer's slot each second.
static void run(unsigned seconds, bool peer_beats)
{
    while (seconds-- > 0) {
        world.now_ns += second_ns;
        cluster_grace_note_progress(&world.cluster);
        if (peer_beats) {
            world.slot.changed_ns = world.now_ns;
            world.slot.change_count++;
        }
        world.slot.silent_ns = world.now_ns - world.slot.changed_ns;
        cluster_grace_observe(&world.cluster);
    }
}

static void pause_lun(unsigned seconds)
{
    world.now_ns += seconds * second_ns;
    cluster_grace_observe(&world.cluster);
}

static void leave_group(void)
{
    world.awaited_slots = 1 << PEER_SLOT;
    cluster_grace_follow(&world.cluster);
}

static bool counts_as_alive(void)
{
    return world.cluster.beating_slots == 1 << PEER_SLOT;
}

static int setup(void **)
{
    static const struct environment_operations operations = {.boot_ns = boot_ns};
    static struct environment environment = {.operations = &operations};
    world = (struct world){
        .log = {.write = drop_line},
        .view = {.member_count = 1,
                 .members = {{.node_id = PEER, .incarnation = INCARNATION, .slot = PEER_SLOT}}},
        .slot = {.sighting = {.incarnation = INCARNATION,
                              .state = HEARTBEAT_RUNNING,
                              .beat_ms = 1000,
                              .is_valid = true},
                 .lease.lease_ns = 5 * second_ns},
    };
    world.cluster.config.environment = &environment;
    world.cluster.config.log = &world.log;
    world.cluster.config.lease.beat_ns = second_ns;
    world.cluster.presence = (struct presence *)(void *)&world; // only asked whether it is there
    world.cluster.has_view = true;
    world.cluster.peer_count = 1;
    world.cluster.peers[0].node = (struct membership_node){PEER, PEER_SLOT, INCARNATION};
    run(100, true);
    return 0;
}

// --- tests ---------------------------------------------------------------------------------------

static void test_host_that_dies_is_not_excused(void **)
{
    run(3, false);
    assert_false(counts_as_alive());
}

static void test_host_that_dies_in_a_pause_is_excused_briefly(void **)
{
    pause_lun(3);
    leave_group();
    pause_lun(9);
    run(45, false);
    assert_true(counts_as_alive());
    run(1, false);
    assert_false(counts_as_alive());
}

static void test_own_outage_is_not_counted(void **)
{
    leave_group();
    pause_lun(200);
    run(30, false);
    pause_lun(200);
    run(30, false);
    assert_true(counts_as_alive());
    run(200, true);
    assert_true(counts_as_alive());
}

static void test_host_that_dies_after_leaving_is_excused_briefly(void **)
{
    leave_group();
    run(10, true);
    run(44, false);
    assert_true(counts_as_alive());
    run(1, false);
    assert_false(counts_as_alive());
}

static void test_reported_stall_is_excused_throughout(void **)
{
    world.reports_stall = true;
    leave_group();
    pause_lun(12);
    run(200, false);
    assert_true(counts_as_alive());
}

static void test_gap_in_the_stall_reports_is_excused(void **)
{
    world.reports_stall = true;
    leave_group();
    pause_lun(12);
    run(100, false);
    world.reports_stall = false;
    world.cluster.peers[0].stall_reported_ns = world.now_ns;
    run(5, false);
    assert_true(counts_as_alive());
    run(45, false);
    assert_false(counts_as_alive());
}

static void test_minority_may_continue_only_after_silence(void **)
{
    world.lacks_quorum = true;
    run(100, true);
    assert_false(cluster_grace_may_continue(&world.cluster));
    pause_lun(12);
    run(45, false);
    assert_false(cluster_grace_may_continue(&world.cluster));
    run(1, false);
    assert_true(cluster_grace_may_continue(&world.cluster));
    world.is_stalled = true;
    assert_false(cluster_grace_may_continue(&world.cluster));
    world.is_stalled = world.lacks_quorum = false;
    assert_false(cluster_grace_may_continue(&world.cluster));
    world.lacks_quorum = true;
    run(1, true);
    assert_false(cluster_grace_may_continue(&world.cluster));
    world.sees_peer = true; // so it is on this side
    assert_true(cluster_grace_may_continue(&world.cluster));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_host_that_dies_is_not_excused, setup),
        cmocka_unit_test_setup(test_host_that_dies_in_a_pause_is_excused_briefly, setup),
        cmocka_unit_test_setup(test_own_outage_is_not_counted, setup),
        cmocka_unit_test_setup(test_host_that_dies_after_leaving_is_excused_briefly, setup),
        cmocka_unit_test_setup(test_reported_stall_is_excused_throughout, setup),
        cmocka_unit_test_setup(test_gap_in_the_stall_reports_is_excused, setup),
        cmocka_unit_test_setup(test_minority_may_continue_only_after_silence, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
