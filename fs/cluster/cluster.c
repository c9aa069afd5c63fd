// SPDX-License-Identifier: Apache-2.0
#include "fs/cluster/cluster.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/runtime/environment_event.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/admin/lun_move.h"
#include "fs/admin/volume_luns.h"
#include "fs/cluster/cluster_state.h"
#include "fs/locks/freeze.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/query/query_exchange.h"
#include "fs/volume/gated_device.h"

// --- events ----------------------------------------------------------------------------------

static void arm_deadline(struct cluster *cluster)
{
    uint64_t at = membership_deadline_ns(cluster->membership);
    if (at == UINT64_MAX)
        environment_timer_disarm(cluster->config.environment, &cluster->deadline);
    else
        environment_timer_arm(cluster->config.environment, &cluster->deadline, at);
}

static void step(struct cluster *cluster, const struct membership_event *event)
{
    struct membership_event stamped = *event;
    stamped.now_ns = environment_boot_ns(cluster->config.environment);
    membership_step(cluster->membership, &stamped, &cluster->effects);
    for (size_t i = 0; i < cluster->effects.count; i++)
        cluster_carry_out(cluster, &cluster->effects.items[i]);
}

void cluster_event(struct cluster *cluster, const struct membership_event *event)
{
    if (cluster->is_stepping) {
        CHECK(cluster->event_count < CLUSTER_EVENTS_MAX);
        cluster->events[cluster->event_count++] = *event;
        return;
    }
    cluster->is_stepping = true;
    step(cluster, event);
    for (uint32_t i = 0; i < cluster->event_count; i++) {
        struct membership_event next = cluster->events[i];
        step(cluster, &next);
    }
    cluster->event_count = 0;
    cluster->is_stepping = false;
    arm_deadline(cluster);
    cluster_grace_follow(cluster);
}

void cluster_simple_event(struct cluster *cluster, enum membership_event_type type)
{
    struct membership_event event = {.type = type};
    cluster_event(cluster, &event);
}

void cluster_node_event(struct cluster *cluster, enum membership_event_type type,
                        const struct membership_node *node)
{
    struct membership_event event = {.type = type, .node = *node};
    cluster_event(cluster, &event);
}

void cluster_expel(struct cluster *cluster, const struct membership_node *node, const char *reason)
{
    struct membership_event event = {.type = MEMBERSHIP_EVENT_EXPEL, .expel.node = *node};
    text_copy(event.expel.reason, sizeof(event.expel.reason), reason);
    cluster_event(cluster, &event);
}

static void deadline_passed(struct environment_timer *timer)
{
    struct cluster *cluster =
        (struct cluster *)(void *)((char *)timer - offsetof(struct cluster, deadline));
    cluster_grace_observe(cluster);
    cluster_simple_event(cluster, MEMBERSHIP_EVENT_TICK);
}

void cluster_fail(struct cluster *cluster, int error, const char *reason)
{
    if (cluster->failure != 0)
        return;
    cluster->failure = error;
    // The heartbeat's thread shuts the gate at once; the volume may have failed over that alone.
    if (cluster->config.volume->failure != 0 && cluster->config.volume->failure != error)
        log_error(cluster->config.log, error_is_check(error) ? -error : 0, "%s: %s: %s",
                  cluster->config.device->name, reason, error_text(error));
    volume_fail(cluster->config.volume, error, reason);
    gated_device_gate_moved(cluster->config.gated_device);
    gated_device_gate_moved(cluster->config.volume->recovery_device);
    if (cluster->membership != NULL && !cluster->is_closing) {
        struct membership_event event = {.type = MEMBERSHIP_EVENT_END, .error = error};
        cluster_event(cluster, &event);
    }
    wait_queue_wake_all(cluster->config.environment->scheduler, &cluster->moved);
    cluster->config.ended(cluster->config.context, error);
}

void cluster_volume_failed(struct cluster *cluster)
{
    if (cluster->failure != 0 || cluster->is_closing || cluster->membership == NULL ||
        cluster->presence == NULL || SABOTAGE(cluster_failure_untold))
        return;
    struct membership_node self = {cluster_node_id(cluster), cluster_slot(cluster),
                                   cluster->incarnation};
    cluster_expel(cluster, &self, "its mount has failed");
}

bool cluster_is_writing(const struct cluster *cluster)
{
    return cluster->keeps_claim;
}

void cluster_volume_drained(struct cluster *cluster)
{
    CHECK(!cluster_is_writing(cluster));
    if (cluster->presence != NULL && !cluster->is_closing && !SABOTAGE(cluster_failure_untold))
        heartbeat_write_stopped(presence_heartbeat(cluster->presence));
}

void cluster_helper_start(struct cluster *cluster, const char *name, void (*function)(void *),
                          void *argument)
{
    cluster->helpers++;
    coroutine_start(cluster->config.environment->scheduler, name, function, argument);
}

void cluster_helper_ended(struct cluster *cluster)
{
    cluster->helpers--;
    wait_queue_wake_all(cluster->config.environment->scheduler, &cluster->moved);
}

// --- what comes from outside -----------------------------------------------------------------

static void corosync_said(void *context, const struct membership_event *event)
{
    struct cluster *cluster = context;
    if (cluster->membership == NULL || cluster->has_left)
        return;
    if (event->type == MEMBERSHIP_EVENT_DRAINED)
        cluster_history_drained(cluster, &event->drained.node);
    cluster_grace_observe(cluster);
    cluster_event(cluster, event);
}

static void corosync_reloaded(void *context, const struct corosync_config *fresh)
{
    cluster_nodes_reload(context, fresh);
}

static void deliver(void *context, struct dlm_node from, const uint8_t *bytes, size_t length)
{
    struct cluster *cluster = context;
    if (query_exchange_is_frame(bytes, length)) {
        if (cluster->config.query_received != NULL)
            cluster->config.query_received(cluster->config.context, from, bytes, length);
    } else if (!glimpses_receive(cluster->config.volume->glimpses, from, bytes, length) &&
               !cluster_stall_take_report(cluster, from, bytes, length)) {
        dlm_service_frame(cluster->locks, from, bytes, length);
    }
}

static void link_changed(void *context, struct dlm_node peer, bool is_up, uint64_t since_ns)
{
    cluster_watch_link(context, peer, is_up, since_ns);
}

static void expel_life(struct cluster *cluster, struct dlm_node life, const char *reason)
{
    struct cluster_peer *peer = cluster_peer_find(cluster, life.node_id, life.incarnation);
    if (peer == NULL || peer->was_expelled)
        return;
    peer->was_expelled = true;
    struct membership_node node = peer->node;
    cluster_expel(cluster, &node, reason);
}

static void session_lost(void *context, struct dlm_node peer, int error)
{
    expel_life(context, peer, error_text(error));
}

static void send_frame(void *context, struct dlm_node to, const uint8_t *bytes, size_t length)
{
    struct cluster *cluster = context;
    transport_send(cluster->transport, to, bytes, length);
}

int cluster_send_query(struct cluster *cluster, struct dlm_node to, const uint8_t *bytes,
                       size_t length)
{
    return transport_send_optional(cluster->transport, to, bytes, length);
}

static void bad_frame(void *context, struct dlm_node from, int error)
{
    struct cluster *cluster = context;
    log_error(cluster->config.log, -error, "node %u sent a malformed lock message: %s",
              from.node_id, error_text(error));
    expel_life(cluster, from, "it sent a malformed lock message");
}

// The members know that the slot is free: somebody was in it when this LUN was copied.
static void presence_ended(void *context, int error, const char *reason)
{
    struct cluster *cluster = context;
    if (cluster->proves_lun && strcmp(reason, HEARTBEAT_SLOT_TAKEN) == 0)
        cluster_refuse_lun(cluster, error, reason);
    else
        cluster_fail(cluster, error, reason);
}

static void presence_changed(void *context)
{
    cluster_grace_note_progress(context);
    cluster_watch_heartbeats(context);
}

static void shut_out(void *context)
{
    cluster_shut_out(context);
}

// --- building --------------------------------------------------------------------------------

static int open_transport(struct cluster *cluster)
{
    const struct corosync_config *corosync = cluster->corosync_config;
    const struct geometry *geometry = &cluster->config.volume->geometry;
    struct transport_config config = {
        .environment = cluster->config.environment,
        .log = cluster->config.log,
        .nodes = corosync->nodes,
        .node_count = corosync->node_count,
        .port = cluster->config.port,
        .spare_ports = cluster->config.spare_ports,
        .context = cluster,
        .deliver = deliver,
        .link_changed = link_changed,
        .session_lost = session_lost,
    };
    config.hello.sender = (struct dlm_node){corosync->node_id, cluster->incarnation};
    config.hello.version_min = CLUSTER_PROTOCOL_VERSION;
    config.hello.version_max = CLUSTER_PROTOCOL_VERSION;
    config.hello.features_may = CLUSTER_LINK_QUERIES;
    memcpy(config.hello.volume_id, geometry->uuid, 16);
    transport_key_derive(config.key, corosync->key, corosync->key_bytes, geometry->uuid);
    memcpy(cluster->link_key, config.key, sizeof(config.key));
    int result = transport_new(&config, &cluster->transport);
    explicit_bzero(config.key, sizeof(config.key));
    if (result == -EADDRINUSE && config.spare_ports > 0)
        log_error(cluster->config.log, 0,
                  "TCP ports %u to %u are all in use: choose another port with -o port=NUMBER",
                  config.port, config.port + config.spare_ports);
    else if (result == -EADDRINUSE)
        log_error(
            cluster->config.log, 0,
            "TCP port %u is in use: choose another port with -o port=NUMBER, or omit the option",
            config.port);
    else if (result != 0)
        log_error(cluster->config.log, 0, "cannot listen for the other nodes on TCP port %u: %s",
                  cluster->config.port, error_text(result));
    else
        log_notice(cluster->config.log, "listening for the other nodes on TCP port %u",
                   transport_port(cluster->transport));
    return result;
}

static int open_corosync(struct cluster *cluster)
{
    struct corosync_open_config config = {
        .environment = cluster->config.environment,
        .log = cluster->config.log,
        .context = cluster,
        .event = corosync_said,
    };
    memcpy(config.volume_id, cluster->config.volume->geometry.uuid, 16);
    int result = corosync_open(&config, &cluster->corosync);
    if (result != 0)
        return result;
    return corosync_watch_start(config.environment, config.log, corosync_reloaded, cluster,
                                &cluster->corosync_watch);
}

static void make_membership(struct cluster *cluster)
{
    struct membership_config config = {
        .self = corosync_self(cluster->corosync),
        .patience_ns = cluster->config.lease.lease_ns,
        .grace_ns = cluster->config.network_grace_ns,
        .two_node_grace_ns = cluster->config.two_node_grace_ns,
        .is_two_node = cluster->corosync_config->is_two_node,
        .version_min = CLUSTER_PROTOCOL_VERSION,
        .version_max = CLUSTER_PROTOCOL_VERSION_OFFERED,
        .version_ceiling = CLUSTER_PROTOCOL_VERSION_STALLS,
        .features = cluster->reservation_key != 0 ? CLUSTER_FEATURE_RESERVATIONS : 0,
    };
    memcpy(config.volume_id, cluster->config.volume->geometry.uuid, 16);
    cluster->membership = membership_new(&config);
}

static void make_locks(struct cluster *cluster)
{
    struct dlm_service_config config = {
        .self = {cluster->corosync_config->node_id, cluster->incarnation},
        .clock = &cluster->config.volume->clock,
        .environment = cluster->config.environment,
        .send = send_frame,
        .bad_frame = bad_frame,
        .context = cluster,
    };
    cluster->locks = dlm_service_new(&config);
    cluster->config.volume->glimpses = glimpses_new(cluster->config.volume, send_frame, cluster);
}

static int read_survey(struct cluster *cluster)
{
    uint64_t block = 0;
    int result = slot_survey_read(&cluster->survey, cluster->config.device,
                                  cluster->config.environment->scheduler,
                                  &cluster->config.volume->geometry, &block);
    if (result != 0)
        log_error(cluster->config.log, error_is_check(result) ? -result : 0,
                  "%s: block %llu of the slot table: %s: run fsck.lunfs",
                  cluster->config.device->name, (unsigned long long)block, error_text(result));
    lamport_observe(&cluster->config.volume->clock, cluster->survey.lamport_max);
    return result;
}

// The wall clock keeps lives apart even where two join from the same survey, or where one has died
// before its first beat and left no trace; and where that clock lags behind another node's, chance:
//
//   n4, incarnation 8   let in, dies before its first beat; recovered: its slot shows nothing of it
//   n4, incarnation 8   again: the members look for its beat in the first one's slot, for ever
static uint64_t choose_incarnation(struct cluster *cluster)
{
    struct environment *environment = cluster->config.environment;
    uint64_t after = cluster->survey.incarnation_max + 1;
    uint64_t now = (uint64_t)environment_wall_ns(environment) / 1000;
    uint64_t chance = environment_random_u64(environment) % 1000000;
    return (after > now ? after : now) + (SABOTAGE(cluster_life_by_number) ? 0 : chance);
}

static void guard_said(void *argument, unsigned what)
{
    struct cluster *cluster = argument;
    struct guard_message message;
    int result;
    (void)what;
    while ((result = guard_message_receive(cluster->config.guard_socket, &message)) == 1)
        cluster_guard_answered(cluster, &message);
    if (result == -EPIPE) // the guard is gone: this process dies with it
        environment_event_watch_change(cluster->guard_watch, 0);
}

int cluster_presence_start(struct cluster *cluster, uint32_t slot, uint64_t replaced_incarnation)
{
    struct presence_config config = {
        .environment = cluster->config.environment,
        .log = cluster->config.log,
        .gate = cluster->config.volume->gate,
        .geometry = &cluster->config.volume->geometry,
        .lease = cluster->config.lease,
        .luns = cluster->config.luns,
        .measured_io_ms = cluster->config.measured_io_ms,
        .sight = volume_sight(cluster->config.volume, cluster->config.device),
        .device_name = cluster->config.device->name,
        .guard_socket = cluster->config.guard_socket,
        .node_id = cluster->corosync_config->node_id,
        .replaced_incarnation = replaced_incarnation,
        .context = cluster,
        .ended = presence_ended,
        .changed = presence_changed,
    };
    const struct transport_node *self =
        corosync_config_node(cluster->corosync_config, config.node_id);
    memcpy(config.cluster_id, cluster->corosync_config->cluster_id, 16);
    text_copy(config.node_name, sizeof(config.node_name), self->name);
    uint64_t before = cluster->survey.slots[slot].heartbeat.recovered_incarnation;
    int result = presence_start(&config, slot, cluster->incarnation, before, &cluster->presence);
    if (result != 0)
        return result;
    cluster->fence = fence_new(&(struct fence_config){
        .environment = config.environment,
        .heartbeat = presence_heartbeat(cluster->presence),
        .log = config.log,
        .guard_socket = config.guard_socket,
        .has_command = cluster->config.has_fence_command,
        .command_wait_ns = (uint64_t)1000 * 1000 * 1000,
        .command_ns = cluster->config.command_ns,
        .lease_ns = config.lease.lease_ns,
        .context = cluster,
        .fenced = cluster_recovery_fenced,
        .shut_out = shut_out,
    });
    return 0;
}

static void forget_fence(struct cluster *cluster)
{
    fence_free(cluster->fence);
    cluster->fence = NULL;
}

static void watch_guard(struct cluster *cluster)
{
    if (cluster->config.guard_socket >= 0)
        cluster->guard_watch =
            environment_event_watch_fd(cluster->config.environment, cluster->config.guard_socket,
                                       ENVIRONMENT_READABLE, guard_said, cluster);
}

// --- joining ---------------------------------------------------------------------------------

static void ask_to_join(struct cluster *cluster)
{
    struct membership_event event = {
        .type = MEMBERSHIP_EVENT_JOIN,
        .join =
            {
                .incarnation = cluster->incarnation,
                .slot_wish = MEMBERSHIP_NO_SLOT,
                .slot_count = cluster->config.volume->geometry.slot_count,
                .port = transport_port(cluster->transport),
            },
    };
    uint32_t wish;
    if (slot_survey_choose(&cluster->survey, cluster->corosync_config->node_id, &wish) == 0)
        event.join.slot_wish = wish;
    cluster_event(cluster, &event);
}

static bool has_dead_of_earlier_life(const struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    for (uint32_t i = 0; i < view->dead_count; i++) {
        if (view->dead[i].pid == 0 && view->dead[i].phase != MEMBERSHIP_RECOVERED)
            return true;
    }
    return false;
}

// A mount begins when all who died before this life of the cluster are recovered: nobody of it
// knows what they held.
static int wait_until_running(struct cluster *cluster)
{
    while (cluster->failure == 0 && (!cluster->runs || !cluster->has_view))
        wait_queue_wait(cluster->config.environment->scheduler, &cluster->moved);
    bool waits = cluster->failure == 0 && has_dead_of_earlier_life(cluster);
    int result = waits ? lun_move_check_joiner(cluster->config.volume) : 0;
    if (result != 0)
        return result;
    while (cluster->failure == 0 &&
           (!cluster->runs || !cluster->has_view || has_dead_of_earlier_life(cluster)))
        wait_queue_wait(cluster->config.environment->scheduler, &cluster->moved);
    return cluster->failure;
}

int cluster_join(struct cluster *cluster)
{
    int result = corosync_config_read(cluster->corosync_config, cluster->config.log);
    if (result == 0)
        result = read_survey(cluster);
    if (result != 0)
        return result;
    cluster_nodes_report_names(cluster);
    cluster_history_load(cluster);
    cluster->incarnation = choose_incarnation(cluster);
    watch_guard(cluster);
    result = cluster_reservation_register(cluster);
    if (result == 0)
        result = open_transport(cluster);
    if (result == 0)
        result = open_corosync(cluster);
    if (result != 0)
        return result;
    corosync_config_wipe(cluster->corosync_config);
    make_membership(cluster);
    make_locks(cluster);
    cluster_watch_start(cluster);
    ask_to_join(cluster);
    result = wait_until_running(cluster);
    return result == 0 ? cluster_reservation_check(cluster) : result;
}

struct cluster *cluster_new(const struct cluster_config *config)
{
    struct cluster *cluster = calloc(1, sizeof(*cluster));
    CHECK(cluster != NULL);
    cluster->config = *config;
    cluster->corosync_config = calloc(1, sizeof(*cluster->corosync_config));
    CHECK(cluster->corosync_config != NULL);
    cluster->deadline.fire = deadline_passed;
    wait_queue_init(&cluster->moved);
    return cluster;
}

uint32_t cluster_slot(const struct cluster *cluster)
{
    return presence_slot(cluster->presence);
}

uint64_t cluster_incarnation(const struct cluster *cluster)
{
    return cluster->incarnation;
}

uint32_t cluster_node_id(const struct cluster *cluster)
{
    return cluster->corosync_config->node_id;
}

bool cluster_is_founder(const struct cluster *cluster)
{
    return cluster->is_founder;
}

struct dlm_service *cluster_locks(struct cluster *cluster)
{
    return cluster->locks;
}

// --- leaving ---------------------------------------------------------------------------------

static void wait_for_helpers(struct cluster *cluster)
{
    while (cluster->helpers > 0)
        wait_queue_wait(cluster->config.environment->scheduler, &cluster->moved);
}

static void cluster_free(struct cluster *cluster)
{
    cluster->is_closing = true;
    wait_for_helpers(cluster);
    cluster_watch_stop(cluster);
    cluster_history_stop(cluster);
    environment_timer_disarm(cluster->config.environment, &cluster->deadline);
    if (cluster->guard_watch != NULL)
        environment_event_unwatch(cluster->guard_watch);
    if (cluster->corosync_watch != NULL)
        corosync_watch_stop(cluster->corosync_watch);
    if (cluster->corosync != NULL)
        corosync_close(cluster->corosync);
    if (cluster->transport != NULL)
        transport_free(cluster->transport);
    if (cluster->locks != NULL)
        dlm_service_free(cluster->locks);
    glimpses_free(cluster->config.volume->glimpses);
    cluster->config.volume->glimpses = NULL;
    if (cluster->membership != NULL)
        membership_free(cluster->membership);
    membership_effects_deinit(&cluster->effects);
    corosync_config_wipe(cluster->corosync_config);
    explicit_bzero(cluster->link_key, sizeof(cluster->link_key));
    free(cluster->corosync_config);
    free(cluster);
}

//   A  RECOVERED(B): works through B's orphans, holds their list
//   A  umount: volume_stop gives back all locks                      and one of them is held
//   A  has frozen the volume; RECOVERED(B): its orphans wait for the thaw; umount waits for them
void cluster_volume_stops(struct cluster *cluster)
{
    cluster->volume_is_stopped = true;
    if (cluster->config.volume->freeze != NULL)
        freeze_stop(cluster->config.volume->freeze);
    while (cluster->volume_users > 0 && !SABOTAGE(cluster_stop_under_orphans))
        wait_queue_wait(cluster->config.environment->scheduler, &cluster->moved);
}

// 'left' is durable on the LUN before the group hears of it (rule 28); until the group has heard,
// this node still answers as a master.
int cluster_leave(struct cluster *cluster)
{
    cluster->is_closing = true;
    wait_for_helpers(cluster);
    int result = cluster_claim_release(cluster);
    struct presence *presence = cluster->presence;
    forget_fence(cluster);
    cluster->presence = NULL;
    int stopped = presence_stop(presence);
    if (result == 0)
        result = stopped;
    cluster_simple_event(cluster, MEMBERSHIP_EVENT_LEAVE);
    while (!cluster->has_left && cluster->failure == 0)
        wait_queue_wait(cluster->config.environment->scheduler, &cluster->moved);
    corosync_leave(cluster->corosync);
    cluster_free(cluster);
    return result;
}

void cluster_abandon(struct cluster *cluster)
{
    cluster->is_closing = true;
    wait_for_helpers(cluster);
    struct presence *presence = cluster->presence;
    if (presence != NULL) {
        forget_fence(cluster);
        cluster->presence = NULL; // views still come, and it carries out no orders any more
        presence_abandon(presence);
    }
    cluster_free(cluster);
}
