// SPDX-License-Identifier: Apache-2.0
// fsync, fdatasync, syncfs: what is in memory goes into the journal, the journal and the LUN's
// cache to the medium.
#include <stdatomic.h>

#include "base/block/block_device.h"
#include "base/sabotage.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// For the data alone times may stay behind.
static bool needs_flush(const struct open_inode *open, bool data_only)
{
    if (open_inode_has_unmapped(open))
        return true;
    return !data_only && atomic_load(&open->pass.modified_ns) != 0;
}

// Concurrent syncs each wait for all that ended before them.
static int sync_journal(struct volume *volume, struct open_inode *open)
{
    if (SABOTAGE(fsync_skip_commit))
        return block_device_flush(volume->device, volume->scheduler);
    if (!open->has_unknown_changes)
        return journal_sync_ticket(volume->journal, open->ticket);
    int result = journal_sync(volume->journal);
    if (result == 0)
        open->has_unknown_changes = false;
    return result;
}

// How far the changes of a file were when its commit began.
struct moment {
    uint64_t ticket, written_changes;
};

static struct moment moment_of(const struct open_inode *open)
{
    return (struct moment){open->ticket, open->written_changes};
}

// The commit that began at `then` is durable. If nothing came since, lanes may answer by themselves
// again.
static void note_settled(struct open_inode *open, struct moment then)
{
    if (open->ticket == then.ticket && open->written_changes == then.written_changes &&
        !needs_flush(open, true))
        atomic_store(&open->pass.is_unsettled, false);
}

// Whether the next worker would find all that is in memory only.
static bool has_receipts_for_all(const struct open_inode *open)
{
    return open->receipts != NULL && !open->lacks_receipts &&
           (!open->has_size || open->size == open->recorded_size);
}

// Lanes were let into nothing but what transactions have done.
static int settle_by_receipts(struct volume *volume, struct open_inode *open)
{
    uint64_t ticket = open->owed_ticket, round = open->receipt_round, size = open->size;
    uint32_t count = atomic_load(&open->receipts->count);
    int result = journal_commit_ticket(volume->journal, ticket);
    if (result == 0 && open->receipts != NULL && open->receipt_round == round &&
        open->receipts->settled_count < count)
        atomic_store(&open->receipts->settled_count, count);
    if (result == 0 && open->owed_ticket == ticket && (!open->has_size || open->size == size))
        atomic_store(&open->pass.is_unsettled, false);
    return result;
}

int operation_commit_file(struct volume *volume, struct open_file *file)
{
    struct open_inode *open = file->inode;
    if (transaction_check_writable(volume) != 0)
        return volume_check(volume);
    int result = needs_flush(open, true) ? open_inode_flush_unlocked(open) : 0;
    struct moment now = moment_of(open);
    if (result == 0)
        result = journal_commit_ticket(volume->journal, now.ticket);
    if (result == 0)
        note_settled(open, now);
    return result;
}

int operation_settle_file(struct volume *volume, struct open_file *file)
{
    if (transaction_check_writable(volume) == 0 && has_receipts_for_all(file->inode))
        return settle_by_receipts(volume, file->inode);
    return operation_commit_file(volume, file);
}

int operation_sync_file(struct volume *volume, struct open_file *file, bool data_only)
{
    struct open_inode *open = file->inode;
    int result = transaction_check_writable(volume);
    if (result != 0)
        return volume_check(volume);
    bool is_for_guest = data_only && open->owner_lock != NULL && open->receipts != NULL;
    if (needs_flush(open, data_only))
        result = is_for_guest ? open_inode_flush_for_guest(open) : open_inode_flush_unlocked(open);
    struct moment now = moment_of(open);
    if (result == 0)
        result = sync_journal(volume, open);
    if (result == 0) {
        note_settled(open, now);
        const bool had_loss =
            lost_writes_take_file(volume_lost_writes(volume), open->number, open->generation);
        result = open->write_error == 0 && had_loss ? -EIO : open->write_error;
        open->write_error = 0;
    }
    return result;
}

void operation_flush_for_last_writer(struct volume *volume, struct open_file *file)
{
    struct open_inode *open = file->inode;
    if (open->writing_handles == 1 && open->handles > 1 && needs_flush(open, true) &&
        transaction_check_writable(volume) == 0)
        open_inode_flush_unlocked(open);
}

int operation_sync_closed_files(struct volume *volume)
{
    return transaction_check_writable(volume) != 0 ? volume_check(volume)
                                                   : journal_sync(volume->journal);
}

int operation_sync_volume(struct volume *volume)
{
    if (transaction_check_writable(volume) != 0)
        return volume_check(volume);
    int flushed = inode_table_flush_all(volume->inodes);
    int result = journal_sync(volume->journal);
    return flushed != 0 ? flushed : result;
}

int operation_sync_and_report(struct volume *volume)
{
    int result = operation_sync_volume(volume);
    return result == 0 && lost_writes_take_any(volume_lost_writes(volume)) ? -EIO : result;
}
