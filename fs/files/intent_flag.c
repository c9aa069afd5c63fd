// SPDX-License-Identifier: Apache-2.0
#include "fs/files/intent_flag.h"

#include <string.h>

#include "base/sabotage.h"
#include "fs/files/open_inode.h"
#include "fs/structures/attributes.h"
#include "fs/structures/inode.h"
#include "fs/structures/transaction.h"

// Two bytes and not a bit, because the field may still hold the random id of an export.
static const uint8_t flag_bytes[2] = {'w', 'i'};
enum { FLAG_OFFSET = 14 };

bool intent_flag_is_set(const struct inode *inode)
{
    struct disk_claim claim;
    inode_get_claim(inode, &claim);
    return claim.node_id == 0 &&
           memcmp(claim.export_id + FLAG_OFFSET, flag_bytes, sizeof(flag_bytes)) == 0;
}

bool intent_flag_is_foreign(const struct open_inode *open, const struct inode *inode)
{
    return intent_flag_is_set(inode) && (open == NULL || !open->has_written);
}

void intent_flag_encode(struct disk_claim *claim, bool is_set)
{
    for (size_t i = 0; i < sizeof(flag_bytes); i++)
        claim->export_id[FLAG_OFFSET + i] = is_set ? flag_bytes[i] : 0;
}

struct flagging {
    struct inode *inode;
    bool is_set;
};

static int change_flag(struct transaction *t, void *context)
{
    const struct flagging *flagging = context;
    struct disk_claim claim;
    inode_get_claim(flagging->inode, &claim);
    intent_flag_encode(&claim, flagging->is_set);
    transaction_change_inode(t, flagging->inode);
    inode_set_claim(flagging->inode, &claim);
    return 0;
}

static int write_flag(struct inode *inode, bool is_set)
{
    struct flagging flagging = {inode, is_set};
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    allocator_allow_margin(&t.space);
    transaction_add_credits(&t, 1);
    return transaction_run(&t, change_flag, &flagging);
}

int intent_flag_raise(struct open_inode *open, struct inode *inode)
{
    open->may_have_flag |= open->receipts != NULL;
    if (open->receipts == NULL || inode_is_claimed(inode) || intent_flag_is_set(inode) ||
        SABOTAGE(resume_without_flag))
        return 0;
    return write_flag(inode, true);
}

void intent_flag_end(struct open_inode *open, struct inode *inode)
{
    if (open->has_written && intent_flag_is_set(inode) && !open_inode_has_unmapped(open))
        write_flag(inode, false);
    open->has_written = false;
}
