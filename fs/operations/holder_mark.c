// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/holder_mark.h"

#include <string.h>

#include "base/sabotage.h"
#include "fs/files/inode_table.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

struct holder_mark_disk {
    le64_t incarnation;
    le64_t view; // writer_count in 16 bits, the epoch in 32, and the intent flag
};
_Static_assert(sizeof(struct holder_mark_disk) == 16, "the size of claim_export");

enum { WRITER_BITS = 16 };
static const uint64_t epoch_mask = UINT32_MAX;

// --- views ---------------------------------------------------------------------------------------

static const struct view_history_entry *find(const struct view_history *history,
                                             uint64_t incarnation)
{
    for (unsigned i = 0; i < VIEW_HISTORY_MAX; i++) {
        const struct view_history_entry *entry = &history->entries[i];
        if (entry->view_number != 0 && entry->incarnation == incarnation)
            return entry;
    }
    return NULL;
}

static struct view_history_entry *find_or_evict(struct view_history *history, uint64_t incarnation)
{
    const struct view_history_entry *found = find(history, incarnation);
    struct view_history_entry *oldest = &history->entries[0];
    if (found != NULL)
        return &history->entries[found - history->entries];
    for (unsigned i = 1; i < VIEW_HISTORY_MAX; i++) {
        if (history->entries[i].view_number < oldest->view_number)
            oldest = &history->entries[i];
    }
    return oldest;
}

void view_history_add(struct view_history *history, uint64_t epoch, const uint64_t *incarnations,
                      uint32_t count)
{
    history->view_count++;
    for (uint32_t i = 0; i < count; i++)
        *find_or_evict(history, incarnations[i]) =
            (struct view_history_entry){incarnations[i], history->view_count, epoch & epoch_mask};
}

// Epochs start again when the cluster is founded again, so they compare only within the lifetime
// of one incarnation.
static bool is_from_shared_view(const struct view_history *history, const struct holder_mark *mark)
{
    const struct view_history_entry *entry = find(history, mark->incarnation);
    return entry != NULL && mark->epoch <= entry->epoch;
}

static bool is_from_current_view(const struct view_history *history, const struct holder_mark *mark)
{
    const struct view_history_entry *entry = find(history, mark->incarnation);
    return entry != NULL && entry->view_number == history->view_count &&
           entry->epoch == mark->epoch;
}

// A stored mark may be that of a reader, which early releases wrote too. It does not count.
bool holder_mark_shows_writer(const struct holder_mark *seen, const struct holder_mark *now)
{
    return now->claim_generation != seen->claim_generation ||
           now->writer_count / 2 != seen->writer_count / 2;
}

bool holder_mark_shows_rival(const struct view_history *history, const struct holder_mark *seen,
                             const struct holder_mark *now, enum holder_kind kind)
{
    if (now->claim_generation != seen->claim_generation)
        return true;
    // An owner that has only finished is no rival: a VM may have arrived from its block export.
    if (kind == HOLDER_WRITER && now->claim_node_id != 0)
        return true;
    return holder_mark_shows_writer(seen, now) && !is_from_shared_view(history, now);
}

// --- the inode -----------------------------------------------------------------------------------

static void decode(const struct inode *inode, struct holder_mark *mark)
{
    struct disk_claim claim;
    struct holder_mark_disk disk;
    inode_get_claim(inode, &claim);
    memcpy(&disk, claim.export_id, sizeof(disk));
    *mark = (struct holder_mark){
        .incarnation = le64_get(disk.incarnation),
        .epoch = le64_get(disk.view) >> WRITER_BITS & epoch_mask,
        .writer_count = (uint16_t)le64_get(disk.view),
        .claim_generation = claim.generation,
        .claim_node_id = claim.node_id,
        .is_known = 1,
    };
}

int operation_read_holder_mark(struct volume *volume, uint64_t number, struct holder_mark *mark)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    decode(&inode, mark);
    live_inode_release(&inode, &set);
    return 0;
}

static bool needs_mark(const struct view_history *history, const struct holder_mark *mark,
                       enum holder_kind kind)
{
    if (mark->claim_node_id != 0 || kind == HOLDER_READER ||
        (kind == HOLDER_OPENER && mark->incarnation == 0))
        return false;
    return !is_from_current_view(history, mark) || mark->writer_count % 2 == 0;
}

struct marking {
    struct inode *inode;
    struct disk_claim claim;
};

static int change_mark(struct transaction *t, void *context)
{
    struct marking *marking = context;
    transaction_change_inode(t, marking->inode);
    inode_set_claim(marking->inode, &marking->claim);
    return 0;
}

static int write_mark(struct inode *inode, const struct view_history *history,
                      const struct holder_mark *old)
{
    struct volume *volume = inode->volume;
    const struct view_history_entry *self = find(history, volume->incarnation);
    uint16_t writers = (uint16_t)(old->writer_count / 2 * 2 + 3);
    struct holder_mark_disk disk = {
        .incarnation = le64_make(volume->incarnation),
        .view = le64_make((self != NULL ? self->epoch : 0) << WRITER_BITS | writers),
    };
    struct marking marking = {inode, {.generation = old->claim_generation}};
    struct transaction t;
    const struct open_inode *open = open_inode_find(volume, inode->number);
    memcpy(marking.claim.export_id, &disk, sizeof(disk));
    // A node that is away has lost the file with this mark, and needs its blocks no more.
    intent_flag_encode(&marking.claim,
                       intent_flag_is_set(inode) && !intent_flag_is_foreign(open, inode));
    transaction_init(&t, volume, inode->number);
    allocator_allow_margin(&t.space); // a full volume still grants locks
    transaction_add_credits(&t, 1);
    return transaction_run(&t, change_mark, &marking);
}

static int renew(struct volume *volume, uint64_t number, unsigned lock_flags,
                 const struct view_history *history, enum holder_kind kind,
                 struct holder_mark *mark)
{
    struct inode inode;
    LOCK_SET(set);
    set.flags = lock_flags;
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    struct open_inode *open = open_inode_find(volume, number);
    decode(&inode, mark);
    if (inode_is_regular(&inode) && needs_mark(history, mark, kind)) {
        result = write_mark(&inode, history, mark);
        if (open != NULL)
            open->mark_ticket = open->ticket;
    }
    decode(&inode, mark);
    live_inode_release(&inode, &set);
    return result;
}

// The kernel writes back no page during a truncation, so an invalidation must not be waited for.
int operation_mark_truncation(struct volume *volume, uint64_t inode,
                              const struct view_history *history)
{
    struct holder_mark mark;
    int result = transaction_check_writable(volume);
    return result != 0 ? result
                       : renew(volume, inode, LOCK_FOR_KERNEL_WRITE, history, HOLDER_WRITER, &mark);
}

int operation_mark_holder(struct volume *volume, struct open_file *file,
                          const struct view_history *history, enum holder_kind kind,
                          struct holder_mark *mark)
{
    struct open_inode *open = file->inode;
    int result = operation_read_holder_mark(volume, open->number, mark);
    if (result != 0 || volume->journal == NULL || kind == HOLDER_READER)
        return result;
    bool may_write = kind == HOLDER_WRITER || !freeze_is_under_way(volume->freeze);
    if (may_write && needs_mark(history, mark, kind))
        result = renew(volume, open->number, 0, history, kind, mark);
    if (result != 0 || SABOTAGE(resume_mark_uncommitted))
        return result;
    // Also when the mark was current: another request may have written it and still be waiting.
    return journal_commit_ticket(volume->journal, open->mark_ticket);
}
