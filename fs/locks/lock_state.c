// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/lock_state.h"

#include "base/check.h"
#include "base/text.h"

// What is not listed is forbidden.
static const enum lock_state transitions[STATE_COUNT][ON_COUNT] = {
    [STATE_STABLE][ON_REQUEST] = STATE_REQUESTING,
    [STATE_STABLE][ON_CALLBACK] = STATE_BLOCKING,
    [STATE_STABLE][ON_DEMOTE] = STATE_RELEASING,

    [STATE_REQUESTING][ON_CANCEL] = STATE_CANCELLING,
    [STATE_REQUESTING][ON_ANSWER] = STATE_STABLE,
    [STATE_REQUESTING][ON_CALLBACK] = STATE_YIELDING,

    [STATE_CANCELLING][ON_ANSWER] = STATE_STABLE,
    [STATE_CANCELLING][ON_CALLBACK] = STATE_YIELDING,

    [STATE_YIELDING][ON_ANSWER] = STATE_BLOCKING,
    [STATE_YIELDING][ON_CALLBACK] = STATE_YIELDING,

    [STATE_BLOCKING][ON_CALLBACK] = STATE_BLOCKING,
    [STATE_BLOCKING][ON_DELAY] = STATE_DELAYING,
    [STATE_BLOCKING][ON_DEMOTE] = STATE_DEMOTING,
    [STATE_BLOCKING][ON_LOWERED] = STATE_STABLE, // under the holders of an open file

    [STATE_DELAYING][ON_CALLBACK] = STATE_DELAYING,
    [STATE_DELAYING][ON_DELAY_END] = STATE_BLOCKING,

    [STATE_DEMOTING][ON_CALLBACK] = STATE_DEMOTING,
    [STATE_DEMOTING][ON_LOWERED] = STATE_STABLE,
    [STATE_DEMOTING][ON_FELL_SHORT] = STATE_BLOCKING,

    [STATE_RELEASING][ON_CALLBACK] = STATE_DEMOTING,
    [STATE_RELEASING][ON_LOWERED] = STATE_STABLE,
    [STATE_RELEASING][ON_FELL_SHORT] = STATE_ABANDONED,

    [STATE_ABANDONED][ON_CALLBACK] = STATE_BLOCKING,

    // Invalidating the kernel's cache.
    [STATE_NO_RECALL][ON_RECALL] = STATE_PREPARING,

    [STATE_PREPARING][ON_READ] = STATE_PREPARING,
    [STATE_PREPARING][ON_NOTIFY] = STATE_NOTIFIED,

    [STATE_NOTIFIED][ON_SLOW] = STATE_STUCK,
    [STATE_NOTIFIED][ON_DROPPED] = STATE_NO_RECALL,

    [STATE_STUCK][ON_READ] = STATE_REFILLED,
    [STATE_STUCK][ON_SLOW] = STATE_STUCK,
    [STATE_STUCK][ON_DROPPED] = STATE_NO_RECALL,

    [STATE_REFILLED][ON_READ] = STATE_REFILLED,
    [STATE_REFILLED][ON_SLOW] = STATE_REFILLED,
    [STATE_REFILLED][ON_DROPPED] = STATE_PREPARING,
};

static const char *const state_names[STATE_COUNT] = {
    [STATE_INVALID] = "invalid",       [STATE_STABLE] = "stable",
    [STATE_REQUESTING] = "requesting", [STATE_CANCELLING] = "cancelling",
    [STATE_YIELDING] = "yielding",     [STATE_BLOCKING] = "blocking",
    [STATE_DELAYING] = "delaying",     [STATE_DEMOTING] = "demoting",
    [STATE_RELEASING] = "releasing",   [STATE_ABANDONED] = "abandoned",
    [STATE_NO_RECALL] = "no recall",   [STATE_PREPARING] = "preparing",
    [STATE_NOTIFIED] = "notified",     [STATE_STUCK] = "stuck",
    [STATE_REFILLED] = "refilled",
};

static const char *const event_names[ON_COUNT] = {
    [ON_REQUEST] = "request",   [ON_CANCEL] = "cancel",   [ON_ANSWER] = "answer",
    [ON_CALLBACK] = "callback", [ON_DELAY] = "delay",     [ON_DELAY_END] = "delay end",
    [ON_DEMOTE] = "demote",     [ON_LOWERED] = "lowered", [ON_FELL_SHORT] = "fell short",
    [ON_RECALL] = "recall",     [ON_READ] = "read",       [ON_NOTIFY] = "notify",
    [ON_SLOW] = "slow",         [ON_DROPPED] = "dropped",
};

const char *lock_state_name(enum lock_state state)
{
    return state_names[state];
}

const char *lock_event_name(enum lock_event event)
{
    return event_names[event];
}

enum lock_state lock_state_after(enum lock_state state, enum lock_event event)
{
    return transitions[state][event];
}

void lock_state_apply(enum lock_state *state, enum lock_event event)
{
    enum lock_state next = lock_state_after(*state, event);
    if (next == STATE_INVALID) {
        TEXT(condition, 96);
        text_add(&condition, "lock state '%s' allows event '%s'", lock_state_name(*state),
                 lock_event_name(event));
        check_failed(condition.bytes, __FILE__, __LINE__, __func__);
    }
    *state = next;
}
