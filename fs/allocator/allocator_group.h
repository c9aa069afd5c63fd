// SPDX-License-Identifier: Apache-2.0
// One allocation group as this node sees it while it holds the group's lock: its free extents,
// which of them are busy, and where to look next. For allocator*.c alone.
#pragma once

#include <bsd/sys/tree.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/allocator/allocator.h"
#include "fs/allocator/allocator_hints.h"
#include "fs/allocator/free_extents.h"
#include "fs/allocator/reference_counts.h"
#include "journal/journal.h"

// Blocks freed in a transaction that is not durable yet. They stand in the free tree (or the
// reserve) already; nobody may use them.
struct allocator_busy {
    RB_ENTRY(allocator_busy) by_start;
    TAILQ_ENTRY(allocator_busy) by_age;
    struct allocator_busy *next_freed; // in the reservation, while its handle is open
    struct journal_on_durable on_durable;
    struct allocator *allocator;
    struct allocator_group *group; // NULL once it was forgotten
    uint64_t start_block, block_count;
    uint64_t sequence; // of the end of its handle
    bool is_node;      // it went to the reserve
};
RB_HEAD(allocator_busy_tree, allocator_busy);
TAILQ_HEAD(allocator_busy_list, allocator_busy);

// Which numbers' locks were asked for ahead (allocator_numbers.c).
struct numbers_asked {
    uint64_t from, until; // free numbers in between were asked for, or are when they are met
    uint64_t middle;      // of the last batch
    bool has_given;       // a number of it was taken
    bool is_late;         // somebody waited for long, and none has come since
};

struct allocator_group {
    struct allocator *allocator;
    struct cluster_lock *lock; // referenced while a reservation holds it
    uint32_t number;
    struct cache_block *header;
    struct free_extents extents;
    struct reference_counts references;
    struct tree_nodes reference_nodes; // allocator_borrow.c
    uint64_t lowered_ticket;           // of the newest transaction in which a count fell
    struct allocator_busy_tree busy;
    uint64_t busy_block_count;
    uint32_t busy_node_count; // of these, with `is_node`
    uint64_t small_cursor;    // inodes, nodes and short runs come from here on
    uint64_t large_cursor;
    uint64_t lowest_released; // since the small cursor was last moved back
    struct numbers_asked asked;
    uint64_t lowest_skipped; // free number behind the cursor whose locks were not here; UINT64_MAX
    struct allocator_reservation *user;
    bool is_balanced;    // in the open handle
    bool is_lowered;     // a count fell in it
    uint64_t told_count; // free blocks, as the header in place says to other nodes
    uint64_t seen_count; // when the settler last looked
};

// Writes totals in place when groups have become idle (allocator_settle.c).
struct allocator_settler {
    struct environment_timer timer; // first
    struct allocator *allocator;
    bool is_armed, is_running, is_stopped;
    bool may_have_map_lock;
    bool may_lack_room; // in its own initialized groups
};

// For groups that nobody has used yet, on a volume of so many groups and slots.
struct unused_search {
    uint32_t group_count, slot_count;
    uint32_t first, passed_count;
};

struct allocator {
    struct volume *volume;
    struct allocator_group **groups; // by number; NULL: not loaded
    struct allocator_hints hints;
    uint8_t *states;                 // by number: GROUP_*
    uint32_t own_current;            // the own group that allocations went to last
    uint32_t other_current;          // the same of the other groups
    struct unused_search unused[2];  // among the other groups, and the own ones
    bool is_exhausted;               // allocator_is_exhausted
    struct allocator_busy_list busy; // of ended handles, oldest first
    uint64_t sequence;
    struct wait_queue released; // something is not busy any more
    uint64_t summary_at_ns;
    bool has_summary, is_summing; // read once; being read
    struct wait_queue summed;
    struct allocator_settler settler;
    struct discarder *discarder;
};

enum {
    GROUP_KNOWN = 1u << 0, // initialised, as the map said; it never goes back
    GROUP_BAD = 1u << 1,   // damaged: nothing is allocated there, and nothing given back
};

// The group's state; the caller holds its lock EXCLUSIVE. It stays the lock's object until
// forgotten. 0, -ERROR_BLOCK_*. Waits.
int allocator_group_load(struct allocator *allocator, uint32_t number, struct cluster_lock *lock,
                         struct allocator_group **group);

// A group whose volume has grown since its header was written gets the rest of its place, in a
// transaction of its own; the reservation holds it, and has no handle open. 0, or
// errors of the journal and of reading. Waits. (allocator_grow.c)
int allocator_group_complete(struct allocator_reservation *space, struct allocator_group *group);

// Before each change of the group's trees: brings its reserve into balance, always for the first
// one in a handle, and later when the next change might not be served. -EAGAIN for want of changes.
// Waits.
int allocator_group_prepare(struct allocator_group *group, struct journal_handle *handle);

// Free blocks that can be given out now.
uint64_t allocator_group_usable(const struct allocator_group *group,
                                enum allocator_purpose purpose);

// Makes a run of blocks busy for the handle of the group's user. False if some are already.
bool allocator_busy_add(struct allocator_group *group, struct journal_handle *handle,
                        uint64_t block, uint64_t count);
// The reservation's handle ended, or was aborted.
void allocator_busy_publish(struct allocator_reservation *space);
void allocator_busy_undo(struct allocator_reservation *space);
// The same for a discard of free blocks, which are not busy; whoever holds the group's lock.
struct allocator_busy *allocator_busy_hold(struct allocator_group *group, uint64_t block,
                                           uint64_t count);
void allocator_busy_let_go(struct allocator_busy *busy); // at any time after
// Commits, and waits until nothing is busy that was so before the call. Waits.
int allocator_busy_wait(struct allocator *allocator);

// --- giving back (allocator.c) -----------------------------------------------------------------

// The held group that the blocks stand in, for a change of what is free or shared there; NULL if it
// is damaged. -EAGAIN if it has to be locked first, or for want of changes; -ERROR_BLOCK_RANGE.
int allocator_group_to_change(struct allocator_reservation *space, uint64_t block, uint64_t count,
                              struct allocator_group **group);
// Puts blocks that nobody owns into the free extents.
int allocator_give_back(struct allocator_reservation *space, struct allocator_group *group,
                        struct journal_handle *handle, uint64_t block, uint64_t count);
// Asks for another attempt, after a commit if `needs_commit`. Returns -EAGAIN.
int allocator_retry(struct allocator_reservation *space, bool needs_commit);
// One change more of those that the open handle has credits for. -EAGAIN: it had none.
int allocator_spend_change(struct allocator_reservation *space);
// What a change of the group's trees answered, with what the next attempt must know.
int allocator_note_result(struct allocator_reservation *space, const struct allocator_group *group,
                          int result);

// --- nodes of reference trees (allocator_borrow.c) ---------------------------------------------

void allocator_borrow_init(struct allocator_group *group);

// --- the map of initialised groups (allocator_map.c) ------------------------------------------

// Groups that this node prefers.
bool allocator_is_own(const struct volume *volume, uint32_t number);
// The next search among the own groups, or among the others, begins with this one.
void allocator_begin_at(struct allocator *allocator, uint32_t number);
bool allocator_is_known(const struct allocator *allocator, uint32_t number);
// Takes note of what the map says of a group. No group is held. `flags`: of the waits for locks.
// Waits.
int allocator_map_learn(struct volume *volume, uint32_t number, unsigned flags);
// The lock of a group that was never used, held EXCLUSIVE so that nobody makes it one; NULL if it
// is in use. No group is held. Waits.
int allocator_map_hold_unused(struct volume *volume, uint32_t number, unsigned flags,
                              struct cluster_lock **lock);
// Makes sure that the group is initialised. No group is held. Waits.
int allocator_map_initialise(struct volume *volume, uint32_t number, unsigned flags);
// Finds a group (own ones or others) that this node does not know as initialised, and makes it one.
// -ENOENT if there is none. No group is held. Waits.
int allocator_map_add_group(struct volume *volume, bool own, unsigned flags);
// Initializes own groups until they have a group's size free, or none is left. False if it has to
// be repeated later. No lock is held. Waits, but only briefly for locks.
bool allocator_map_prepare(struct volume *volume);

// Whether the volume has more than `block_count` blocks now; reads the superblock. Waits.
// (allocator_summary.c)
bool allocator_has_grown(struct volume *volume, uint64_t block_count);

// --- holding (allocator_hold.c) --------------------------------------------------------------

// Takes a group's lock and loads it. -EAGAIN if the lock cannot be had at once and must not (or
// shall not) be waited for, or if it is late and the group is not a wanted one. The group must be
// known to be initialised. Waits.
int allocator_hold(struct allocator_reservation *space, uint32_t number, bool may_wait);
// Holds the wanted groups that are not damaged, and `extra` unless it is GROUP_NONE. Nothing is
// held before, or after an error. Waits.
int allocator_hold_wanted(struct allocator_reservation *space, uint32_t extra);
#define GROUP_NONE UINT32_MAX
void allocator_drop_number(struct allocator_reservation *space, uint32_t number);
bool allocator_is_wanted(const struct allocator_reservation *space, uint32_t number);
// For the reservation's waits for locks: those that it cannot do without, and those of its search.
unsigned allocator_wait_flags(const struct allocator_reservation *space);
unsigned allocator_search_flags(const struct allocator_reservation *space);
// Such a wait has ended with -EINPROGRESS.
void allocator_note_late(struct allocator_reservation *space, struct lock_name name);

// What the held groups could give out.
uint64_t allocator_held_usable(const struct allocator_reservation *space,
                               enum allocator_purpose purpose);
// A group whose header or trees are damaged is left alone while this node is mounted.
bool allocator_is_bad(const struct allocator *allocator, uint32_t number);
// Whether `result`, of work with the group, is about damage (which was logged where it was found);
// then the group is bad from now on.
bool allocator_note_bad(struct allocator *allocator, uint32_t number, int result);
// Lets the group at `index` of the held ones go.
void allocator_drop_group(struct allocator_reservation *space, uint32_t index);
// Whether the group had no number for this operation (allocator_look_further).
bool allocator_is_passed(const struct allocator_reservation *space, uint32_t number);
struct allocator_group *allocator_held_group(const struct allocator_reservation *space,
                                             uint32_t number);

// --- the search (allocator_group.c) ----------------------------------------------------------

// A run of free blocks that are not busy, as allocator_allocate. -ENOSPC if there is none of `min`.
// Nothing is changed but the cursors. Waits.
struct run_request {
    uint64_t goal; // 0, or a block of the group
    uint64_t min, max, alignment;
    bool is_hasty; // gives up after some pieces, behind which the next search begins
};
int allocator_group_find(struct allocator_group *group, const struct run_request *request,
                         struct block_run *run);
// The first blocks at or behind `block` that are free and not busy; -ENOENT: none. Waits.
int allocator_group_next_free(struct allocator_group *group, uint64_t block, struct block_run *run);

// --- numbers of inodes (allocator_numbers.c) ---------------------------------------------------

// A free block whose locks `claim` got, and asks ahead for those of the next. 0; NUMBERS_PENDING if
// those that were asked for are not here yet; -ENOSPC. The caller takes the block in the handle
// that is open. Waits, but for no lock.
enum { NUMBERS_PENDING = 1 };
int allocator_number_find(struct allocator_group *group, const struct allocator_claim *claim,
                          uint64_t *number);
