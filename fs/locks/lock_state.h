// SPDX-License-Identifier: Apache-2.0
// The states of a cluster lock on one node, and the events that change them. The transitions are
// the table in lock_state.c, which docs/internals/locking.md shows. For fs/locks alone.
//
// A state says what is in progress. The granted mode and the local holders are not part of it.
// A lock has two states, because the kernel's cache is invalidated both within a demotion and
// apart from one (lock_loans.c). No transition leads from one group to the other.
#pragma once

enum lock_state {
    STATE_INVALID, // in the table: the event is forbidden

    // cluster_lock.state
    STATE_STABLE,     // no request is in flight, and no other node waits
    STATE_REQUESTING, // a request for a stronger mode is in flight
    STATE_CANCELLING, // it was cancelled, and is not answered yet
    STATE_YIELDING,   // the same, and another node waits
    STATE_BLOCKING,   // another node waits for the local holders to end
    STATE_DELAYING,   // another node waits, but the minimum hold time is not over (rule 66)
    STATE_DEMOTING,   // a coroutine lowers the mode for another node
    STATE_RELEASING,  // a coroutine releases the lock, which no other node has asked for
    STATE_ABANDONED,  // that release failed, which has ended the mount

    // cluster_lock.recall
    STATE_NO_RECALL, // the kernel's cache is not being invalidated
    STATE_PREPARING, // the kernel's reads that wait already are let in
    STATE_NOTIFIED,  // the kernel drops its cache; new reads wait
    STATE_STUCK,     // it takes long, and may wait for such a read: they are let in
    STATE_REFILLED,  // one was, so the kernel must be notified again

    STATE_COUNT,
};

enum lock_event {
    ON_REQUEST,    // this node asks for a stronger mode
    ON_CANCEL,     // it no longer needs that mode
    ON_ANSWER,     // the request is granted or denied
    ON_CALLBACK,   // another node wants a mode that conflicts with ours
    ON_DELAY,      // a minimum hold time begins
    ON_DELAY_END,  // it ends
    ON_DEMOTE,     // a demotion begins
    ON_LOWERED,    // the mode is down to what may be kept
    ON_FELL_SHORT, // a demotion ends above that: it failed, or a later callback asked for more

    ON_RECALL,  // an invalidation begins
    ON_READ,    // a read of the kernel is let in
    ON_NOTIFY,  // the kernel is told to drop its cache
    ON_SLOW,    // that takes long
    ON_DROPPED, // it has done so

    ON_COUNT,
};

// Every change of a state. Stops the node if the table forbids the event in that state.
void lock_state_apply(enum lock_state *state, enum lock_event event);
// What the table says: STATE_INVALID if the event is forbidden.
enum lock_state lock_state_after(enum lock_state state, enum lock_event event);

const char *lock_state_name(enum lock_state state);
const char *lock_event_name(enum lock_event event);
