// SPDX-License-Identifier: Apache-2.0
// What the parts of a history share (space_history.h).
#pragma once

#include "fs/allocator/allocator.h"
#include "fs/lanes/receipt_table.h"
#include "fs/structures/attributes.h"
#include "tests/sim/node/ring2_node.h"
#include "tests/sim/space/space_history.h"

struct open_file;

enum { SPACE_SNAPSHOTS_MAX = 3 };

struct space_file {
    char name[16];
    uint64_t inode;
    uint32_t *stamps; // of each block: the number of its last write; 0: zeros
};

struct space_world {
    struct world world;
    struct random random;
    struct sim_disk *lun;
    struct ring2_node nodes[RING2_NODES_AT_ONCE];
    unsigned node_count;
    FILE *trace;
    char *failure;
    struct space_tally tally;

    struct space_file disk;
    uint64_t block_count;   // of the disk
    bool *may_be_hole;      // of each of them
    struct open_file *open; // of the disk, on the first node
    bool is_exported;       // with write-intent records
    struct disk_claim claim;
    struct receipts receipts;
    struct space_file snapshots[SPACE_SNAPSHOTS_MAX];
    unsigned snapshot_count;
    uint32_t stamp;

    bool is_full;                  // the filler has taken all that
    enum allocator_purpose filled; // this purpose may use
    bool has_old_node;             // a slot has the heartbeat of an older release
    bool has_unfreed;              // a deleted snapshot may still own blocks
};

void space_fail(struct space_world *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void space_trace(struct space_world *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static inline bool space_goes_on(const struct space_world *w)
{
    return w->failure[0] == '\0';
}
static inline uint64_t space_draw(struct space_world *w, uint64_t bound)
{
    return random_below(&w->random, bound);
}
static inline struct volume *space_any_volume(struct space_world *w)
{
    return w->nodes[space_draw(w, w->node_count)].volume;
}

// All of these run in a coroutine.

// space_model.c
void space_make_disk(struct space_world *w, bool is_thick, bool is_written);
void space_open_disk(struct space_world *w, bool resumes);
void space_close_disk(struct space_world *w);
void space_write(struct space_world *w, uint64_t block, unsigned count);
void space_discard(struct space_world *w, uint64_t block, unsigned count, bool keeps_blocks);
void space_sync(struct space_world *w);
void space_pay_debts(struct space_world *w);
void space_snapshot(struct space_world *w);
void space_delete_snapshot(struct space_world *w);
// Waits until every deleted file is freed; it fails the history if that must be possible now.
void space_await_freeing(struct space_world *w);
// The disk through the first node, and the snapshots through any.
void space_verify(struct space_world *w);

// space_older.c
// It tries to mount while a node sets the feature that keeps it out, and leaves again.
void space_race_with_old_node(struct space_world *w);

// space_cut.c. Also from outside of coroutines.
void space_cut(struct space_world *w);

// space_filler.c
void space_fill(struct space_world *w, enum allocator_purpose purpose);
void space_unfill(struct space_world *w);
// Groups that are full lose their margins for good, as if an older release had filled them.
void space_plug_groups(struct space_world *w);
