// SPDX-License-Identifier: Apache-2.0
// Only the fencing node knows the method, and the membership messages have no place for it, so it
// reaches the other nodes through the LUN:
//
//   n1  fences n3 ── writes its history block ── FENCED ── replay ── RECOVERED
//   n2                                                               notes n3, method unknown
//   n2                                                               reads all blocks: by lease
//
// The write runs beside the replay and can lose that race, so the read is repeated a few times. If
// n1 dies first or runs a release without a history, n2 stores its own record. A cluster in which
// nothing happens does no I/O for the history (rule 72).
#include "fs/cluster/cluster_history.h"

#include <stddef.h>

#include "base/check.h"
#include "base/error.h"
#include "fs/cluster/cluster_state.h"
#include "fs/format/fence_history_store.h"

// The reads are repeated after 0.25, 1, 4 and 16 s.
#define DELAY_NS_FIRST ((uint64_t)250 * 1000 * 1000)
#define DELAY_NS_LAST  (64 * DELAY_NS_FIRST)
enum { DELAY_FACTOR = 4 };

// --- records that no longer apply ------------------------------------------------------------

static void clear_unlisted(struct fence_history *history, const struct corosync_config *config)
{
    for (uint32_t i = 0; i < history->count; i++) {
        const struct fence_record *record = &history->records[i];
        if (corosync_config_node(config, record->node_id) == NULL)
            fence_history_clear(history, record->node_id, record->incarnation);
    }
}

static void clear_outdated(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    struct fence_history *known = &cluster->history.known;
    for (uint32_t i = 0; i < view->member_count; i++)
        fence_history_note_mount(known, view->members[i].node_id, view->members[i].incarnation);
    clear_unlisted(known, cluster->corosync_config);
}

static bool has_fenced_host(const struct fence_history *history)
{
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->records[i].method != FENCE_RECORD_CLEARED)
            return true;
    }
    return false;
}

// --- the LUN ---------------------------------------------------------------------------------

static void warn(const struct cluster *cluster, const char *action, int error)
{
    if (cluster->failure == 0 && !gate_has_ended(cluster->config.volume->gate))
        log_warning(cluster->config.log,
                    "%s: cannot %s the fence history: %s; 'lunfs nodes' may omit failed hosts",
                    cluster->config.device->name, action, error_text(error));
}

static void load(struct cluster *cluster, struct block_device *device)
{
    struct cluster_history *history = &cluster->history;
    history->stored.count = 0;
    int result = fence_history_load(&history->stored, device, cluster->config.volume->scheduler,
                                    &cluster->config.volume->geometry);
    if (result != 0)
        warn(cluster, "read", result);
    fence_history_merge(&history->known, &history->stored);
}

// The recovery device admits the write only under this node's lease, so the slot is still its own.
static void save_if_changed(struct cluster *cluster)
{
    struct cluster_history *history = &cluster->history;
    struct volume *volume = cluster->config.volume;
    history->has_own_fence = false;
    if (fence_history_equal(&history->known, &history->stored))
        return;
    history->stored = history->known;
    int result = fence_history_save(&history->stored, volume->recovery_device, volume->scheduler,
                                    &volume->geometry, cluster_slot(cluster));
    if (result != 0)
        warn(cluster, "write", result);
}

static void start_sync(struct cluster *cluster);

static void repeat(struct environment_timer *timer)
{
    start_sync((struct cluster *)(void *)((char *)timer - offsetof(struct cluster, history.timer)));
}

static void plan_repetition(struct cluster *cluster)
{
    struct cluster_history *history = &cluster->history;
    struct environment *environment = cluster->config.environment;
    bool is_due = history->delay_ns == DELAY_NS_FIRST ||
                  (history->delay_ns <= DELAY_NS_LAST && has_fenced_host(&history->known));
    if (!is_due)
        return;
    history->timer.fire = repeat;
    environment_timer_arm(environment, &history->timer,
                          environment_boot_ns(environment) + history->delay_ns);
    history->delay_ns *= DELAY_FACTOR;
}

// An unmount waits for this helper, so a node that leaves at once still stores what it knows.
static void sync_with_lun(void *argument)
{
    struct cluster *cluster = argument;
    struct cluster_history *history = &cluster->history;
    while (history->wants_sync && cluster->failure == 0) {
        history->wants_sync = false;
        if (history->has_own_fence)
            save_if_changed(cluster);
        if (!cluster->is_closing)
            load(cluster, cluster->config.volume->recovery_device);
        clear_outdated(cluster);
        save_if_changed(cluster);
    }
    history->is_syncing = false;
    plan_repetition(cluster);
    cluster_helper_ended(cluster);
}

static void start_sync(struct cluster *cluster)
{
    struct cluster_history *history = &cluster->history;
    if (!cluster->config.keeps_fence_history || cluster->presence == NULL || cluster->is_closing ||
        cluster->failure != 0 || membership_view_get(cluster->membership)->epoch == 0)
        return;
    history->wants_sync = true;
    if (history->is_syncing)
        return;
    history->is_syncing = true;
    cluster_helper_start(cluster, "fence history", sync_with_lun, cluster);
}

static void changed(struct cluster *cluster)
{
    clear_outdated(cluster);
    cluster->history.delay_ns = DELAY_NS_FIRST;
    start_sync(cluster);
}

// The heartbeats show the hosts that have returned with a release that keeps no history.
void cluster_history_load(struct cluster *cluster)
{
    struct fence_history *known = &cluster->history.known;
    struct slot_survey *survey = &cluster->survey;
    if (!cluster->config.keeps_fence_history)
        return;
    load(cluster, cluster->config.device);
    for (uint32_t slot = 0; slot < survey->slot_count; slot++) {
        const struct heartbeat_content *beat = &survey->slots[slot].heartbeat;
        fence_history_note_heartbeat(known, beat->node_id, beat->incarnation,
                                     beat->recovered_incarnation);
    }
    clear_unlisted(known, cluster->corosync_config);
    // This mount must count as later than every record, even if the clock has been set back.
    if (survey->incarnation_max < fence_history_incarnation_max(known))
        survey->incarnation_max = fence_history_incarnation_max(known);
}

void cluster_history_stop(struct cluster *cluster)
{
    environment_timer_disarm(cluster->config.environment, &cluster->history.timer);
}

// --- events ----------------------------------------------------------------------------------

static uint64_t now_s(const struct cluster *cluster)
{
    return (uint64_t)environment_wall_ns(cluster->config.environment) / 1000000000;
}

static const char *name_of(const struct cluster *cluster, uint32_t node_id)
{
    const struct transport_node *node = corosync_config_node(cluster->corosync_config, node_id);
    return node != NULL ? node->name : "";
}

static struct fence_record record_of(const struct cluster *cluster,
                                     const struct membership_node *node)
{
    struct fence_record record = {
        .incarnation = node->incarnation,
        .time_s = now_s(cluster),
        .node_id = node->node_id,
        .method = FENCE_RECORD_UNKNOWN,
    };
    fence_record_set_name(&record, name_of(cluster, node->node_id));
    return record;
}

static void add_own_fence(struct cluster *cluster, const struct membership_node *node,
                          enum fence_method method, enum fence_cause cause)
{
    static const enum fence_record_method methods[] = {
        [FENCE_METHOD_NONE] = FENCE_RECORD_UNKNOWN,
        [FENCE_METHOD_DRAINED] = FENCE_RECORD_DRAINED,
        [FENCE_METHOD_COMMAND] = FENCE_RECORD_COMMAND,
        [FENCE_METHOD_CONFIRMED] = FENCE_RECORD_CONFIRMED,
        [FENCE_METHOD_LEASE] = FENCE_RECORD_LEASE,
        [FENCE_METHOD_RESERVATION] = FENCE_RECORD_RESERVATION,
    };
    CHECK(method < sizeof(methods) / sizeof(methods[0]));
    struct fence_record record = record_of(cluster, node);
    record.method = methods[method];
    record.cause = cause;
    record.fencer_node_id = cluster_node_id(cluster);
    fence_history_add(&cluster->history.known, &record);
    cluster->history.has_own_fence = true;
    cluster->statistics.fences++;
    changed(cluster);
}

// While no host is shown as fenced, only the node that joins has something to read.
void cluster_history_view(struct cluster *cluster, const struct membership_effect *effect)
{
    (void)effect;
    if (!cluster->has_view || has_fenced_host(&cluster->history.known))
        changed(cluster);
}

void cluster_history_fencing(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    const struct membership_node *node = &effect->fence.node;
    enum fence_cause cause =
        effect->fence.is_node_up ? FENCE_CAUSE_DAEMON_STOPPED : FENCE_CAUSE_LEFT_CLUSTER;
    for (uint32_t i = 0; i < view->dead_count; i++) {
        const struct membership_dead *dead = &view->dead[i];
        if (dead->slot == node->slot && dead->incarnation == node->incarnation && dead->pid == 0)
            cause = FENCE_CAUSE_COLD_START;
    }
    cluster->history.slots[node->slot].cause = cause;
}

void cluster_history_fenced(struct cluster *cluster, const struct membership_node *node,
                            enum fence_method method)
{
    add_own_fence(cluster, node, method, cluster->history.slots[node->slot].cause);
}

void cluster_history_took_over(struct cluster *cluster, uint32_t slot)
{
    const struct heartbeat_content *before = &cluster->survey.slots[slot].heartbeat;
    const struct membership_node node = {before->node_id, slot, before->incarnation};
    add_own_fence(cluster, &node,
                  cluster->reservation_key != 0 ? FENCE_METHOD_RESERVATION : FENCE_METHOD_LEASE,
                  FENCE_CAUSE_COLD_START);
}

void cluster_history_drained(struct cluster *cluster, const struct membership_node *node)
{
    CHECK(node->slot < MEMBERSHIP_SLOTS_MAX);
    cluster->history.slots[node->slot].drained_incarnation = node->incarnation;
    cluster->history.slots[node->slot].drained_time_s = now_s(cluster);
}

// A guard's report needs no fencing node, so every member records it. The record of a node that has
// fenced by another method wins over this one.
void cluster_history_recovered(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_node *node = &effect->node;
    struct cluster_history *history = &cluster->history;
    struct fence_record record = record_of(cluster, node);
    if (history->slots[node->slot].drained_incarnation == node->incarnation) {
        record.method = FENCE_RECORD_DRAINED;
        record.cause = FENCE_CAUSE_DAEMON_STOPPED;
        record.time_s = history->slots[node->slot].drained_time_s;
    }
    fence_history_add(&history->known, &record);
    changed(cluster);
}

// A removed host that is still in the view also stays in this node's node list (cluster_nodes.c),
// so the record that it may yet get is cleared in advance.
void cluster_history_reloaded(struct cluster *cluster, const struct corosync_config *fresh)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    struct fence_history *known = &cluster->history.known;
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (corosync_config_node(fresh, view->members[i].node_id) == NULL)
            fence_history_clear(known, view->members[i].node_id, view->members[i].incarnation);
    }
    for (uint32_t i = 0; i < view->dead_count; i++) {
        if (corosync_config_node(fresh, view->dead[i].node_id) == NULL)
            fence_history_clear(known, view->dead[i].node_id, view->dead[i].incarnation);
    }
    changed(cluster);
}

// --- status ----------------------------------------------------------------------------------

static bool is_listed(const struct cluster_status *status, uint32_t node_id)
{
    for (uint32_t i = 0; i < status->node_count; i++) {
        if (status->nodes[i].node_id == node_id)
            return true;
    }
    return false;
}

bool cluster_history_has_self(const struct cluster *cluster)
{
    const struct fence_history *known = &cluster->history.known;
    for (uint32_t i = 0; i < known->count; i++) {
        if (known->records[i].node_id == cluster_node_id(cluster))
            return known->records[i].method != FENCE_RECORD_CLEARED;
    }
    return false;
}

void cluster_history_status(const struct cluster *cluster, struct cluster_status *status)
{
    const struct fence_history *known = &cluster->history.known;
    for (uint32_t i = 0; i < known->count; i++) {
        const struct fence_record *record = &known->records[i];
        if (record->method == FENCE_RECORD_CLEARED || is_listed(status, record->node_id) ||
            record->node_id == cluster_node_id(cluster))
            continue;
        struct fenced_host *host = &status->fenced[status->fenced_count++];
        host->record = *record;
        text_copy(host->name, sizeof(host->name), name_of(cluster, record->node_id));
        text_copy(host->fencer_name, sizeof(host->fencer_name),
                  name_of(cluster, record->fencer_node_id));
    }
}
