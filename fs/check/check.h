// SPDX-License-Identifier: Apache-2.0
// One check of one volume: what the passes share, and the passes in their order. Each pass's file
// says what it assumes, builds and leaves.
//
//   pass0  superblock, its copies, claim         -> geometry
//   pass1  slots, journals                       -> what replay would write, as an overlay
//   pass2  groups: headers, free trees           -> space: what is free
//   pass3  inodes from the root and the orphan lists on, their trees, and those that nothing points
//          to                                    -> inode table, space
//   pass4  directories' parents, link counts, orphans
//   pass5  space: every block once
//   pass6  quotas: what records and ledgers say against what the inodes add up to
//
// Passes report problems and go on; a negative result means that nothing further can be checked.
//
//   passes ──► nothing wrong ──────────────────────────────────► commit: undo file, disk
//     ▲    └─► the first stage that something is wrong with ─┐
//     └──── over the changes, in memory ◄────────────────────┘
//
// So nothing is written before all is looked at, and nothing is written at all unless a check of
// the result finds it sound.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "base/block/lun_table.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/lamport.h"
#include "base/log.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/check/change_log.h"
#include "fs/check/check_options.h"
#include "fs/check/compact/block_set.h"
#include "fs/check/compact/subtree_cache.h"
#include "fs/check/inode_table.h"
#include "fs/check/lost_nodes.h"
#include "fs/check/map_node.h"
#include "fs/check/overlaps.h"
#include "fs/check/problem.h"
#include "fs/check/quota_sums.h"
#include "fs/check/space.h"
#include "fs/cluster/fencing/claim.h"
#include "fs/format/format.h"
#include "fs/format/format_decode.h"
#include "fs/format/format_find.h"
#include "fs/format/journal_format.h"
#include "journal/journal.h"

struct block_reader;
struct losses;
struct seen_blocks;

// The volume is in use meanwhile (fs/check/scrub/scrub.h), so no block is kept in a cache.
struct check_online {
    uint64_t blocks_read;
    // May let go of what is held, and wait. 0, or the error with which the read fails.
    int (*before_read)(void *context);
    // After a read that is verified; `bytes` is NULL if it has failed.
    void (*after_read)(void *context, uint64_t block, const void *bytes, bool is_shared);
    void *context;
    struct format_key position;     // leads to the tree node that is being looked at
    const struct format_key *probe; // trees are walked only along the path to it; NULL: wholly
    unsigned probed_debts;
    struct problems suspicions; // objects that contradict each other: one may have changed
};

struct block_numbers {
    uint64_t *numbers;
    size_t count;
};

void block_numbers_add(struct block_numbers *numbers, uint64_t block);

// Blocks of which nobody knows whether they are free, because a free space tree is damaged.
struct unknown_space {
    struct unknown_range {
        uint64_t first, end;
    } * ranges; // ascending
    size_t count;
};

// A leaf in space that is neither used nor free, and whose inode it says it belongs to.
struct stray_leaf {
    uint64_t owner, block;
};

struct stray_leaves {
    struct stray_leaf *leaves;
    size_t count, capacity;
};

// A group as its header said.
struct check_group {
    uint64_t free_block_count; // of the header
    uint64_t free_found;       // in its tree
};

// A superblock to use instead of the one on the disk (fsck/rescue.h).
struct rescued_superblock {
    struct geometry geometry;
    uint64_t version;
    bool is_lost;             // a scan has found the volume
    uint64_t copy_block;      // ... with a superblock copy in this block; 0: with none
    uint64_t cut_block_count; // by which the LUN has shrunk
};

enum { SPREAD_GROUPS_MAX = 33 }; // 0 and the powers of two

// What the last complete round has counted. It outlasts check_run.
struct check_totals {
    bool is_known;
    uint64_t file_count, directory_count, orphan_count, used_block_count;
};

struct check {
    const struct fsck_options *options;
    struct block_device *device;
    struct environment *environment;
    struct log *log;
    FILE *out;                             // problems and the verdict
    const struct claim_clock *watch_clock; // for the claim; NULL: the environment's
    uint64_t io_max_ns;          // how long a write of somebody else's may be on its way to the LUN
    struct stop_request *stop;   // looked at where nothing is half done; NULL: nobody asks
    bool reads_ahead;            // with threads: the device is a file's, and no simulation
    struct check_online *online; // NULL: nobody else uses the volume
    struct seen_blocks *seen;    // takes note of blocks in groups; NULL: nobody asks
    const struct rescued_superblock *rescued; // NULL: the disk's own counts
    bool has_no_other_signature;              // libblkid has looked, and found none
    struct problem_sink *problem_sink;        // NULL: problems go to `out`
    struct problems problems;
    struct check_totals totals;
    struct progress progress;

    // pass 0
    struct format_superblock_finding finding;
    struct geometry geometry;
    uint64_t superblock_version; // as last read or written
    struct lun_tables lun_tables;

    // pass 1
    struct format_heartbeat heartbeats[FORMAT_SLOT_COUNT_MAX];
    struct claim claim; // held if claim.is_held
    int read_error;     // 0, or how the device has failed a read: no finding counts then (rule 132)
    int claim_error;    // 0, or why it was lost
    uint64_t watch_begin_ns;
    struct lamport_clock clock;
    struct journal_format_context journal_context;
    struct journal_config journals[FORMAT_SLOT_COUNT_MAX]; // but for the bad ones
    uint32_t journal_count;
    uint64_t bad_journals;                      // a bit a slot: to be emptied
    struct salvaged_journal *salvaged_journals; // of those (fs/check/bad_journal.h)
    uint64_t lost_journals;                     // the others
    struct block_numbers outdated_inodes;       // that lose changes with either
    uint64_t worn_journals;                     // a bit a slot: one copy of the header is not valid
    struct journal_scan overlay;                // what replay would write
    bool has_overlay;
    struct block_reader *reader;

    struct block_numbers detailed_groups; // fs/check/passes/group_details.h

    // passes 2 to 6, anew in each round
    unsigned round;
    struct check_group *groups;                // ag_count of them
    uint32_t spread_groups[SPREAD_GROUPS_MAX]; // that have room for a spread copy
    uint32_t spread_group_count;
    struct space space;
    struct overlaps overlaps;
    struct inode_table inodes;
    struct quota_sums quotas;     // of owners; only records if quotas are off
    struct block_numbers flipped; // blocks with one wrong bit
    struct stray_leaves strays;
    struct block_set shared_nodes; // of map trees: what they own is in `space`
    struct subtree_cache subtrees;
    struct lost_nodes lost_nodes;
    struct block_numbers unclaimed_nodes; // tree nodes that are neither used nor free
    struct unknown_space unknown_space;
    bool has_map_trees;
    uint64_t file_count, directory_count, orphan_count;
    bool has_lost_names; // in this round or one before: directories were damaged

    // the repair
    struct change_log changes;
    struct space_pool pool; // for new blocks
    struct problems found;  // by the first round
    bool is_beyond_repair;
    bool plans_repair;     // if it may not repair, it does so in memory to learn the losses
    bool is_dry_run;       // ... and is doing that now
    struct losses *losses; // fsck/repair/losses.h; they outlast check_run. NULL: nobody asks
    bool has_reconnected;  // fsck/repair/reconnect.c
    struct block_set adopted_leaves; // ... has found that these belong to their owner's own tree

    bool was_changed; // something was written
};

// Where it is reported that an object contradicts one that was looked at before.
static inline struct problems *check_contradictions(struct check *check)
{
    return check->online != NULL ? &check->online->suspicions : &check->problems;
}
// format_inode_decode, but a map tree is accepted without its feature. The superblock in use may be
// an older copy, or a scrub may have read it before the feature was set.
int check_decode_inode(const struct check *check, const struct inode_disk *disk,
                       struct format_inode *inode, const char **reason);
static inline const struct format_key *check_probe(const struct check *check)
{
    return check->online != NULL ? check->online->probe : NULL;
}
// Whether what was found so far may be put right.
bool check_may_repair(const struct check *check);
// In all groups, by the free blocks that were found in them.
uint64_t check_used_block_count(const struct check *check);
// The journal of a slot, for the journal's own functions.
void check_configure_journal(struct check *check, uint32_t slot, struct journal_config *config);

// Whether the check is to end here, between two things that it looks at; what is being written is
// never left in the middle for it. 0 or -ECANCELED.
int check_cancelled(const struct check *check);
// Of the claim's clock.
uint64_t check_boot_ns(const struct check *check);
// Between two blocks of long work: beats the claim, draws the progress bar.
void check_breathe(struct check *check);
// Prints "fsck.lunfs: PATH: ..." to standard error and returns `error`.
int check_fail(struct check *check, int error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// A line of information, only with -v.
void check_note(struct check *check, const char *format, ...) __attribute__((format(printf, 2, 3)));
// A line that says what the repair does. A dry run prints none.
void check_tell(struct check *check, const char *format, ...) __attribute__((format(printf, 2, 3)));
