// SPDX-License-Identifier: Apache-2.0
// Which slots a member watches, and whom it expels, as views come and go. All that cluster_watch.c
// calls stands here.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "base/runtime/environment.h"
#include "fs/cluster/cluster_state.h"
#include "fs/volume/gated_device.h"
#include "fs/volume/volume_look.h"

enum { SELF = 2, SLOTS = 4 };

#define SECOND_NS ((uint64_t)1000000000)

static struct world {
    struct cluster cluster;
    struct volume volume;
    struct gate gate;
    struct membership_view view;
    bool is_watched[SLOTS];
    uint64_t silent_ns[SLOTS]; // as a watched slot shows it
    uint64_t now_ns;
    struct membership_node expelled[SLOTS];
    unsigned expelled_count;
    int failure; // of the cluster
} world;

// --- what cluster_watch.c calls --------------------------------------------------------------

void heartbeat_watch(struct heartbeat *heartbeat, uint32_t slot, bool on)
{
    (void)heartbeat;
    world.is_watched[slot] = on;
}

void heartbeat_slot_get(struct heartbeat *heartbeat, uint32_t slot,
                        struct heartbeat_slot_info *info)
{
    (void)heartbeat;
    *info = (struct heartbeat_slot_info){.changed_ns = world.is_watched[slot] ? 1 : 0,
                                         .lease = world.cluster.config.lease};
    if (world.is_watched[slot])
        info->silent_ns = world.silent_ns[slot];
}

void cluster_expel(struct cluster *cluster, const struct membership_node *node, const char *reason)
{
    (void)cluster, (void)reason;
    assert_true(world.expelled_count < SLOTS);
    world.expelled[world.expelled_count++] = *node;
}

void heartbeat_status_get(struct heartbeat *heartbeat, struct heartbeat_status *status)
{
    (void)heartbeat;
    *status = (struct heartbeat_status){.mailbox_rounds = 0};
}

void heartbeat_set_sight(struct heartbeat *heartbeat, struct lun_sight sight)
{
    (void)heartbeat, (void)sight;
}

void heartbeat_set_geometry(struct heartbeat *heartbeat, const struct geometry *geometry)
{
    (void)heartbeat, (void)geometry;
}

void volume_look(struct volume *volume)
{
    (void)volume;
}

void cluster_helper_start(struct cluster *cluster, const char *name, void (*function)(void *),
                          void *argument)
{
    (void)cluster, (void)name, (void)function, (void)argument;
}

void cluster_helper_ended(struct cluster *cluster)
{
    (void)cluster;
}

void heartbeat_set_lamport(struct heartbeat *heartbeat, uint64_t lamport)
{
    (void)heartbeat, (void)lamport;
}

struct heartbeat *presence_heartbeat(struct presence *presence)
{
    (void)presence;
    return NULL;
}

uint32_t presence_slot(const struct presence *presence)
{
    (void)presence;
    return SELF - 1;
}

void transport_peer_remove(struct transport *transport, struct dlm_node peer)
{
    (void)transport, (void)peer;
}

uint32_t cluster_node_id(const struct cluster *cluster)
{
    (void)cluster;
    return SELF;
}

void cluster_event(struct cluster *cluster, const struct membership_event *event)
{
    (void)cluster, (void)event;
}

void cluster_simple_event(struct cluster *cluster, enum membership_event_type type)
{
    (void)cluster, (void)type;
}

void cluster_node_event(struct cluster *cluster, enum membership_event_type type,
                        const struct membership_node *node)
{
    (void)cluster, (void)type, (void)node;
}

void cluster_fail(struct cluster *cluster, int error, const char *reason)
{
    (void)cluster, (void)reason;
    world.failure = error;
}

void cluster_strangers_tick(struct cluster *cluster)
{
    (void)cluster;
}

void cluster_further_luns_tick(struct cluster *cluster)
{
    (void)cluster;
}

void cluster_keys_tick(struct cluster *cluster)
{
    (void)cluster;
}

void cluster_claim_keep(struct cluster *cluster)
{
    (void)cluster;
}

void fence_heartbeat_changed(struct fence *fence)
{
    (void)fence;
}

void gated_device_gate_moved(struct block_device *device)
{
    (void)device;
}

const struct transport_node *corosync_config_node(const struct corosync_config *config,
                                                  uint32_t node_id)
{
    (void)config, (void)node_id;
    return NULL;
}

void presence_watch_stall(struct presence *presence)
{
    (void)presence;
}

// --- the world -------------------------------------------------------------------------------

static uint64_t boot_ns(struct environment *environment)
{
    (void)environment;
    return world.now_ns;
}

// Node N has slot N - 1; a view is told as the lives of its nodes, 0: not in it.
static void install(const uint64_t incarnations[SLOTS])
{
    world.view.member_count = 0;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (incarnations[slot] != 0)
            world.view.members[world.view.member_count++] = (struct membership_member){
                .node_id = slot + 1, .incarnation = incarnations[slot], .slot = slot};
    }
    cluster_peers_set_view(&world.cluster, &world.view);
}

static int setup(void **state)
{
    static const struct environment_operations operations = {.boot_ns = boot_ns};
    static struct environment environment = {.operations = &operations};
    (void)state;
    memset(&world, 0, sizeof(world));
    world.cluster.config.environment = &environment;
    world.cluster.config.lease.lease_ns = 5 * SECOND_NS;
    world.cluster.presence = (struct presence *)(void *)&world; // only asked whether it is there
    world.cluster.runs = true;
    world.cluster.config.volume = &world.volume;
    world.volume.gate = &world.gate;
    atomic_store(&world.gate.lease_until_ns, UINT64_MAX);
    return 0;
}

// --- tests -----------------------------------------------------------------------------------

static void test_silent_member_is_expelled_once(void **state)
{
    (void)state;
    install((uint64_t[SLOTS]){11, 12, 13, 0});
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 0);
    world.silent_ns[0] = 5 * SECOND_NS + 1;
    cluster_watch_heartbeats(&world.cluster);
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 1);
    assert_int_equal(world.expelled[0].incarnation, 11);
}

// It reported a stall until second 20, and may have recovered since its slot was read at second 19.
static void test_old_read_expels_no_member(void **state)
{
    (void)state;
    install((uint64_t[SLOTS]){11, 12, 0, 0});
    world.cluster.peers[0].is_stalled = true;
    world.cluster.peers[0].stall_reported_ns = 20 * SECOND_NS;
    world.silent_ns[0] = 19 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 0);
    world.silent_ns[0] = 26 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 1);
}

// Its lock links have not reconnected yet, so it cannot have reported its stall.
static void test_member_that_has_just_returned_is_not_expelled(void **state)
{
    (void)state;
    install((uint64_t[SLOTS]){11, 12, 0, 0});
    world.cluster.peers[0].returned_ns = 20 * SECOND_NS;
    world.silent_ns[0] = 24 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 0);
    world.silent_ns[0] = 26 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 1);
}

static void test_single_heartbeat_does_not_restart_the_grace(void **state)
{
    struct cluster_peer *peer = &world.cluster.peers[0];
    (void)state;
    install((uint64_t[SLOTS]){11, 12, 0, 0});
    world.cluster.config.stall_grace_ns = 90 * SECOND_NS;
    peer->is_stalled = true;
    peer->blocking_since_ns = 20 * SECOND_NS;
    peer->stall_reported_ns = world.now_ns = 100 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(peer->blocking_since_ns, 20 * SECOND_NS);
}

static void test_who_left_is_not_watched(void **state)
{
    (void)state;
    install((uint64_t[SLOTS]){11, 12, 13, 0});
    install((uint64_t[SLOTS]){11, 12, 0, 0});
    assert_true(world.is_watched[0]);
    assert_false(world.is_watched[2]);
    assert_int_equal(world.cluster.peer_count, 1);
}

static void test_a_new_member_stops_watching_free_slots(void **state)
{
    (void)state;
    world.cluster.has_view = false;
    world.cluster.survey.slot_count = SLOTS;
    for (uint32_t slot = 0; slot < SLOTS; slot++)
        world.is_watched[slot] = slot != SELF - 1;
    world.view.dead_count = 1;
    world.view.dead[0] = (struct membership_dead){.node_id = 3, .incarnation = 13, .slot = 2};
    install((uint64_t[SLOTS]){11, 12, 0, 0});
    assert_true(world.is_watched[0]);
    assert_true(world.is_watched[2]);
    assert_false(world.is_watched[3]);
}

// The dead are watched until they are recovered: their fence looks at the slot.
static void test_the_dead_are_watched(void **state)
{
    (void)state;
    install((uint64_t[SLOTS]){11, 12, 13, 0});
    world.view.dead_count = 1;
    world.view.dead[0] = (struct membership_dead){.node_id = 1, .incarnation = 11, .slot = 0};
    install((uint64_t[SLOTS]){0, 12, 13, 0});
    assert_true(world.is_watched[0]);
    world.silent_ns[0] = 60 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 0);
}

//   life 11 dead ── recovered, life 15 asked to be seen: watched ── view: 15 is in, 11 is forgotten
static void rejoin(void)
{
    struct membership_node next = {.node_id = 1, .slot = 0, .incarnation = 15};
    install((uint64_t[SLOTS]){11, 12, 13, 0});
    world.view.dead_count = 1;
    world.view.dead[0] = (struct membership_dead){.node_id = 1, .incarnation = 11, .slot = 0};
    install((uint64_t[SLOTS]){0, 12, 13, 0});
    heartbeat_watch(NULL, next.slot, true);
    cluster_peer_get(&world.cluster, &next)->is_joiner = true;
    world.view.dead_count = 0;
}

static void test_next_life_in_the_slot_is_watched(void **state)
{
    (void)state;
    rejoin();
    install((uint64_t[SLOTS]){15, 12, 13, 0});
    assert_true(world.is_watched[0]);
    world.silent_ns[0] = 6 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 1);
    assert_int_equal(world.expelled[0].incarnation, 15);
}

// The slot was last read at second 50, when its previous owner had long been silent.
static void test_silence_of_the_previous_owner_does_not_count(void **state)
{
    (void)state;
    world.now_ns = 60 * SECOND_NS;
    rejoin();
    install((uint64_t[SLOTS]){15, 12, 13, 0});
    world.silent_ns[0] = 50 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 0);
    world.silent_ns[0] = 66 * SECOND_NS;
    cluster_watch_heartbeats(&world.cluster);
    assert_int_equal(world.expelled_count, 1);
}

// Another view comes while the next life is still a joiner.
static void test_joiner_in_the_slot_is_watched(void **state)
{
    (void)state;
    rejoin();
    install((uint64_t[SLOTS]){0, 12, 13, 0});
    assert_true(world.is_watched[0]);
    assert_int_equal(world.cluster.peer_count, 2);
}

static void test_all_nodes_of_a_full_cluster_can_return(void **state)
{
    (void)state;
    for (uint64_t incarnation = 1; incarnation <= 3; incarnation++) {
        for (uint32_t slot = 1; slot < MEMBERSHIP_NODES_MAX; slot++)
            cluster_peer_get(&world.cluster, &(struct membership_node){slot, slot, incarnation});
    }
    assert_int_equal(world.cluster.peer_count, 3 * (MEMBERSHIP_NODES_MAX - 1));
}

// A snapshot has the slots of its original, and nobody beats in them.
static void test_copy_is_refused(void **state)
{
    struct cluster *cluster = &world.cluster;
    struct block_device device = {.name = "/dev/copy"};
    struct log log;
    (void)state;
    log_init_null(&log);
    cluster->config.device = &device;
    cluster->config.log = &log;
    cluster->config.lease.io_max_ns = 10 * SECOND_NS;
    cluster->config.lease.beat_ns = SECOND_NS;
    cluster->survey.slot_count = SLOTS;
    cluster->proves_lun = true;
    world.now_ns = 100 * SECOND_NS;
    cluster->proves_since_ns = (100 - 17) * SECOND_NS + 1; // lease, longest I/O and two beats: 17 s
    cluster_watch_heartbeats(cluster);
    assert_int_equal(world.failure, 0);
    assert_true(cluster->proves_lun);
    cluster->proves_since_ns--;
    cluster_watch_heartbeats(cluster);
    assert_int_equal(world.failure, -ERROR_SAME_LUN);
    assert_false(cluster->proves_lun);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_silent_member_is_expelled_once, setup),
        cmocka_unit_test_setup(test_old_read_expels_no_member, setup),
        cmocka_unit_test_setup(test_member_that_has_just_returned_is_not_expelled, setup),
        cmocka_unit_test_setup(test_single_heartbeat_does_not_restart_the_grace, setup),
        cmocka_unit_test_setup(test_who_left_is_not_watched, setup),
        cmocka_unit_test_setup(test_a_new_member_stops_watching_free_slots, setup),
        cmocka_unit_test_setup(test_all_nodes_of_a_full_cluster_can_return, setup),
        cmocka_unit_test_setup(test_the_dead_are_watched, setup),
        cmocka_unit_test_setup(test_next_life_in_the_slot_is_watched, setup),
        cmocka_unit_test_setup(test_silence_of_the_previous_owner_does_not_count, setup),
        cmocka_unit_test_setup(test_joiner_in_the_slot_is_watched, setup),
        cmocka_unit_test_setup(test_copy_is_refused, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
