// SPDX-License-Identifier: Apache-2.0
// No valid lease, no I/O: the one place that says whether this node may touch the LUN now. Lanes
// and the core look at it before each submission; the heartbeat thread and membership move it.
//
//   RUNNING <-> SUSPENDED (quorum lost; drained, beating on)      RUNNING, SUSPENDED -> ENDED
//
// The lease is a moment on CLOCK_BOOTTIME; past it the gate is shut though the state says RUNNING.
// It opens again if the lease is renewed (rule 47).
// A local mount (one host, no cluster) runs with a lease too: its heartbeat is what keeps others
// away.
#pragma once

#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum gate_state { GATE_RUNNING, GATE_SUSPENDED, GATE_ENDED };

struct gate {
    _Atomic int state;               // enum gate_state
    _Atomic uint64_t lease_until_ns; // CLOCK_BOOTTIME; UINT64_MAX: the simulator's, no lease
    _Atomic uint64_t beat_ns;        // when the beat was sent that the lease counts from
    // Set by fs/daemon/write_barrier.h.
    _Atomic bool is_barred; // the lease is about to expire, or has
    _Atomic uint64_t
        barrier_until_ns; // the guard may rely on the barrier until then; 0: no barrier
    // For fs/cluster/cluster_keys.c.
    _Atomic bool retries_conflicts, has_conflict;
    _Atomic bool is_held; // closed while a key is being registered (rule 51)
};

static inline void gate_init(struct gate *gate)
{
    atomic_init(&gate->state, GATE_SUSPENDED);
    atomic_init(&gate->lease_until_ns, 0);
    atomic_init(&gate->beat_ns, 0);
    atomic_init(&gate->is_barred, false);
    atomic_init(&gate->barrier_until_ns, 0);
    atomic_init(&gate->retries_conflicts, false);
    atomic_init(&gate->has_conflict, false);
    atomic_init(&gate->is_held, false);
}

// Rule 51: on a multipath map a reservation conflict may only mean that one path has no key yet.
// Notes it for the cluster, which asks the LUN, and returns a path error, which is retried. Returns
// any other result unchanged. Any thread.
static inline int gate_filter_conflict(struct gate *gate, int result)
{
    if (result != -EBADE || !atomic_load(&gate->retries_conflicts))
        return result;
    atomic_store(&gate->has_conflict, true);
    return -ENOLINK;
}

// Whether no other node can have fenced this one by its lease. Any thread.
static inline bool gate_has_lease(struct gate *gate, uint64_t now_ns)
{
    return now_ns < atomic_load_explicit(&gate->lease_until_ns, memory_order_acquire) &&
           !atomic_load_explicit(&gate->is_barred, memory_order_acquire);
}

// Any thread. `now_ns` is CLOCK_BOOTTIME, read after the I/O was counted in flight.
static inline bool gate_is_open(struct gate *gate, uint64_t now_ns)
{
    return atomic_load_explicit(&gate->state, memory_order_seq_cst) == GATE_RUNNING &&
           !atomic_load(&gate->is_held) && gate_has_lease(gate, now_ns);
}

// Whether recovery may touch the LUN: also while suspended, when a quorate view waits for the dead
// to be recovered before anybody may resume (rule 18). Fencing this node stops it as it stops all.
static inline bool gate_is_open_to_recovery(struct gate *gate, uint64_t now_ns)
{
    return atomic_load_explicit(&gate->state, memory_order_seq_cst) != GATE_ENDED &&
           !atomic_load(&gate->is_held) && gate_has_lease(gate, now_ns);
}

// Whether the LUN has taken a beat that was sent after `since_ns`: then nobody had fenced this node
// until that moment, though its machine may have stood still, and its clock with it.
static inline bool gate_has_beaten_since(struct gate *gate, uint64_t since_ns)
{
    return atomic_load_explicit(&gate->lease_until_ns, memory_order_acquire) == UINT64_MAX ||
           atomic_load_explicit(&gate->beat_ns, memory_order_acquire) > since_ns;
}

static inline bool gate_has_ended(struct gate *gate)
{
    return atomic_load_explicit(&gate->state, memory_order_acquire) == GATE_ENDED;
}

// When the write barrier must go up: twice the guard's margin before the lease expires. UINT64_MAX:
// there is no lease that could expire.
static inline uint64_t gate_bar_at_ns(struct gate *gate, uint64_t lease_ns)
{
    const uint64_t lead_ns_max = 1000000000;
    uint64_t until_ns = atomic_load(&gate->lease_until_ns);
    if (until_ns == 0 || until_ns == UINT64_MAX)
        return UINT64_MAX;
    return until_ns - (lease_ns / 5 < lead_ns_max ? lease_ns / 5 : lead_ns_max);
}

// Tells the guard that the barrier stands and that the process is running. A mount that has ended
// does not: it drains in time, or is killed.
static inline void gate_confirm_barrier(struct gate *gate, uint64_t lease_ns, uint64_t now_ns)
{
    if (!gate_has_ended(gate))
        atomic_store(&gate->barrier_until_ns, now_ns + lease_ns / 2);
}

// Until when the guard may let the worker run; 0: it has no lease yet. The barrier is read first,
// because it comes down only after the lease was renewed.
static inline uint64_t gate_guarded_until_ns(struct gate *gate)
{
    uint64_t barrier_ns = atomic_load(&gate->barrier_until_ns);
    uint64_t lease_ns = atomic_load(&gate->lease_until_ns);
    return barrier_ns > lease_ns ? barrier_ns : lease_ns;
}
