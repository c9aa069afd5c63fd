// SPDX-License-Identifier: Apache-2.0
// The claim block: who uses this volume at all (rule 15). mkfs, fsck, local mounts and the first
// mount of a cluster take it; it keeps out whoever is not in the same corosync cluster, which no
// message could.
//
// A volume that was left cleanly (claim idle, all slots free) is taken without a bound on I/O
// (rule 59). The ticket and the claim are the two registers of Lamport's fast mutual exclusion:
//
//   write ticket ── read claim: idle ── write claim ── read ticket: ours
//
// Of two programs, the one that wrote its ticket first either reads the other's ticket, or has
// written its claim before the other one reads it.
//
// In every other case:
//
//   watch 2 beats + 1 s ── write claim ── watch 2 beats + io_max ── ours, if nothing moved
//
// The first watch allows for io_max too if the holder has no slot, and lasts as long as
// `patience_ns` says for each slot in use. The second watch reads all heartbeats after the claim is
// durable, so it sees a stalled node that resumed before that. A holder writes its claim over a
// rival's at each beat, and the rival backs off. A caller that then preempts all reservation keys
// does not wait for io_max.
//
// Works over any block_device: from a coroutine of the daemon, or plainly in a tool.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "base/text.h"
#include "fs/format/format.h"

struct environment;
struct heartbeat_content;

// The caller's time; `wait_ns` sleeps.
struct claim_clock {
    uint64_t (*boot_ns)(void *context);
    int64_t (*wall_ns)(void *context);
    void (*wait_ns)(void *context, uint64_t ns);
    // Called now and then during long waits (a progress line); may be NULL.
    void (*progress)(void *context, const char *what);
    // Asked at least four times a second of a long wait: true gives the try up; may be NULL.
    bool (*is_cancelled)(void *context);
    void *context;
};

// The clock of a plain program, and of a coroutine in this environment.
struct claim_clock claim_clock_system(void);
struct claim_clock claim_clock_environment(struct environment *environment);

struct claim_config {
    struct block_device *device;
    struct scheduler *scheduler;     // of the caller's coroutine; NULL in tools
    const struct geometry *geometry; // of the volume; outlives the claim
    struct claim_clock clock;
    enum claim_purpose purpose;
    uint8_t holder[16];     // random, fresh for each try
    uint8_t cluster_id[16]; // CLAIM_CLUSTER
    uint64_t io_max_ns;
    char host_name[FORMAT_NODE_NAME_BYTES];
    // The caller preempts all other keys, calls claim_confirm and fences each slot in use before it
    // writes anything else.
    bool fences_by_reservation;
    // An administrator states that no other host can write to the LUN any more.
    bool hosts_are_fenced;
    // CLAIM_LOCAL: no earlier mount on this host has I/O in flight, and an incarnation (or 0) that
    // is known to have drained.
    bool host_is_idle;
    uint64_t drained_incarnation;
    // How long the silent user of a slot may still return. Asked at each look; may be NULL.
    uint64_t (*patience_ns)(void *context, const struct heartbeat_content *user);
    void *context;
    // Of a mount: when its lease ends, 0 before the first heartbeat. NULL in tools.
    const _Atomic uint64_t *lease_until_ns;
};

// What claim_acquire is waiting for.
struct claim_wait {
    const char *reason; // NULL: nothing
    uint64_t until_ns;
};

struct claim {
    struct claim_config config;
    uint64_t beat;
    uint64_t version;
    uint64_t beaten_ns; // last beat that was acknowledged
    bool is_held;
    bool was_cleanly_left; // taken on the fast path: no earlier user has a write in flight
    struct claim_wait wait;
};

// Whose life was seen, for the refusal.
struct claim_user {
    bool is_slot; // a node's heartbeat moves; else the claim block itself
    uint32_t slot;
    uint32_t node_id;
    enum claim_purpose purpose; // of the claim
    enum heartbeat_state state; // of a slot
    bool is_same_cluster;
    char name[FORMAT_NODE_NAME_BYTES];
};

enum { CLAIM_USERS_MAX = FORMAT_SLOT_COUNT_MAX + 1 };

struct claim_users {
    uint32_t count;
    struct claim_user users[CLAIM_USERS_MAX];
};

// Takes the claim: 0; -ECANCELED, nothing of ours left behind; -ERROR_CLAIM_HELD with `users`
// filled; -ERROR_CLUSTER_NAME: the same, and for CLAIM_CLUSTER all of them are of other clusters;
// or what the device answered. May take 2 beats + io_max, twice. `beat_ms` of others is read from
// their blocks, at most 60 s. For purposes other than a mount it also waits until the leases of
// silent nodes have ended and their writes have landed: -ERROR_CLAIM_UNBOUNDED if one of them has
// no bound. CLAIM_LOCAL gets that error too, except for slots of this host. `users` names them.
int claim_acquire(struct claim *claim, const struct claim_config *config,
                  struct claim_users *users);
// The same for what stands on a device before mkfs writes to it: 0 when nothing moves, without
// taking anything; -ECANCELED. Reads only, for 2 beats and at most 3 s more.
int claim_watch_live(const struct claim_config *config, struct claim_users *users);
// True if the claim is idle and no slot is in use: nothing to wait for, nothing to replay. 0 or 1,
// or a negative error. Reads only.
int claim_is_cleanly_left(const struct claim_config *config);

// Whether writes of the slot's user may land however long it has been silent (rule 48).
// `idle_host`: the name of this host if none of its earlier mounts has I/O in flight, else NULL.
bool claim_slot_is_unbounded(const struct heartbeat_content *content, const char *idle_host);

// For members of a running cluster, which hold the claim together: adopts the claim that stands
// there. 0; -ERROR_CLUSTER_NAME if it is not our cluster's.
int claim_adopt(struct claim *claim, const struct claim_config *config);
// To be called about once a second by the holder (in a cluster: by the member with the lowest node
// id). 0; -ERROR_CLAIM_HELD if somebody took it because we were silent too long; -EAGAIN, with
// nothing written, while the lease has expired; or I/O errors, after which it may be called again.
int claim_beat(struct claim *claim);
// Whether what stands there is what this very holder wrote, right after it was taken: 0;
// -ERROR_CLAIM_HELD; or I/O errors. Reads only.
int claim_confirm(const struct claim *claim);
// Writes idle. Only after everything else of this user is durable. 0 or -errno.
int claim_release(struct claim *claim);

// One line that says what claim_acquire is waiting for and how long; nothing if it is not waiting.
void claim_wait_to_text(const struct claim *claim, struct text *text);
// "n2 (slot 3, running), fsck.lunfs on host web1"
void claim_users_to_text(const struct claim_users *users, struct text *text);
const char *claim_purpose_text(enum claim_purpose purpose);
