// SPDX-License-Identifier: Apache-2.0
// What the files of the cluster share; for them alone.
#pragma once

#include "base/runtime/coroutine.h"
#include "dlm/transport/transport.h"
#include "fs/admin/slots.h"
#include "fs/cluster/cluster.h"
#include "fs/cluster/cluster_history.h"
#include "fs/cluster/fencing/claim.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/cluster/fencing/heartbeat.h"
#include "fs/cluster/membership/membership.h"
#include "fs/cluster/membership/membership_corosync.h"
#include "fs/cluster/node_statistics.h"
#include "fs/cluster/presence.h"
#include "fs/locks/dlm_service.h"

enum {
    // Every view is raised to version 2 at once, and all nodes behave as that says. A founder of
    // release 0.4.0 begins at version 1, and would refuse a joiner that does not offer it.
    CLUSTER_PROTOCOL_VERSION = 1,
    CLUSTER_PROTOCOL_VERSION_STALLS = 2,
    // A node that offers it knows the frames of fs/locks/glimpse, unlike one of release 0.4.0. No
    // view is raised to it, so such a node can still join.
    CLUSTER_PROTOCOL_VERSION_OFFERED = 3,
    CLUSTER_TICK_NS = 250 * 1000 * 1000,
    CLUSTER_EVENTS_MAX = 256,
    // A dead incarnation stays until a view comes without it. The node's next one may be a joiner
    // meanwhile, and that view may bring a third.
    CLUSTER_PEERS_MAX = 3 * MEMBERSHIP_NODES_MAX,
    // Bits of the membership's features: what all members have is switched on.
    CLUSTER_FEATURE_RESERVATIONS = 1 << 0, // a key on the LUN
    // Bits of the hello's features_may: release 0.4.0 asks only a node that has this one.
    CLUSTER_LINK_QUERIES = 1 << 0, // fs/query/query_exchange.h
};
#define CLUSTER_LINK_PATIENCE_NS ((uint64_t)3000 * 1000 * 1000) // rule 20

// A member whose beats this node was asked to see, or a link that it watches.
struct cluster_peer {
    struct membership_node node;
    bool is_in_view;
    bool is_joiner;       // LUN_SEEN is still owed
    uint32_t count_first; // changes of its heartbeat when the watch began
    // So many changes show that it has beaten since this node's last outage of the LUN, and since
    // it left corosync's group.
    uint32_t count_after_outage, count_after_leaving;
    bool link_is_up;
    bool link_down_told;
    uint64_t link_since_ns;
    uint64_t returned_ns;       // when it became known, or its last grace period ended
    uint64_t stall_reported_ns; // its latest stall report; 0: none
    uint64_t blocking_since_ns; // since when those say that it blocks others; 0: they do not
    bool is_stalled;
    bool blocks_only_locks;    // as its latest report says
    bool lacks_further_lun;    // as its latest report says
    bool was_expelled;         // asked for, once
    bool is_replayed_here;     // this node replays its journal
    bool is_compared, is_twin; // whether the LUN takes it for this host
    bool is_keyless;           // it has written while the LUN did not list its key
};

// The state of cluster_keys.c.
struct cluster_keys {
    enum reservation_action asked, next; // 0: none
    uint64_t next_ns;
    uint64_t round_wanted; // of the mailbox, before a key is restored
    uint32_t member_index; // whose key is looked for next
    uint64_t repair_ns;    // a refused write is not looked into before this
    int logged_error;      // of a path; 0: none since the last success
    bool was_refused;      // a write, and the log has not reported the outcome yet
    bool is_unreserved;
    bool seeks_own_key; // the FIND under way
};
#define CLUSTER_KEYS_REQUEST UINT32_MAX // the id of its requests to the guard

// The state of cluster_proof.c.
struct cluster_proof {
    struct membership_node sought; // the member whose key the checks look for; node 0: none
    uint32_t turn;
    bool is_missing;        // its key, since ...
    uint32_t missing_count; // ... its heartbeat had changed so often
    uint64_t keyless_ns;    // since when the first LUN does not list this node's key; 0: it does
    int error;              // of the last checks
    unsigned error_count;   // how many in a row have failed while the LUN took heartbeats
    bool has_stray_path, has_begun;
    char reported[CLUSTER_WHY_BYTES];
};

// The state of cluster_further_luns.c.
struct cluster_further_luns {
    uint64_t unanswered_since_ns; // 0: all have answered the last probe
    uint64_t next_ns;
    uint64_t probed_id;  // of the LUN that was probed last
    uint64_t stalled_id; // of one that has not answered for a lease; 0: none
    bool is_probing;
};

struct cluster {
    struct cluster_config config;
    struct corosync_config *corosync_config;
    struct corosync *corosync;
    struct corosync_watch *corosync_watch;
    struct transport *transport;
    uint8_t link_key[TRANSPORT_KEY_BYTES]; // derived from corosync's current key
    struct membership *membership;
    struct membership_effects effects;
    struct dlm_service *locks;
    struct presence *presence;
    struct fence *fence;
    struct environment_watch *guard_watch;
    struct claim claim;
    uint64_t reservation_key; // of this life, on the LUN; 0: none
    bool reservation_is_asked;
    int reservation_result;
    int reservation_refusal; // why there is no key although the LUN was asked
    int reservation_delay;   // the transient error that the mount is waiting out; 0: none
    struct cluster_keys keys;
    struct cluster_proof proof;
    uint32_t confirmed_node_id; // is off, as an administrator told this founder
    struct cluster_further_luns further_luns;
    struct cluster_history history;
    struct node_statistics statistics;
    struct slot_survey survey;
    uint64_t incarnation;
    struct cluster_peer peers[CLUSTER_PEERS_MAX];
    uint32_t peer_count;

    // Events that came while the machine was stepping.
    struct membership_event events[CLUSTER_EVENTS_MAX];
    uint32_t event_count;
    bool is_stepping;

    struct environment_timer tick;     // periodic
    struct environment_timer deadline; // the machine's
    uint64_t last_claim_beat_ns;
    bool keeps_claim; // a claim beat is under way
    bool is_founder;
    bool proves_lun; // joiner: LUN_PROVED is still owed
    uint64_t proves_since_ns;
    bool has_view;
    bool runs;            // in a quorate view; I/O continues without one unless `is_paused`
    bool is_paused;       // rule 56
    bool has_lost_quorum; // and has not run since
    uint64_t lun_answered_ns;
    uint64_t outage_ended_ns; // of this node's last outage of the LUN
    uint64_t beating_slots;   // as last reported to the membership machine
    bool is_lun_away;         // likewise
    uint64_t awaited_slots;   // as last logged
    bool checks_mailbox;      // a resume waits for our mailbox and for a look at all slots
    bool mailbox_is_clean;    // ... no more for the mailbox
    uint64_t mailbox_round_wanted;
    uint64_t mailbox_clean_ns;
    bool looks_for_slots;     // a look at the superblock is under way
    bool looks_for_strangers; // a look is under way
    uint64_t strangers_looked_ns;
    uint64_t cannot_judge_ns; // when this node last had no lease or no quorum
    uint64_t lacked_lun_ns;   // when a further LUN was last stalled for this node
    uint64_t oldest_request_ns, requests_scanned_ns; // see lock_table_oldest_request_ns
    uint64_t locks_scanned_ns;                       // for a stall report
    bool locks_block_others;
    bool has_left;
    bool is_closing;
    int failure;
    unsigned helpers;       // coroutines of the cluster that are alive
    unsigned volume_users;  // ... of them those that work on the volume under its locks
    bool volume_is_stopped; // nobody begins to any more
    struct wait_queue moved;
};

// Hands an event to the machine and carries out what it answers. May be called from anywhere on
// the core's thread.
void cluster_event(struct cluster *cluster, const struct membership_event *event);
// An event with nothing but its type.
void cluster_simple_event(struct cluster *cluster, enum membership_event_type type);
void cluster_node_event(struct cluster *cluster, enum membership_event_type type,
                        const struct membership_node *node);
void cluster_expel(struct cluster *cluster, const struct membership_node *node, const char *reason);
// Ends this node's life: shuts the gate, fails the volume, wakes who waits. Idempotent.
void cluster_fail(struct cluster *cluster, int error, const char *reason);

// Starts the heartbeat in `slot` and what hangs on it; `replaced_incarnation`: whose slot it is
// taken over, 0 of nobody. 0 or an error.
int cluster_presence_start(struct cluster *cluster, uint32_t slot, uint64_t replaced_incarnation);

// cluster_recovery.c
// Runs the steps of recovery that the effect orders.
void cluster_recovery_step(struct cluster *cluster, const struct membership_effect *effect);
// The fence's callback, with the cluster as context.
void cluster_recovery_fenced(void *context, uint32_t slot, uint64_t incarnation,
                             enum fence_method method);

// cluster_effects.c
void cluster_carry_out(struct cluster *cluster, const struct membership_effect *effect);

// cluster_watch.c: what has to be looked at from time to time
void cluster_watch_start(struct cluster *cluster);
void cluster_watch_stop(struct cluster *cluster);
// This is not the members' LUN: ends the mount, and says what to do with a copy.
void cluster_refuse_lun(struct cluster *cluster, int error, const char *reason);
void cluster_watch_heartbeats(struct cluster *cluster); // something moved on the LUN
void cluster_watch_link(struct cluster *cluster, struct dlm_node peer, bool is_up,
                        uint64_t since_ns);
struct cluster_peer *cluster_peer_find(struct cluster *cluster, uint32_t node_id,
                                       uint64_t incarnation);
struct cluster_peer *cluster_peer_get(struct cluster *cluster, const struct membership_node *node);
void cluster_peers_set_view(struct cluster *cluster, const struct membership_view *view);

// cluster_stall.c
void cluster_stall_tick(struct cluster *cluster); // reports this node's stall, if there is one
// False: the payload is not a stall report.
bool cluster_stall_take_report(struct cluster *cluster, struct dlm_node from, const uint8_t *bytes,
                               size_t length);
// Whether the member has reported a stall within the last second.
bool cluster_stall_is_reported(const struct cluster *cluster, const struct cluster_peer *peer);
// Whether this node can tell anything from the silence of others now. To be called at every tick.
bool cluster_stall_may_judge(struct cluster *cluster, uint64_t now_ns);
// Why the member must be expelled; NULL if it stays.
const char *cluster_stall_judge(struct cluster *cluster, struct cluster_peer *peer,
                                const struct heartbeat_slot_info *info);
bool cluster_stall_is_stalled(struct cluster *cluster, uint32_t node_id, uint64_t incarnation);
void cluster_stall_to_text(const struct cluster *cluster, struct text *text); // lines

// cluster_further_luns.c
void cluster_further_luns_tick(struct cluster *cluster);

// cluster_strangers.c: looks at all slots if it is time, or if a resume waits for it
void cluster_strangers_tick(struct cluster *cluster);

// cluster_grace.c
// Tells the membership machine which members still write their heartbeats, if that has changed.
void cluster_grace_observe(struct cluster *cluster);
// The heartbeat thread has reported progress, which it does at least once in each beat.
void cluster_grace_note_progress(struct cluster *cluster);
// Whether this node lacks nothing but quorum: it has the LUN, and each member that corosync does
// not see has stopped writing (rule 151).
bool cluster_grace_may_continue(struct cluster *cluster);
// Notes and logs the beginning and the end of a grace period.
void cluster_grace_follow(struct cluster *cluster);

// cluster_nodes.c
// The name from corosync's node list, or "unknown node".
const char *cluster_node_name(const struct cluster *cluster, uint32_t node_id);
// Passes the current node list to config.node_named.
void cluster_nodes_report_names(const struct cluster *cluster);
// Applies a configuration that corosync has reloaded. `fresh` is only read, during the call.
void cluster_nodes_reload(struct cluster *cluster, const struct corosync_config *fresh);
// A joiner takes the cluster id from a member's heartbeat (rule 58). 0 or an error. Waits.
int cluster_nodes_adopt_id(struct cluster *cluster);

// cluster_claim.c
int cluster_claim_acquire(struct cluster *cluster);
void cluster_claim_keep(struct cluster *cluster);
int cluster_claim_release(struct cluster *cluster);

// cluster_reservation.c
// Before the first write: 0 also where there are none and none are asked for. Waits, as the next
// two.
int cluster_reservation_register(struct cluster *cluster);
int cluster_reservation_renew(struct cluster *cluster); // a joiner with its slot
int cluster_reservation_clear(struct cluster *cluster); // with the claim just taken
// After that: returns when no write sent under a key that is gone can land. Keeps the claim.
int cluster_reservation_drain(struct cluster *cluster);
// A line if the mount is waiting for the LUN to accept a reservation command.
void cluster_reservation_wait_to_text(const struct cluster *cluster, struct text *text);
// The view's features may have changed.
void cluster_reservation_follow(struct cluster *cluster);
bool cluster_reservations_are_on(const struct cluster *cluster);
// Whether the cluster is as this mount was told to insist on.
int cluster_reservation_check(struct cluster *cluster);
// From the guard's socket: the answer to one of these, or to a fence.
void cluster_guard_answered(struct cluster *cluster, const struct guard_message *message);

// cluster_keys.c
void cluster_keys_tick(struct cluster *cluster);
void cluster_keys_answered(struct cluster *cluster, int result);

// cluster_proof.c
// The key of another member for the next check to look for, or 0.
uint64_t cluster_proof_next_key(struct cluster *cluster);
// Takes the result of a check, or of the addition of paths.
void cluster_proof_checked(struct cluster *cluster, enum reservation_action action, int result);
// Takes the answer whether the first LUN lists this node's key. May end the incarnation.
void cluster_proof_own_key(struct cluster *cluster, int result);
// After a good check: the key of a member that has not been compared with this host yet, or 0.
uint64_t cluster_proof_uncompared_key(struct cluster *cluster);
// Takes the answer of that comparison. May end the incarnation.
void cluster_proof_compared(struct cluster *cluster, int result);
bool cluster_proof_is_keyless(struct cluster *cluster, const struct membership_node *node);
// Logs a change of the warnings below, and records it as an event.
void cluster_proof_tick(struct cluster *cluster);
// The ways to fence that are proven now.
void cluster_fence_means_to_text(const struct cluster *cluster, struct text *text);
// Why fencing is weaker than it could be, a line for each reason.
void cluster_fence_warning_to_text(const struct cluster *cluster, struct text *text);

// Starts a coroutine that cluster_free waits for.
void cluster_helper_start(struct cluster *cluster, const char *name, void (*function)(void *),
                          void *argument);
void cluster_helper_ended(struct cluster *cluster);
