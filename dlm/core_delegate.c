// SPDX-License-Identifier: Apache-2.0
// Byte ranges of a file that one node alone locks: its master leaves the decisions to that node,
// the delegate, until somebody else asks.
//
//   node A, the delegate                master                        node B
//   RANGE_LOCK ───────────────────────► nobody else is here, again
//            ◄── RANGE_RESULT delegated │ forgets A's ranges
//   lock, unlock, test: decided here
//                                       │ ◄────────────────────────── RANGE_LOCK
//            ◄───────────── RANGE_RECALL
//   RANGE_HOLD, each range ───────────► knows them again
//   RANGE_RETURN ─────────────────────► decides ────────────────────► RANGE_RESULT
//
// What A asked before it knew waits at the master like B's, and brings the recall: one place
// decides at a time. A wait for another process of A's goes to the master in the same way, who
// alone can see a deadlock.
//
// When the delegate dies, all ranges count as its own until it is recovered (rule 1). When the
// master goes, its successor is told of every range by the node that holds it, as always, and
// leaves nothing to anybody yet.
#include "dlm/core.h"

#include "base/sabotage.h"

#include <errno.h>

// ---- the master -------------------------------------------------------------------------------

void core_delegate_note_asker(struct core_resource *resource, const struct core_peer *peer)
{
    if (resource->asker != peer->node.node_id)
        resource->asked = 0;
    resource->asker = peer->node.node_id;
    if (resource->asked < UINT8_MAX)
        resource->asked++;
}

bool core_delegate_choose(struct dlm_core *core, struct core_resource *resource,
                          const struct core_range_waiter *waiter)
{
    const struct core_range *held;

    if (resource->asked < core->delegate_after || TAILQ_FIRST(&resource->range_waiters) != waiter ||
        TAILQ_NEXT(waiter, link))
        return false;
    TAILQ_FOREACH (held, &resource->ranges, link)
        if (!node_equal(held->node, waiter->peer->node))
            return false;
    resource->delegate = waiter->peer;
    core_range_set_clear(&resource->ranges, &core->range_pool);
    return true;
}

static void send_name(struct dlm_core *core, struct core_peer *to, struct lock_name name,
                      enum message_type type)
{
    struct message_range_delegate_wire m = {.name = message_name_make(name)};

    core_send(core, to, &m, type, sizeof(m));
}

bool core_delegate_recall(struct dlm_core *core, struct core_resource *resource)
{
    if (SABOTAGE(dlm_no_range_recall))
        resource->delegate = NULL;
    if (!resource->delegate)
        return false;
    if (!resource->is_recalled)
        send_name(core, resource->delegate, resource->name, MESSAGE_RANGE_RECALL);
    resource->is_recalled = true;
    return true;
}

static void end(struct core_resource *resource)
{
    resource->delegate = NULL;
    resource->is_recalled = false;
    resource->asked = 0;
}

void core_delegate_receive_return(struct dlm_core *core, const struct core_message *message)
{
    const struct message_range_delegate_wire *m = message->wire;
    struct core_resource *resource =
        core_resource_find_steady(core, message_name_get(&m->name), message->epoch);

    if (!resource || resource->delegate != message->from)
        return;
    end(resource);
    core_resource_run(core, resource);
}

void core_delegate_depart(struct dlm_core *core, struct core_resource *resource)
{
    if (!resource->delegate || !resource->delegate->is_departed)
        return;
    struct dlm_node node = resource->delegate->node;
    end(resource);
    if (!core_dead_has(&core->dead, node) || SABOTAGE(dlm_forget_dead_delegate))
        return; // it left with nothing locked
    for (uint8_t space = 0; space < (uint8_t)DLM_RANGE_SPACE_COUNT; space++) {
        struct dlm_range all = {.end = UINT64_MAX, .space = space, .type = DLM_RANGE_EXCLUSIVE};
        core_range_set_add(&resource->ranges, &core->range_pool, node, true, &all);
    }
}

// ---- the delegate -----------------------------------------------------------------------------

bool core_delegate_decide(struct dlm_core *core, struct core_file *file,
                          const struct dlm_range_lock *lock, bool is_test)
{
    const struct core_range *conflict =
        core_range_set_conflict(&file->held, core->self, &lock->range);
    struct dlm_effect_range_result result = {.cookie = lock->cookie};

    if (!file->is_delegated || !TAILQ_EMPTY(&file->waits) || (conflict && lock->wait && !is_test))
        return false;
    if (conflict) {
        result.error = -EAGAIN;
        result.conflict_node = core->self;
        result.conflict = conflict->range;
    } else if (!is_test) {
        core_range_set_add(&file->held, &core->range_pool, core->self, false, &lock->range);
    }
    core->counters.requests++;
    core->counters.requests_local++;
    core->counters.grants += !conflict;
    core->counters.denied += conflict != NULL;
    core_effect(core, DLM_EFFECT_RANGE_RESULT)->range_result = result;
    return true;
}

void core_delegate_return(struct dlm_core *core, struct core_file *file)
{
    if (!SABOTAGE(dlm_return_untold))
        core_range_client_tell(core, file);
    send_name(core, file->master, file->name, MESSAGE_RANGE_RETURN);
    file->is_delegated = false;
}
