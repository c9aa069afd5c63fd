// SPDX-License-Identifier: Apache-2.0
// How a node obtains and keeps its reservation key (cluster_reservation.c, cluster_keys.c), against
// a simulated LUN. The node has two paths and its peer has one. Mocks replace the other modules.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "base/text.h"
#include "fs/admin/volume_start.h"
#include "fs/cluster/cluster_state.h"
#include "fs/guard/guard.h"
#include "fs/volume/gated_device.h"
#include "tests/sim/lib/reservations.h"

enum { PATH_A = 1, PATH_B, PEER_PATH, NODE_ID = 1, INCARNATION = 7 };
enum { PEER_ID = 2, PEER_INCARNATION = 9, PEER_KEY = PEER_INCARNATION << 8 | PEER_ID };
enum { COMMAND_S = 30, STALL_TIMEOUT_S = 600 };

#define SECOND_NS ((uint64_t)1000000000)

static struct world {
    struct cluster cluster;
    struct volume volume;
    struct gate gate;
    struct environment environment;
    struct block_device device;
    struct log log;
    struct membership_view view;
    struct sim_reservations lun;
    struct sim_host host, peer;
    struct guard_message answer; // to a request of cluster_keys.c, not yet delivered
    uint64_t now_ns, lease_until_ns;
    uint32_t peer_beats;
    unsigned core_in_flight;
    bool has_routes, has_lane_io;
    bool fences_at_registration;
    bool is_helper_killed;    // after it has registered a path
    uint64_t outage_until_ns; // reservation commands fail with `outage_error` until then
    int outage_error;
    bool outage_serves_reads;
    int drain_error;
    char logged[4096];
    char status[CLUSTER_WHY_BYTES]; // at the last sleep
} world;

// --- stubs ---------------------------------------------------------------------------------------

int guard_message_send(int socket, const struct guard_message *message)
{
    struct reservation_commands commands = sim_host_commands(&world.host);
    struct guard_message answer = *message;
    int result = world.outage_error;
    (void)socket;
    if (world.now_ns >= world.outage_until_ns)
        result = reservation_act(&commands, (enum reservation_action)message->status, message->key,
                                 message->victim_key);
    if (world.is_helper_killed && message->status == RESERVATION_ADD_PATHS)
        result = -ETIMEDOUT;
    answer.status = (uint32_t)-result;
    if (message->id == CLUSTER_KEYS_REQUEST)
        world.answer = answer;
    else
        cluster_guard_answered(&world.cluster, &answer);
    return 0;
}

// NOLINTBEGIN: the linker chooses these names
void __wrap_environment_sleep(struct environment *environment, uint64_t ns);
int __wrap_block_device_read(struct block_device *device, struct scheduler *scheduler,
                             uint64_t offset, void *buffer, size_t length);

void __wrap_environment_sleep(struct environment *environment, uint64_t ns)
{
    struct text status;
    (void)environment;
    text_init(&status, world.status, sizeof(world.status));
    cluster_reservation_wait_to_text(&world.cluster, &status);
    world.now_ns += ns;
}

int __wrap_block_device_read(struct block_device *device, struct scheduler *scheduler,
                             uint64_t offset, void *buffer, size_t length)
{
    (void)device, (void)scheduler, (void)offset, (void)buffer, (void)length;
    return world.outage_serves_reads ? 0 : -EIO;
}
// NOLINTEND

void cluster_fail(struct cluster *cluster, int error, const char *reason)
{
    (void)reason;
    cluster->failure = error;
}

unsigned gated_device_in_flight(const struct block_device *device)
{
    (void)device;
    return world.core_in_flight;
}

bool volume_has_lane_io(const struct volume *volume)
{
    (void)volume;
    return world.has_lane_io || world.has_routes;
}

void volume_recall_routes(struct volume *volume)
{
    (void)volume;
    world.has_routes = false;
}

void gated_device_gate_moved(struct block_device *device)
{
    (void)device;
}

const struct membership_view *membership_view_get(const struct membership *membership)
{
    (void)membership;
    return &world.view;
}

struct heartbeat *presence_heartbeat(struct presence *presence)
{
    (void)presence;
    return NULL;
}

void heartbeat_status_get(struct heartbeat *heartbeat, struct heartbeat_status *status)
{
    (void)heartbeat;
    if (sim_reservations_admit(&world.lun, PATH_A))
        world.lease_until_ns = world.now_ns;
    *status = (struct heartbeat_status){.mailbox_rounds = world.now_ns / SECOND_NS,
                                        .lease_until_ns = world.lease_until_ns};
}

void heartbeat_slot_get(struct heartbeat *heartbeat, uint32_t slot,
                        struct heartbeat_slot_info *info)
{
    (void)heartbeat, (void)slot;
    if (sim_reservations_admit(&world.lun, PEER_PATH))
        world.peer_beats = (uint32_t)(world.now_ns / SECOND_NS);
    *info = (struct heartbeat_slot_info){.sighting.incarnation = PEER_INCARNATION,
                                         .change_count = world.peer_beats};
}

struct cluster_peer *cluster_peer_find(struct cluster *cluster, uint32_t node_id,
                                       uint64_t incarnation)
{
    (void)incarnation;
    return cluster->peer_count > 0 && node_id == PEER_ID ? &cluster->peers[0] : NULL;
}

const char *cluster_node_name(const struct cluster *cluster, uint32_t node_id)
{
    (void)cluster;
    return node_id == NODE_ID ? "n1" : "n2";
}

bool presence_is_stalled(const struct presence *presence)
{
    (void)presence;
    return false;
}

bool presence_is_unbounded(const struct presence *presence)
{
    (void)presence;
    return false;
}

void fence_means_to_text(const struct fence *fence, bool by_reservation, bool by_lease,
                         struct text *text)
{
    (void)fence, (void)by_lease;
    text_add(text, "%s", by_reservation ? "reservation" : "");
}

uint32_t cluster_node_id(const struct cluster *cluster)
{
    (void)cluster;
    return NODE_ID;
}

uint32_t cluster_slot(const struct cluster *cluster)
{
    (void)cluster;
    return 0;
}

int claim_confirm(const struct claim *claim)
{
    (void)claim;
    return 0;
}

int claim_beat(struct claim *claim)
{
    (void)claim;
    return 0;
}

int guard_slots_idle_all(const struct lun_map *luns)
{
    (void)luns;
    return 0;
}

int guard_slots_idle(int lun_descriptor)
{
    (void)lun_descriptor;
    return 0;
}

int guard_slot_lock(int lun_descriptor, uint32_t slot)
{
    (void)lun_descriptor, (void)slot;
    return 0;
}

void fence_guard_answered(struct fence *fence, const struct guard_message *message)
{
    (void)fence, (void)message;
}

void fence_use_reservations(struct fence *fence, uint64_t key)
{
    (void)fence, (void)key;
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

// --- the world -----------------------------------------------------------------------------------

static uint64_t boot_ns(struct environment *environment)
{
    (void)environment;
    return world.now_ns;
}

static void write_log(struct log *log, enum log_level level, int code, const char *line)
{
    (void)log, (void)level, (void)code;
    strncat(world.logged, line, sizeof(world.logged) - strlen(world.logged) - 1);
}

static bool may_write(void)
{
    return gate_is_open(&world.gate, world.now_ns) ||
           gate_is_open_to_recovery(&world.gate, world.now_ns);
}

static int peer_acts(enum reservation_action action, uint64_t victim)
{
    struct reservation_commands commands = sim_host_commands(&world.peer);
    return reservation_act(&commands, action, PEER_KEY, victim);
}

static void member_registers(void *context, unsigned nexus)
{
    (void)context, (void)nexus;
    assert_false(may_write());
    assert_false(world.core_in_flight > 0 || world.has_lane_io || world.has_routes ||
                 world.cluster.keeps_claim);
    if (world.fences_at_registration)
        assert_int_equal(peer_acts(RESERVATION_SHUT_OUT, world.cluster.reservation_key), 0);
}

static int drain(void *context, bool follows_preempt)
{
    (void)context, (void)follows_preempt;
    return world.drain_error;
}

static int setup(void **state)
{
    static const struct environment_operations operations = {.boot_ns = boot_ns};
    (void)state;
    memset(&world, 0, sizeof(world));
    world.environment.operations = &operations;
    world.log = (struct log){.level_max = LOG_LEVEL_NOTICE, .write = write_log};
    strcpy(world.device.name, "lun");
    world.volume.gate = &world.gate;
    world.host =
        (struct sim_host){.reservations = &world.lun, .first = PATH_A, .count = 2, .drain = drain};
    world.peer = (struct sim_host){.reservations = &world.lun, .first = PEER_PATH, .count = 1};
    world.cluster.incarnation = INCARNATION;
    world.cluster.config = (struct cluster_config){
        .environment = &world.environment,
        .log = &world.log,
        .volume = &world.volume,
        .device = &world.device,
        .command_ns = COMMAND_S * SECOND_NS,
        .lease = {.beat_ns = SECOND_NS, .stall_timeout_ns = STALL_TIMEOUT_S * SECOND_NS}};
    return 0;
}

static void become_member(void)
{
    assert_int_equal(cluster_reservation_register(&world.cluster), 0);
    assert_int_equal(cluster_reservation_clear(&world.cluster), 0);
    assert_int_equal(peer_acts(RESERVATION_REGISTER, 0), 0);
    world.host.registers = member_registers;
    world.view.features = CLUSTER_FEATURE_RESERVATIONS;
    world.cluster.presence = (struct presence *)(void *)&world; // never looked into
    world.cluster.runs = true;
    atomic_store(&world.gate.state, GATE_RUNNING);
    atomic_store(&world.gate.lease_until_ns, UINT64_MAX);
}

// Returns for how many ticks the gate was closed.
static unsigned run_for(unsigned seconds)
{
    unsigned closed = 0;
    for (uint64_t ns = 0; ns < seconds * SECOND_NS; ns += CLUSTER_TICK_NS) {
        world.now_ns += CLUSTER_TICK_NS;
        cluster_keys_tick(&world.cluster);
        cluster_proof_tick(&world.cluster);
        closed += !may_write();
        if (world.cluster.keys.asked != 0)
            cluster_guard_answered(&world.cluster, &world.answer);
    }
    return closed;
}

// --- a member ------------------------------------------------------------------------------------

static void test_periodic_check_does_not_pause_io(void **state)
{
    (void)state;
    become_member();
    assert_int_equal(run_for(20), 0);
    world.lun.keys[PATH_B] = 0;
    world.host.down = 1 << PATH_B;
    assert_int_equal(run_for(20), 0);
}

static void test_path_is_registered_after_io_has_drained(void **state)
{
    (void)state;
    become_member();
    world.lun.keys[PATH_B] = 0;
    world.core_in_flight = 1;
    run_for(10);
    world.core_in_flight = 0;
    world.has_lane_io = world.has_routes = true;
    run_for(1);
    world.has_lane_io = false;
    world.cluster.keeps_claim = true;
    run_for(1);
    world.cluster.keeps_claim = false;
    run_for(1);
    assert_int_equal(world.lun.keys[PATH_B], world.cluster.reservation_key);
    assert_true(may_write());
}

static void test_gate_stays_closed_after_a_fence(void **state)
{
    (void)state;
    become_member();
    world.lun.keys[PATH_B] = 0;
    world.fences_at_registration = true;
    run_for(10);
    assert_int_equal(world.cluster.failure, -ERROR_SHUT_OUT);
    assert_false(may_write());
}

static void test_gate_stays_closed_without_a_result(void **state)
{
    (void)state;
    become_member();
    world.lun.keys[PATH_B] = 0;
    world.is_helper_killed = true;
    run_for(10);
    assert_int_equal(world.cluster.failure, -ERROR_SHUT_OUT);
    assert_false(may_write());
}

static void test_lost_keys_are_restored_behind_the_gate(void **state)
{
    (void)state;
    become_member();
    world.lun = (struct sim_reservations){0};
    run_for(10);
    assert_int_equal(world.lun.keys[PATH_A], world.cluster.reservation_key);
    assert_int_equal(world.lun.keys[PATH_B], world.cluster.reservation_key);
    assert_true(world.lun.is_reserved);
    assert_true(may_write());
}

static void test_failing_registration_is_logged(void **state)
{
    (void)state;
    become_member();
    world.lun.keys[PATH_B] = 0;
    world.host.rejects = 1 << PATH_B;
    atomic_store(&world.gate.has_conflict, true);
    assert_in_range(run_for(20), 1, 5);
    assert_non_null(strstr(world.logged, error_text(-EIO)));
    assert_null(strstr(world.logged, "registered on all working paths"));
    world.host.rejects = 0;
    run_for(10);
    assert_non_null(strstr(world.logged, "registered on all working paths"));
    assert_int_equal(world.cluster.failure, 0);
}

// --- proofs (rule 77) ----------------------------------------------------------------------------

static void know_peer(void)
{
    world.cluster.peers[world.cluster.peer_count++] = (struct cluster_peer){
        .node = {.node_id = PEER_ID, .slot = 1, .incarnation = PEER_INCARNATION},
        .is_in_view = true};
}

static bool claims_reservation(void)
{
    TEXT(means, 64);
    cluster_fence_means_to_text(&world.cluster, &means);
    return means.length > 0;
}

static void test_node_that_writes_without_its_key_ends(void **state)
{
    (void)state;
    become_member();
    run_for(6);
    world.lun.keys[PATH_A] = world.lun.keys[PATH_B] = PEER_KEY;
    run_for(8);
    assert_int_equal(world.cluster.failure, -ERROR_SHARED_IDENTITY);
}

static void test_fenced_nodes_are_not_taken_for_twins(void **state)
{
    (void)state;
    become_member();
    know_peer();
    run_for(6);
    world.lun.keys[PEER_PATH] = 0;
    run_for(30);
    assert_true(claims_reservation());
    world.lun.keys[PATH_A] = world.lun.keys[PATH_B] = 0;
    run_for(30);
    assert_int_equal(world.cluster.failure, 0);
}

static void test_member_without_a_key_is_reported(void **state)
{
    (void)state;
    become_member();
    know_peer();
    run_for(6);
    world.lun.keys[PEER_PATH] = 99;
    run_for(10);
    assert_false(claims_reservation());
    assert_true(cluster_proof_is_keyless(&world.cluster, &world.cluster.peers[0].node));
    assert_non_null(strstr(world.logged, "n2 has no identity of its own"));
    world.lun.keys[PEER_PATH] = PEER_KEY;
    run_for(10);
    assert_true(claims_reservation());
    assert_non_null(strstr(world.logged, "can be fenced again"));
}

static void test_commands_that_stop_working_are_reported(void **state)
{
    (void)state;
    become_member();
    run_for(6);
    world.outage_error = -EOPNOTSUPP;
    world.outage_until_ns = world.now_ns + 10 * SECOND_NS;
    run_for(9);
    assert_false(claims_reservation());
    assert_non_null(strstr(world.logged, "reservation commands fail"));
    run_for(3);
    assert_true(claims_reservation());
}

static void test_later_twin_ends(void **state)
{
    (void)state;
    become_member();
    know_peer();
    world.host.has_name_of_all = true;
    run_for(2);
    assert_false(claims_reservation());
    assert_int_equal(world.cluster.failure, 0);
    world.cluster.incarnation = PEER_INCARNATION + 1;
    world.cluster.peers[0].is_compared = false;
    run_for(6);
    assert_int_equal(world.cluster.failure, -ERROR_SHARED_IDENTITY);
}

static void test_twin_does_not_register(void **state)
{
    (void)state;
    assert_int_equal(peer_acts(RESERVATION_REGISTER, 0), 0);
    world.lun.same_as[PATH_B] = PEER_PATH;
    world.cluster.survey.slot_count = 1;
    world.cluster.survey.slots[0].is_in_use = true;
    world.cluster.survey.slots[0].heartbeat = (struct heartbeat_content){
        .node_id = PEER_ID, .incarnation = PEER_INCARNATION, .node_name = "n2"};
    assert_int_equal(cluster_reservation_register(&world.cluster), -ERROR_SHARED_IDENTITY);
    assert_int_equal(world.lun.keys[PEER_PATH], PEER_KEY);
}

// --- a mount -------------------------------------------------------------------------------------

static void test_mount_waits_out_a_fail_over(void **state)
{
    static const int errors[] = {-EBUSY, -EAGAIN, -EIO, -ENOLINK};
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        setup(state);
        world.outage_error = errors[i];
        world.outage_until_ns = 120 * SECOND_NS;
        assert_int_equal(cluster_reservation_register(&world.cluster), 0);
        assert_int_not_equal(world.cluster.reservation_key, 0);
        assert_non_null(strstr(world.status, error_text(errors[i])));
    }
}

static void test_mount_fails_after_the_stall_timeout(void **state)
{
    (void)state;
    world.outage_error = -EBUSY;
    world.outage_until_ns = UINT64_MAX;
    assert_int_equal(cluster_reservation_register(&world.cluster), -ETIMEDOUT);
    assert_int_equal(world.now_ns / SECOND_NS, STALL_TIMEOUT_S);
}

static void test_working_lun_that_rejects_keys_is_mounted_without(void **state)
{
    (void)state;
    world.outage_error = -EIO;
    world.outage_until_ns = UINT64_MAX;
    world.outage_serves_reads = true;
    assert_int_equal(cluster_reservation_register(&world.cluster), 0);
    assert_int_equal(world.cluster.reservation_refusal, -EIO);
    assert_in_range(world.now_ns / SECOND_NS, 25, 35);
}

static void test_first_node_mounts_without_a_reset(void **state)
{
    static const int errors[] = {-EOPNOTSUPP, -EIO};
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        setup(state);
        world.drain_error = errors[i];
        assert_int_equal(peer_acts(RESERVATION_REGISTER, 0), 0);
        assert_int_equal(cluster_reservation_register(&world.cluster), 0);
        world.cluster.claim.was_cleanly_left = true;
        assert_int_equal(cluster_reservation_clear(&world.cluster), 0);
        assert_false(sim_reservations_admit(&world.lun, PEER_PATH));
        assert_int_equal(world.now_ns, 0);
        world.now_ns = 100 * SECOND_NS;
        world.cluster.claim.was_cleanly_left = false;
        assert_int_equal(cluster_reservation_clear(&world.cluster), 0);
        assert_int_equal(world.now_ns / SECOND_NS, 100 + COMMAND_S);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_periodic_check_does_not_pause_io, setup),
        cmocka_unit_test_setup(test_path_is_registered_after_io_has_drained, setup),
        cmocka_unit_test_setup(test_gate_stays_closed_after_a_fence, setup),
        cmocka_unit_test_setup(test_gate_stays_closed_without_a_result, setup),
        cmocka_unit_test_setup(test_lost_keys_are_restored_behind_the_gate, setup),
        cmocka_unit_test_setup(test_failing_registration_is_logged, setup),
        cmocka_unit_test_setup(test_node_that_writes_without_its_key_ends, setup),
        cmocka_unit_test_setup(test_fenced_nodes_are_not_taken_for_twins, setup),
        cmocka_unit_test_setup(test_member_without_a_key_is_reported, setup),
        cmocka_unit_test_setup(test_commands_that_stop_working_are_reported, setup),
        cmocka_unit_test_setup(test_later_twin_ends, setup),
        cmocka_unit_test_setup(test_twin_does_not_register, setup),
        cmocka_unit_test(test_mount_waits_out_a_fail_over),
        cmocka_unit_test_setup(test_mount_fails_after_the_stall_timeout, setup),
        cmocka_unit_test_setup(test_working_lun_that_rejects_keys_is_mounted_without, setup),
        cmocka_unit_test(test_first_node_mounts_without_a_reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
