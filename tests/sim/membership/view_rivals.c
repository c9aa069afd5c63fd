// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/membership/view_rivals.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/cluster/membership/membership_message.h"

enum { NODES = 5, ALL = (1 << NODES) - 1, RINGS_MAX = 7, QUEUE_MAX = 256, PID = 100 };
enum { TYPE_OFFSET = 6 }; // in a message's header
enum { NEVER = 0 };       // in place of a message type: the ring does not break

struct message {
    unsigned from;
    size_t length;
    uint8_t *bytes;
};

// Sets of nodes are masks. Time stands still, so no timeout expels a node.
struct rivals {
    struct random random;
    struct membership *machines[NODES];
    unsigned anchor; // the node that is in every ring
    unsigned ended;
    unsigned group;
    unsigned seen_dead[NODES]; // by the views that each node has installed
    struct membership_ring ring;
    struct message queue[QUEUE_MAX];
    unsigned queued;
    char *failure;
    bool is_failed;
};

static void fail(struct rivals *rivals, unsigned node, const char *what)
{
    if (!rivals->is_failed)
        snprintf(rivals->failure, VIEW_RIVALS_FAILURE_BYTES, "n%u %s", node + 1, what);
    rivals->is_failed = true;
}

static bool has(unsigned nodes, unsigned node)
{
    return (nodes >> node & 1) != 0;
}

static unsigned members_of(const struct membership_view *view)
{
    unsigned members = 0;
    for (uint32_t i = 0; i < view->member_count; i++)
        members |= 1U << (view->members[i].node_id - 1);
    return members;
}

// --- one machine -----------------------------------------------------------------------------

static void note_view(struct rivals *rivals, unsigned node, const struct membership_view *view)
{
    if ((members_of(view) & rivals->seen_dead[node]) != 0)
        fail(rivals, node, "has installed a view with a member that it knew as dead");
    for (uint32_t i = 0; i < view->dead_count; i++)
        rivals->seen_dead[node] |= 1U << (view->dead[i].node_id - 1);
}

static void note_end(struct rivals *rivals, unsigned node, int error)
{
    rivals->ended |= 1U << node;
    if (error == -ERROR_VIEW_MISSED)
        fail(rivals, node, "has missed a view");
    else if (error != -ERROR_NODE_EXPELLED || node == rivals->anchor)
        fail(rivals, node,
             node == rivals->anchor ? "has ended, but was in every ring" : "has failed");
}

static void enqueue(struct rivals *rivals, unsigned node, const uint8_t *bytes, size_t length)
{
    CHECK(rivals->queued < QUEUE_MAX);
    struct message *message = &rivals->queue[rivals->queued++];
    *message = (struct message){node, length, memory_new(length)};
    memcpy(message->bytes, bytes, length);
}

// Returns true if the effect gets `answer` at once. No fence ever completes.
static bool take_effect(struct rivals *rivals, unsigned node,
                        const struct membership_effects *effects,
                        const struct membership_effect *effect, struct membership_event *answer)
{
    switch (effect->type) {
    case MEMBERSHIP_EFFECT_SEND:
        enqueue(rivals, node, membership_effects_bytes(effects, effect), effect->send.length);
        return false;
    case MEMBERSHIP_EFFECT_VIEW:
        note_view(rivals, node, effect->view);
        return false;
    case MEMBERSHIP_EFFECT_ENDED:
        note_end(rivals, node, effect->ended.error);
        return false;
    case MEMBERSHIP_EFFECT_FOUND:
        *answer = (struct membership_event){.type = MEMBERSHIP_EVENT_FOUNDED};
        return true;
    case MEMBERSHIP_EFFECT_SLOT_ASSIGNED:
        *answer = (struct membership_event){.type = MEMBERSHIP_EVENT_LUN_PROVED};
        return true;
    case MEMBERSHIP_EFFECT_WATCH_JOINER:
        *answer =
            (struct membership_event){.type = MEMBERSHIP_EVENT_LUN_SEEN, .node = effect->node};
        return true;
    case MEMBERSHIP_EFFECT_CHECK_MAILBOX:
        *answer = (struct membership_event){.type = MEMBERSHIP_EVENT_MAILBOX_CLEAN};
        return true;
    default:
        return false;
    }
}

static void step(struct rivals *rivals, unsigned node, const struct membership_event *event)
{
    struct membership_event events[4 * NODES] = {*event};
    struct membership_effects effects = {0};
    for (unsigned i = 0, count = 1; i < count; i++) {
        membership_step(rivals->machines[node], &events[i], &effects);
        for (size_t j = 0; j < effects.count; j++) {
            CHECK(count < sizeof(events) / sizeof(events[0]));
            count += take_effect(rivals, node, &effects, &effects.items[j], &events[count]);
        }
    }
    membership_effects_deinit(&effects);
}

// --- corosync --------------------------------------------------------------------------------

static void tell(struct rivals *rivals, unsigned nodes, const struct membership_event *event)
{
    for (unsigned node = 0; node < NODES; node++) {
        if (has(nodes, node))
            step(rivals, node, event);
    }
}

static void change_group(struct rivals *rivals, unsigned nodes)
{
    struct membership_process members[NODES];
    struct membership_event event = {.type = MEMBERSHIP_EVENT_GROUP, .group.members = members};
    rivals->group = nodes & ~rivals->ended;
    for (unsigned node = 0; node < NODES; node++) {
        if (has(rivals->group, node))
            members[event.group.member_count++] = (struct membership_process){node + 1, PID};
    }
    tell(rivals, rivals->group, &event);
}

static void form_ring(struct rivals *rivals, unsigned nodes)
{
    rivals->ring.sequence += 4;
    struct membership_event ring = {.type = MEMBERSHIP_EVENT_RING, .ring = rivals->ring};
    struct membership_event quorum = {.type = MEMBERSHIP_EVENT_QUORUM,
                                      .quorum = {rivals->ring, true}};
    change_group(rivals, nodes);
    tell(rivals, rivals->group, &ring);
    tell(rivals, rivals->group, &quorum);
    quorum.quorum.is_quorate = false;
    tell(rivals, ALL & ~nodes, &quorum);
}

static struct message dequeue(struct rivals *rivals)
{
    struct message first = rivals->queue[0];
    memmove(rivals->queue, rivals->queue + 1, --rivals->queued * sizeof(first));
    return first;
}

// Delivers until nothing is left to say, or until each node has sent a message of `last_type`.
// Only `hearers` get the last of those.
static void run_ring(struct rivals *rivals, unsigned nodes, unsigned last_type, unsigned hearers)
{
    unsigned senders = 0;
    bool is_broken = false;
    form_ring(rivals, nodes);
    while (rivals->queued > 0) {
        struct message message = dequeue(rivals);
        struct membership_event event = {
            .type = MEMBERSHIP_EVENT_DELIVERED,
            .delivered = {{message.from + 1, PID}, message.bytes, message.length}};
        if (message.bytes[TYPE_OFFSET] == MEMBERSHIP_MESSAGE_START)
            senders = 0;
        if (message.bytes[TYPE_OFFSET] == last_type)
            senders |= 1U << message.from;
        bool is_last = (rivals->group & ~senders) == 0;
        if (!is_broken)
            tell(rivals, is_last ? rivals->group & hearers : rivals->group, &event);
        free(message.bytes);
        is_broken |= is_last;
        if (!is_broken && (rivals->group & rivals->ended) != 0)
            change_group(rivals, rivals->group);
    }
}

// --- a history -------------------------------------------------------------------------------

static void check_one_view(struct rivals *rivals)
{
    uint64_t epoch = membership_view_get(rivals->machines[rivals->anchor])->epoch;
    for (unsigned node = 0; node < NODES; node++) {
        const struct membership_view *view = membership_view_get(rivals->machines[node]);
        if (!has(rivals->ended, node) &&
            (view->epoch != epoch || members_of(view) != (ALL & ~rivals->ended)))
            fail(rivals, node, "is not in the view of all survivors");
    }
}

static void start_cluster(struct rivals *rivals)
{
    for (unsigned node = 0; node < NODES; node++) {
        struct membership_config config = {
            .self = {node + 1, PID}, .patience_ns = 1, .version_min = 1, .version_max = 1};
        struct membership_event join = {
            .type = MEMBERSHIP_EVENT_JOIN,
            .join = {.incarnation = 1, .slot_wish = MEMBERSHIP_NO_SLOT, .slot_count = NODES}};
        rivals->machines[node] = membership_new(&config);
        step(rivals, node, &join);
    }
    run_ring(rivals, ALL, NEVER, ALL);
    CHECK(rivals->ended == 0);
    check_one_view(rivals);
}

static unsigned random_quorum(struct rivals *rivals)
{
    for (;;) {
        unsigned nodes = (unsigned)random_below(&rivals->random, ALL + 1) | 1U << rivals->anchor;
        if (__builtin_popcount(nodes) > NODES / 2)
            return nodes;
    }
}

// Rivals arise where few nodes hear the last message.
static void run_breaking_ring(struct rivals *rivals)
{
    unsigned nodes = random_quorum(rivals);
    unsigned last_type =
        random_one_in(&rivals->random, 3) ? MEMBERSHIP_MESSAGE_SYNC : MEMBERSHIP_MESSAGE_ACK;
    unsigned hearers = (unsigned)random_below(&rivals->random, ALL + 1);
    hearers &= (unsigned)random_below(&rivals->random, ALL + 1);
    run_ring(rivals, nodes, last_type, hearers);
}

bool view_rivals_run(uint64_t seed, char failure[VIEW_RIVALS_FAILURE_BYTES])
{
    struct rivals rivals = {.ring.node_id = 1, .failure = failure};
    random_init(&rivals.random, seed);
    rivals.anchor = (unsigned)random_below(&rivals.random, NODES);
    start_cluster(&rivals);
    for (uint64_t left = 3 + random_below(&rivals.random, RINGS_MAX - 2); left > 0; left--)
        run_breaking_ring(&rivals);
    run_ring(&rivals, ALL, NEVER, ALL);
    check_one_view(&rivals);
    for (unsigned node = 0; node < NODES; node++)
        membership_free(rivals.machines[node]);
    return rivals.is_failed;
}
