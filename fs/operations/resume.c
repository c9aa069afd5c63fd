// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/resume.h"

#include <errno.h>
#include <fcntl.h>

#include "base/sabotage.h"
#include "fs/files/held_appends.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/files/write_offers.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation_private.h"
#include "fs/restart/restart_hold.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// --- while the file is open ----------------------------------------------------------------------

bool operation_is_committed(struct volume *volume, struct open_file *file)
{
    struct open_inode *open = file->inode;
    struct journal_status status;
    if (volume->journal == NULL)
        return true;
    journal_status_get(volume->journal, &status);
    if (open_inode_has_unmapped(open) || open->write_error != 0 ||
        open->ticket > status.ticket_durable)
        return false;
    atomic_store(&open->pass.is_unsettled, false);
    return true;
}

bool operation_has_lost_writes(const struct open_file *file)
{
    return file->inode->write_error != 0;
}

bool operation_has_receipts(const struct open_file *file)
{
    return file->inode->receipts != NULL;
}

bool operation_has_lent_pages(struct volume *volume, struct open_file *file)
{
    struct cluster_lock *lock =
        cluster_lock_get(volume->locks, lock_name_inode(file->inode->number));
    bool is_lent = (cluster_lock_loans(lock) & LOAN_PAGES) != 0;
    cluster_lock_put(lock);
    return is_lent;
}

static int redeem(struct open_inode *open, struct inode *inode)
{
    int result = receipts_restore(open, inode);
    if (result == 0 && !SABOTAGE(resume_unchecked_receipts))
        result = receipts_check_acknowledged(open, inode);
    return result != 0 ? result : open_inode_flush(open, inode);
}

// Lanes may know first writes that have no record, so they are drained, and the flush commits
// those.
static int attach_locked(struct open_inode *open, struct inode *inode, struct receipts *receipts)
{
    if (open->receipts != NULL || open->owner_lock != NULL)
        return -EEXIST;
    open_inode_drain(open);
    int result = held_appends_store(open, inode);
    if (result != 0)
        return result;
    open->receipts = receipts;
    open->has_written = true;
    open->may_have_flag |= intent_flag_is_set(inode);
    open->lacks_receipts = !written_ranges_is_empty(&open->written);
    result = redeem(open, inode);
    if (result == 0)
        result = open_inode_publish(open, inode, 0, 0);
    if (result != 0) { // no flush may clear records that were not redeemed
        open->receipts = NULL;
        open->has_hole_records = false;
    }
    return result;
}

int operation_attach_receipts(struct volume *volume, struct open_file *file,
                              struct receipts *receipts)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, file->inode->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    result = attach_locked(file->inode, &inode, receipts);
    live_inode_release(&inode, &set);
    return result;
}

// Other descriptors of the file may rely on the records, and may add some during the flush.
void operation_detach_receipts(struct volume *volume, struct open_file *file)
{
    struct open_inode *open = file->inode;
    int result = 0;
    write_offers_end(open);
    while (result == 0 && volume_check(volume) == 0 && open_inode_has_unmapped(open)) {
        result = open_inode_flush_unlocked(open);
        write_offers_end(open);
    }
    open->receipts = NULL;
    open->has_hole_records = false;
    if (volume_check(volume) == 0)
        journal_commit_ticket(volume->journal, open->ticket);
}

void operation_begin_intent_log(struct volume *volume, struct intent_log *log)
{
    if (volume->journal == NULL)
        return;
    intent_log_reset(log, volume->options.held_bytes);
    journal_publish_progress(volume->journal, &log->progress);
    volume->intent_log = log;
}

// --- in the next incarnation ---------------------------------------------------------------------

int operation_identify(struct volume *volume, uint64_t number, struct changed_inode *out)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    *out = live_inode_identify(&inode);
    live_inode_release(&inode, &set);
    return 0;
}

static bool is_writable(const struct resume_file *file)
{
    return (file->record->flags & O_ACCMODE) != O_RDONLY;
}

// A process may lock through one descriptor and write through another, so they go together.
static void lose_writers_and_holders(const struct resume_inode *inode, const char *why)
{
    for (size_t i = 0; i < inode->count; i++) {
        struct resume_file *file = &inode->files[i];
        if (file->why_lost == NULL && (is_writable(file) || file->has_locks))
            file->why_lost = why;
    }
}

// The hold is asked again afterwards, when the file's lock keeps it.
static bool open_again(struct volume *volume, const struct resume_record *record,
                       struct open_file **file)
{
    int result = operation_open(volume, record->inode, O_RDONLY, file);
    if (result != -ESTALE || !restart_hold_keeps_files(volume->restart_hold))
        return result == 0 && (*file)->inode->generation == record->generation;
    result = operation_open_deleted(volume, record->inode, record->generation, file);
    if (result == 0 && !restart_hold_keeps_files(volume->restart_hold)) {
        operation_release(volume, *file); // or its other descriptors would find it open
        *file = NULL;
    }
    return *file != NULL;
}

static void reopen(struct volume *volume, struct resume_file *file)
{
    const struct resume_record *record = file->record;
    if (atomic_load(&record->has_volatile_changes) != 0 && !SABOTAGE(resume_over_lost_writes))
        file->why_lost = "writes that were not synced may be lost";
    if (file->why_lost != NULL)
        return;
    if (!open_again(volume, record, &file->file))
        file->why_lost = "the file was deleted, or its creation was not synced";
    else
        open_file_set_flags(file->file, record->flags);
}

// Two programs that write one file without locks are most likely two runs of one VM. Appends of
// several nodes do not disturb each other, and their records are checked by themselves.
static bool is_exclusive_writer(const struct resume_file *file)
{
    return is_writable(file) && (file->record->flags & O_APPEND) == 0 &&
           file->record->seen.is_known;
}

static const char *judge(const struct resume_inode *inode, const struct resume_file *file,
                         const struct holder_mark *now, bool are_locks_kept)
{
    const struct holder_mark *seen = &file->record->seen;
    if (file->why_lost != NULL)
        return file->has_locks || file->receipts != NULL ? file->why_lost : NULL;
    if (is_writable(file) && now->claim_generation != seen->claim_generation)
        return "the file has become the disk of another VM";
    if ((!file->has_locks && !is_exclusive_writer(file)) || are_locks_kept ||
        SABOTAGE(resume_ignores_rivals))
        return NULL;
    enum holder_kind kind =
        file->has_exclusive_lock || is_writable(file) ? HOLDER_WRITER : HOLDER_READER;
    return holder_mark_shows_rival(inode->history, seen, now, kind)
               ? "another node wrote or locked the file, or opened it for writing, in between"
               : NULL;
}

// NULL if the writers and lock holders may continue, else why not.
static const char *look_for_rivals(struct volume *volume, const struct resume_inode *inode,
                                   struct holder_mark *now)
{
    const char *why = NULL;
    if (operation_read_holder_mark(volume, inode->files[0].record->inode, now) != 0)
        return "the file was deleted or cannot be read";
    for (size_t i = 0; i < inode->count && why == NULL; i++)
        why = judge(inode, &inode->files[i], now, restart_hold_keeps_locks(volume->restart_hold));
    return why;
}

// The mark is checked twice. The first check avoids retaking locks that would block a VM which now
// runs elsewhere. The second one is decisive: a rival writes the mark before its lock or open is
// acknowledged, so one that is still missing from it comes after the retaken locks.
//
// A lock that is in the way and has left no mark is a reader's, for which a writer can wait.
static const char *regain(struct volume *volume, const struct resume_inode *inode)
{
    bool has_writer = false, has_locks = true;
    struct holder_mark now;
    const char *why = look_for_rivals(volume, inode, &now);
    for (size_t i = 0; i < inode->count; i++)
        has_writer |= is_writable(&inode->files[i]);
    if (why == NULL)
        has_locks = inode->retake_locks(inode->context);
    if (!has_locks && !(has_writer && inode->can_await_locks))
        why = "another node holds one of its locks";
    if (why == NULL)
        why = look_for_rivals(volume, inode, &now);
    for (size_t i = 0; i < inode->count && why == NULL; i++) {
        struct resume_file *file = &inode->files[i];
        file->awaits_locks = !has_locks && (file->has_locks || is_writable(file));
        file->may_have_missed_writes =
            holder_mark_shows_rival(inode->history, &file->record->seen, &now, HOLDER_READER);
        if (file->why_lost == NULL)
            file->record->seen = now;
        if (file->receipts == NULL || (volume->journal == NULL && file->receipts->count == 0))
            continue;
        if (operation_attach_receipts(volume, file->file, file->receipts) != 0)
            why = "acknowledged writes are no longer on the volume";
    }
    return why;
}

// A deleted file has no mark to read, and no new opener.
bool operation_regain_locks(struct volume *volume, const struct resume_inode *inode)
{
    struct holder_mark now;
    if (operation_read_holder_mark(volume, inode->files[0].record->inode, &now) == -ESTALE)
        return inode->retake_locks(inode->context);
    return look_for_rivals(volume, inode, &now) == NULL && inode->retake_locks(inode->context) &&
           look_for_rivals(volume, inode, &now) == NULL;
}

void operation_resume(struct volume *volume, const struct resume_inode *inode)
{
    for (size_t i = 0; i < inode->count; i++)
        reopen(volume, &inode->files[i]);
    const char *why = regain(volume, inode);
    if (why != NULL)
        lose_writers_and_holders(inode, why);
    for (size_t i = 0; i < inode->count; i++) {
        struct resume_file *file = &inode->files[i];
        if (file->why_lost == NULL || file->file == NULL)
            continue;
        if (file->receipts != NULL && file->file->inode->receipts == file->receipts)
            operation_detach_receipts(volume, file->file);
        operation_release(volume, file->file);
        file->file = NULL;
    }
}

// Pages that are being invalidated need no cover: the lock stays until they are gone.
int operation_adopt_pages(struct volume *volume, struct open_file *file, uint64_t node,
                          uint64_t ctime_ns)
{
    struct open_inode *open = file->inode;
    struct attributes now;
    struct inode inode;
    LOCK_SET(set);
    set.flags = LOCK_FOR_KERNEL_WRITE;
    int result = live_inode_acquire(&inode, &set, volume, open->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    struct cluster_lock *lock = lock_set_find(&set, lock_name_inode(open->number));
    if ((pass_kinds(&open->pass) & PASS_WRITE) != 0)
        open_inode_drain(open);
    operation_fill_attributes(&inode, &now);
    bool is_covered =
        resume_time_ns(now.stat.st_ctim) == ctime_ns &&
        (page_loans_lend(&open->pages, lock, node) || cluster_lock_is_recalling_pages(lock));
    live_inode_release(&inode, &set);
    return is_covered ? 0 : -ESTALE;
}
