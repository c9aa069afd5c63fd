// SPDX-License-Identifier: Apache-2.0
// Evidence that another node wrote or locked a file while this node was out of the cluster
// (rule 54).
//
// Recovery frees the byte-range locks of a dead incarnation, so the lock manager cannot tell the
// next one whether the file had another holder in between. The inode can: before a writer's
// lock is reported as granted, and before a descriptor's first change, the inode durably names the
// cluster view in which that happened. Readers leave no mark.
//
//   view 7   n1 locks: mark (n1, 7)     n2 tries too: the mark is current, nothing is written
//   view 8   n1 is dead                 n2 locks: mark (n2, 8), commit, answer; later it unlocks
//   view 9   n1 retakes its locks; it last shared view 7 with n2, so (n2, 8) is from in between
//
// A file is marked at most once in a view. The mark is stored in the inode's claim_export field,
// which has no meaning while the file has no disk owner.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct open_file;
struct volume;

// What an inode said at one moment.
struct holder_mark {
    uint64_t incarnation;  // of the node that wrote the mark
    uint64_t epoch;        // of its view, the low 32 bits
    uint64_t writer_count; // twice the number of writers' marks, plus 1 if this view has one
    uint64_t claim_generation;
    uint32_t claim_node_id; // not 0: the file has a disk owner and cannot be marked
    uint32_t is_known;      // 0: only claim_generation, as in a descriptor from before 0.4.0
};

enum { VIEW_HISTORY_MAX = 256 };

// The incarnations that this mount has shared a view with, its own included. It outlives the
// worker. All zero: none yet.
struct view_history {
    uint64_t view_count;
    uint64_t reserved;
    struct view_history_entry {
        uint64_t incarnation;
        uint64_t view_number; // view_count when it was last a member
        uint64_t epoch;       // of that view
    } entries[VIEW_HISTORY_MAX];
};

// Records a view that this node is a member of. A new incarnation calls it only after it has
// decided about the files of the previous one.
void view_history_add(struct view_history *history, uint64_t epoch, const uint64_t *incarnations,
                      uint32_t count);

enum holder_kind {
    HOLDER_READER, // a shared lock through a read-only descriptor
    HOLDER_WRITER, // a change, an exclusive lock, or any lock through a writable descriptor
    HOLDER_OPENER, // an open that can be mapped for writing: a writer of files that have a mark
};

// Whether any writer has marked the file between the two.
bool holder_mark_shows_writer(const struct holder_mark *seen, const struct holder_mark *now);
// Whether a writer may have come after the last view in `history`. `seen` is the mark that the
// holder, which is of `kind`, saw last.
bool holder_mark_shows_rival(const struct view_history *history, const struct holder_mark *seen,
                             const struct holder_mark *now, enum holder_kind kind);

// 0 or an error of the volume. Waits.
int operation_read_holder_mark(struct volume *volume, uint64_t inode, struct holder_mark *mark);
// Makes the mark of the current view durable, if the file needs one and can have one, and returns
// what the inode says then. Call it after the lock is granted and before the caller learns of that.
// A read-only mount writes no mark, and only a writer waits for a frozen volume. Waits.
int operation_mark_holder(struct volume *volume, struct open_file *file,
                          const struct view_history *history, enum holder_kind kind,
                          struct holder_mark *mark);
// Before a truncation, which is committed after the mark and so need not wait for it. Waits.
int operation_mark_truncation(struct volume *volume, uint64_t inode,
                              const struct view_history *history);
