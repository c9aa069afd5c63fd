// SPDX-License-Identifier: Apache-2.0
// A member's copy of the fence history (fs/format/fence_history.h), which `lunfs nodes` shows.
// For the files of the cluster only. No function but cluster_history_load waits, and recovery never
// waits for the history.
#pragma once

#include "base/runtime/environment.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/cluster/membership/membership.h"
#include "fs/format/fence_history.h"

struct cluster;
struct cluster_status;
struct corosync_config;

struct cluster_history {
    struct fence_history known;  // to this node
    struct fence_history stored; // on the LUN, as last read or written
    struct {
        enum fence_cause cause; // of the fence that this node has started against the slot
        uint64_t drained_incarnation, drained_time_s; // the latest report of a guard
    } slots[MEMBERSHIP_SLOTS_MAX];
    struct environment_timer timer;
    uint64_t delay_ns; // before the next repetition
    bool is_syncing, wants_sync;
    bool has_own_fence; // that is not stored yet
};

// Reads the history, after the slot survey and before the incarnation is chosen. An error is logged
// and does not fail the mount. Waits.
void cluster_history_load(struct cluster *cluster);
// After the cluster's helpers have ended.
void cluster_history_stop(struct cluster *cluster);

// For the effects VIEW, FENCE and RECOVERED, in this order.
void cluster_history_view(struct cluster *cluster, const struct membership_effect *effect);
void cluster_history_fencing(struct cluster *cluster, const struct membership_effect *effect);
void cluster_history_recovered(struct cluster *cluster, const struct membership_effect *effect);

// This node has fenced `node`.
void cluster_history_fenced(struct cluster *cluster, const struct membership_node *node,
                            enum fence_method method);
// This node has taken over `slot` from the user that the survey shows.
void cluster_history_took_over(struct cluster *cluster, uint32_t slot);
// The guard of `node` has reported that its I/O has drained.
void cluster_history_drained(struct cluster *cluster, const struct membership_node *node);
// Corosync has reloaded its configuration as `fresh`.
void cluster_history_reloaded(struct cluster *cluster, const struct corosync_config *fresh);

// Whether others have fenced this host since it last had the volume mounted.
bool cluster_history_has_self(const struct cluster *cluster);
// Adds the fenced hosts that are not among the status's nodes.
void cluster_history_status(const struct cluster *cluster, struct cluster_status *status);
