// SPDX-License-Identifier: Apache-2.0
#include "fs/control/wait_holders.h"

#include "base/text.h"
#include "dlm/dlm.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/range_locks.h"

enum { RANGE_HOLDERS_MAX = 4 };

struct holders {
    struct text *text;
    uint32_t self_node_id;
    const struct range_lock *wanted;
    unsigned count;
};

static void begin_holder(struct holders *holders)
{
    text_add(holders->text, "%s ", holders->count++ == 0 ? "held by" : " and");
}

static void add_node(struct holders *holders, const struct dlm_lock_info *info)
{
    text_add(holders->text, "%snode %u", info->is_dead ? "failed " : "", info->node.node_id);
}

static void add_lock_holder(void *context, const struct dlm_lock_info *info)
{
    struct holders *holders = context;
    if (info->is_range || info->granted == DLM_MODE_NONE ||
        info->node.node_id == holders->self_node_id)
        return;
    begin_holder(holders);
    add_node(holders, info);
}

static bool conflicts(const struct range_lock *wanted, const struct dlm_range *held)
{
    return (held->space == DLM_RANGE_FLOCK) == (wanted->space == RANGE_LOCK_FLOCK) &&
           held->start <= wanted->end && wanted->start <= held->end &&
           (wanted->is_exclusive || held->type == DLM_RANGE_EXCLUSIVE);
}

// A master sees its own node's ranges twice; those of the node's own list count.
static void add_range_holder(void *context, const struct dlm_lock_info *info)
{
    struct holders *holders = context;
    bool is_own = info->node.node_id == holders->self_node_id && !info->is_dead;
    if (!info->is_range || info->requested != DLM_MODE_NONE ||
        (is_own && (info->is_master || info->range.owner == holders->wanted->owner)) ||
        !conflicts(holders->wanted, &info->range) || holders->count == RANGE_HOLDERS_MAX)
        return;
    begin_holder(holders);
    text_add(holders->text, "process %u on ", info->range.pid);
    if (is_own)
        text_add(holders->text, "this node");
    else
        add_node(holders, info);
}

static void describe(struct dlm_service *locks, struct lock_name name, dlm_lock_visit *add,
                     struct holders holders)
{
    const struct dlm_core *core = dlm_service_core(locks);
    holders.self_node_id = dlm_core_self(core).node_id;
    dlm_core_visit_name(core, name, add, &holders);
    if (holders.count == 0)
        text_add(holders.text,
                 "requested from node %u: run `lunfs locks --all` there to see the holder",
                 dlm_core_master_of(core, name).node_id);
}

void wait_holders_of_lock(struct dlm_service *locks, struct lock_name name, struct text *text)
{
    describe(locks, name, add_lock_holder, (struct holders){.text = text});
}

void wait_holders_of_range(struct dlm_service *locks, const struct range_lock *wanted,
                           struct text *text)
{
    describe(locks, lock_name_ranges(wanted->inode), add_range_holder,
             (struct holders){.text = text, .wanted = wanted});
}
