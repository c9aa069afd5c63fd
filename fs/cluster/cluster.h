// SPDX-License-Identifier: Apache-2.0
// This node's part in the cluster of a volume: corosync, the membership machine, the presence on
// the LUN, the links to the peers and the lock service, wired together.
//
//   cluster_new     nothing yet but something to ask (cluster_status_get)
//   cluster_join    corosync ─► (found: claim, survey) or (joiner: a slot, proof of the same LUN)
//                   ─► first view ─► all who died before us recovered ─► returns, running
//   views come and go; suspend and resume move the gate
//   cluster_leave   FREE durable ─► the others know ─► out of the group
//
// All on the core's thread; the functions that wait are called from a coroutine.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "base/block/reservation.h"
#include "base/runtime/environment.h"
#include "dlm/dlm.h"
#include "fs/cluster/fencing/lease.h"
#include "fs/format/fence_history.h"
#include "fs/volume/volume.h"

struct cluster;
struct dlm_service;
struct text;

struct cluster_config {
    struct environment *environment; // a real one
    struct log *log;
    struct volume *volume;             // new, not started
    struct block_device *device;       // the LUN itself, for the claim
    struct block_device *gated_device; // what the volume uses: told when the gate moves
    const struct lun_map *luns;        // the worker's description of each LUN
    int guard_socket;                  // -1: none
    uint16_t port;                     // of the lock traffic; 0: any
    uint16_t spare_ports;              // how many ports after `port` to try if it is in use
    uint64_t network_grace_ns;         // rule 57; 0: none
    uint64_t two_node_grace_ns;        // replaces it while corosync has two_node; 0: it does not
    bool has_fence_command;
    bool allows_lease; // lease fencing is safe on this device, or the administrator said so
    enum reservation_use reservations;
    bool is_multipath;   // some LUN is a device-mapper multipath map
    uint64_t command_ns; // how long this host lets the LUN work on one command
    struct lease_config lease;
    const _Atomic uint32_t *measured_io_ms; // as in presence_config
    uint64_t stall_grace_ns;  // how long a member whose LUN is stalled may block other nodes
    bool keeps_fence_history; // on the LUN; else `lunfs nodes` shows only what this node has seen
    void *context;
    // This node's life in the cluster is over; the volume has failed by then.
    void (*ended)(void *context, int error);
    // Called for each host of corosync's node list whenever the list is read. May be NULL.
    void (*node_named)(void *context, uint32_t node_id, const char *name);
    // A frame of fs/query/query_exchange.h has come. May be NULL.
    void (*query_received)(void *context, struct dlm_node from, const uint8_t *bytes,
                           size_t length);
};

// Never NULL. To be freed by cluster_leave or cluster_abandon.
struct cluster *cluster_new(const struct cluster_config *config);
// Joins, once: 0 with the gate open, a slot, and a lock service ready for volume_start. Errors are
// those of errors.def, each logged where it was born; cluster_abandon is what is left to do then.
// Waits, without bound for quorum and for the recovery of others.
int cluster_join(struct cluster *cluster);

uint32_t cluster_slot(const struct cluster *cluster);
uint64_t cluster_incarnation(const struct cluster *cluster);
uint32_t cluster_node_id(const struct cluster *cluster);
// As corosync's node list has it; valid until the caller waits.
const char *cluster_own_name(const struct cluster *cluster);
// Whether corosync runs on that node and is connected with ours, mounted or not.
bool cluster_sees_node(const struct cluster *cluster, uint32_t node_id);
// The first node of this cluster's life: nobody else was mounted.
bool cluster_is_founder(const struct cluster *cluster);
struct dlm_service *cluster_locks(struct cluster *cluster);
// After cluster_join, with the LUN open and before it is used: this node's slot lock on it, and its
// key, if it has one on the others. `is_new`: no other node has it yet, and all other keys go. 0,
// or why it cannot be had. Waits.
int cluster_lun_joins(struct cluster *cluster, uint32_t number, int descriptor, bool is_new);
// Gives the key back. Waits.
void cluster_lun_leaves(struct cluster *cluster, uint32_t number);

// Before volume_stop: a freeze of this node is over, and the cluster's own work on the volume
// (orphans of a node that was recovered here) has ended, and none is begun any more. Waits.
void cluster_volume_stops(struct cluster *cluster);
// The volume has failed by itself (volume_config.failed): what this node held is of no use to it
// any more, so the others are asked to go on without it, though it may beat for ever (rule 20):
//
//   n1   journal: EIO ─► fails ─► expel(n1) ─► drained: beats STOPPED, for the last time
//   n2                 lock? ····· view n2 ─ fence ─ STOPPED seen: over ─ replay ─► lock
//
void cluster_volume_failed(struct cluster *cluster);
// ... and nothing of the volume is in flight to the LUN any more: a fence need not wait for the
// lease. Nothing, if the cluster itself is still writing (cluster_is_writing).
void cluster_volume_drained(struct cluster *cluster);
bool cluster_is_writing(const struct cluster *cluster);
// The LUN has refused a write of this life: others have fenced it, so it ends for good.
void cluster_shut_out(struct cluster *cluster);
// The clean leave, after volume_stop. Frees the cluster. 0 or an error. Waits.
int cluster_leave(struct cluster *cluster);
// After a failure and volume_abandon, or a join that the caller gives up. Frees the cluster.
void cluster_abandon(struct cluster *cluster);

// An administrator vouches that a node is down, or wants one out. 0; -ENOENT: no such node, or no
// fence under way against it; -EBUSY: this node does not run; -ENXIO: the node has left corosync,
// and this one lacks the LUN.
int cluster_fence_confirm(struct cluster *cluster, const char *node);
int cluster_fence(struct cluster *cluster, const char *node);

// Sends a frame of fs/query/query_exchange.h to a member. Results as transport_send_optional.
int cluster_send_query(struct cluster *cluster, struct dlm_node to, const uint8_t *bytes,
                       size_t length);

// For `lunfs nodes`.
enum { CLUSTER_WHY_BYTES = 512, CLUSTER_MEANS_BYTES = 64 };
struct cluster_node_status {
    char name[FORMAT_NODE_NAME_BYTES];
    uint32_t node_id;
    uint32_t slot;
    uint64_t incarnation;
    const char *state; // constant: "running", "suspended", "dead: being fenced" ...
    uint64_t heartbeat_age_ms;
    bool is_self;
    bool is_member;
    bool is_being_fenced;        // it has failed and may still write
    bool is_absent;              // a member that corosync does not see
    uint64_t connected_ms;       // since another member joined or returned; 0: unknown
    bool is_stalled;             // a member that cannot reach the LUN
    uint16_t port, protocol_max; // of a member: its lock port and its newest cluster protocol
};
struct cluster_status {
    uint64_t epoch;
    bool is_running;
    bool may_continue; // it lacks only quorum, and the missing members are silent (rule 151)
    uint64_t
        fence_ms; // by this node's settings, the others may need so long to fence a silent node
    uint64_t lease_fence_ms;          // the part of that which a fence by lease takes
    char means[CLUSTER_MEANS_BYTES];  // by which nodes are fenced: "reservation, command"
    char warnings[CLUSTER_WHY_BYTES]; // why fencing is weaker than it could be, lines
    uint32_t node_count;
    struct cluster_node_status nodes[FORMAT_SLOT_COUNT_MAX * 2];
    uint32_t fenced_count;
    struct fenced_host fenced[FENCE_HISTORY_RECORDS_MAX]; // dead hosts that are not in `nodes`
    char why[CLUSTER_WHY_BYTES]; // why the cluster waits, lines; empty: it does not
};
// At any time after cluster_new, while it joins above all.
void cluster_status_get(struct cluster *cluster, struct cluster_status *status);
