// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/claim_request.h"

#include "base/runtime/environment.h"
#include "fs/files/claim_witness.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/claim_exchange.h"
#include "fs/operations/operation.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

static const uint64_t look_ns = 200000;

// A dead node keeps the lock until it is fenced. The try is a shared one, so that those who look at
// the same time do not take each other for the owner.
static bool is_served(struct volume *volume, uint64_t inode)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_owner(inode));
    while ((cluster_lock_is_going(lock) || cluster_lock_is_coming(lock)) &&
           volume_check(volume) == 0)
        environment_sleep(volume->environment, look_ns);
    int result = cluster_lock_acquire(lock, LOCK_SHARED, LOCK_TRY);
    if (result == 0) {
        cluster_lock_release(lock, LOCK_SHARED);
        cluster_lock_give_back(lock);
    }
    cluster_lock_put(lock);
    return result != 0;
}

static bool has_ended(struct volume *volume, uint32_t node_id, uint64_t inode, bool ends_absent)
{
    const struct claim_witness *witness = inode_table_claim_witness(volume);
    enum claim_finding finding =
        witness->ask != NULL ? witness->ask(witness->context, node_id, inode) : CLAIM_STANDS;
    return finding == CLAIM_ENDED || (finding == CLAIM_OF_ABSENT && ends_absent);
}

int operation_expire_claim(struct volume *volume, struct open_file *file, bool ends_absent)
{
    uint64_t inode = file->inode->number;
    struct disk_claim found;
    if (transaction_check_writable(volume) != 0)
        return 0;
    int result = operation_get_claim(volume, inode, &found);
    if (result != 0 || found.node_id == 0)
        return result != 0 ? result : 1;
    // The VM of an offer may be saved. The first look at the lock saves the question for a disk
    // that is in use. The node may leave the cluster after it, just when its next worker has
    // resumed the export.
    if (disk_claim_is_offer(&found) || is_served(volume, inode) ||
        !has_ended(volume, found.node_id, inode, ends_absent) || is_served(volume, inode))
        return 0;
    log_notice(volume->log, "inode %llu: node %u has lost its export, so its ownership ends",
               (unsigned long long)inode, found.node_id);
    result = operation_withdraw_offer(volume, file, &found);
    return result != 0 ? result : 1;
}

int operation_cancel_offer(struct volume *volume, struct open_file *file, uint64_t generation)
{
    struct disk_claim found;
    int result = operation_get_claim(volume, file->inode->number, &found);
    if (result != 0 || !disk_claim_is_offer(&found) || found.generation != generation ||
        is_served(volume, file->inode->number))
        return result;
    return operation_withdraw_offer(volume, file, &found);
}
