// SPDX-License-Identifier: Apache-2.0
// The hosts of the corosync cluster, mounted or not, and how a running mount follows changes of
// the node list and of the key (rule 58).
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/cluster/cluster_state.h"

// Without quorum this node cannot tell a host that is down from one that it is cut off from.
bool cluster_sees_node(const struct cluster *cluster, uint32_t node_id)
{
    return cluster->corosync != NULL &&
           (!cluster->runs || corosync_sees(cluster->corosync, node_id));
}

const char *cluster_node_name(const struct cluster *cluster, uint32_t node_id)
{
    const struct transport_node *node = corosync_config_node(cluster->corosync_config, node_id);
    return node != NULL ? node->name : "unknown node";
}

const char *cluster_own_name(const struct cluster *cluster)
{
    return cluster_node_name(cluster, cluster_node_id(cluster));
}

void cluster_nodes_report_names(const struct cluster *cluster)
{
    const struct corosync_config *config = cluster->corosync_config;
    if (cluster->config.node_named == NULL)
        return;
    for (uint32_t i = 0; i < config->node_count; i++)
        cluster->config.node_named(cluster->config.context, config->nodes[i].node_id,
                                   config->nodes[i].name);
}

// --- reload ----------------------------------------------------------------------------------

static void update_links(struct cluster *cluster, const struct corosync_config *fresh)
{
    const struct corosync_config *config = cluster->corosync_config;
    uint8_t key[TRANSPORT_KEY_BYTES];
    if (SABOTAGE(cluster_reload_ignored))
        return;
    transport_set_nodes(cluster->transport, config->nodes, config->node_count);
    transport_key_derive(key, fresh->key, fresh->key_bytes, cluster->config.volume->geometry.uuid);
    if (memcmp(key, cluster->link_key, sizeof(key)) != 0) {
        memcpy(cluster->link_key, key, sizeof(key));
        transport_set_key(cluster->transport, cluster->link_key);
        log_notice(cluster->config.log,
                   "corosync's key has changed: lock connections use the new key");
    }
    explicit_bzero(key, sizeof(key));
}

static bool is_in_view(const struct cluster *cluster, uint32_t node_id)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (view->members[i].node_id == node_id)
            return true;
    }
    for (uint32_t i = 0; i < view->dead_count; i++) {
        if (view->dead[i].node_id == node_id)
            return true;
    }
    return false;
}

// A host that is removed while it has the volume mounted stays in the list until the next reload:
// the fence command needs its name.
static void take_nodes(struct cluster *cluster, const struct corosync_config *fresh)
{
    struct corosync_config *config = cluster->corosync_config;
    struct corosync_config *before = memory_new(sizeof(*before));
    *before = *config;
    config->node_count = fresh->node_count;
    for (uint32_t i = 0; i < fresh->node_count; i++) {
        const struct transport_node *known = corosync_config_node(before, fresh->nodes[i].node_id);
        // The name service may be down now. Corosync does not let an address change in place.
        bool is_unresolved = known != NULL && fresh->nodes[i].address_count == 0;
        config->nodes[i] = is_unresolved ? *known : fresh->nodes[i];
        if (known == NULL)
            log_notice(cluster->config.log, "node %u (%s) was added to corosync's node list",
                       fresh->nodes[i].node_id, fresh->nodes[i].name);
    }
    for (uint32_t i = 0; i < before->node_count; i++) {
        const struct transport_node *node = &before->nodes[i];
        if (corosync_config_node(fresh, node->node_id) != NULL)
            continue;
        log_notice(cluster->config.log, "node %u (%s) was removed from corosync's node list",
                   node->node_id, node->name);
        if (is_in_view(cluster, node->node_id) && config->node_count < MEMBERSHIP_NODES_MAX)
            config->nodes[config->node_count++] = *node;
    }
    free(before);
}

void cluster_nodes_reload(struct cluster *cluster, const struct corosync_config *fresh)
{
    struct corosync_config *config = cluster->corosync_config;
    if (fresh->node_id != config->node_id) {
        log_warning(cluster->config.log,
                    "this host's node ID has changed from %u to %u: unmount and mount again",
                    config->node_id, fresh->node_id);
        return;
    }
    take_nodes(cluster, fresh);
    cluster_history_reloaded(cluster, fresh);
    cluster_nodes_report_names(cluster);
    update_links(cluster, fresh);
    if (fresh->is_two_node == config->is_two_node)
        return;
    log_notice(cluster->config.log, "corosync's two_node is now %s",
               fresh->is_two_node ? "on" : "off");
    config->is_two_node = fresh->is_two_node;
    struct membership_event event = {.type = MEMBERSHIP_EVENT_RECONFIGURED,
                                     .is_two_node = fresh->is_two_node};
    cluster_event(cluster, &event);
}

// --- the cluster id --------------------------------------------------------------------------

static bool adopt_from(struct cluster *cluster, const struct slot_survey *survey)
{
    for (uint32_t slot = 0; slot < survey->slot_count; slot++) {
        const struct heartbeat_content *heartbeat = &survey->slots[slot].heartbeat;
        if (!survey->slots[slot].is_in_use ||
            !membership_has_member(cluster->membership, heartbeat->node_id, heartbeat->incarnation))
            continue;
        memcpy(cluster->corosync_config->cluster_id, heartbeat->cluster_id,
               sizeof(heartbeat->cluster_id));
        return true;
    }
    return false;
}

// The founder derives the id from the cluster's name and key. It then stays the same for as long
// as any node is mounted, because each member may come to keep the claim that carries it. If no
// member's heartbeat is here, this is another LUN, which the joiner's proof will find.
int cluster_nodes_adopt_id(struct cluster *cluster)
{
    if (SABOTAGE(cluster_id_from_key) || adopt_from(cluster, &cluster->survey))
        return 0;
    struct slot_survey *survey = memory_new(sizeof(*survey));
    uint64_t block = 0;
    int result =
        slot_survey_read(survey, cluster->config.device, cluster->config.environment->scheduler,
                         &cluster->config.volume->geometry, &block);
    if (result == 0)
        adopt_from(cluster, survey);
    free(survey);
    return result;
}
