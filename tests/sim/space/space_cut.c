// SPDX-License-Identifier: Apache-2.0
// A power cut, on a copy of the LUN in a world of its own. Writes may be lost there, but no block
// may show what the disk never had, and the structures must be sound.
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/ring2_fsck.h"
#include "tests/sim/space/space_world.h"

struct cut {
    struct space_world *w;
    struct ring2_node node;
};

static void look_at_extent(void *context, const struct extent_report *extent)
{
    struct cut *cut = context;
    struct space_world *w = cut->w;
    if (extent->is_unwritten)
        return;
    if (extent->file_offset + extent->length > w->block_count * BLOCK_BYTES)
        space_fail(w, "after a power cut, a written extent reaches behind the end of the disk");
    for (uint64_t at = 0; at < extent->length; at += BLOCK_BYTES) {
        uint32_t stamp;
        sim_disk_peek(cut->node.disk, extent->volume_offset + at, &stamp, sizeof(stamp));
        if (stamp > w->stamp)
            space_fail(w, "after a power cut, block %llu has %x",
                       (unsigned long long)((extent->file_offset + at) / BLOCK_BYTES), stamp);
    }
}

static void look_at_disk(void *argument)
{
    struct cut *cut = argument;
    int result = operation_list_extents(cut->node.volume, cut->w->disk.inode, look_at_extent, cut);
    if (result != 0)
        space_fail(cut->w, "after a power cut: %s", error_text(result));
}

void space_cut(struct space_world *w)
{
    char output[SPACE_FAILURE_BYTES - 32];
    struct scheduler *scheduler = scheduler_new();
    struct cut *cut = memory_new(sizeof(*cut));
    struct world world;
    cut->w = w;
    space_trace(w, "a power cut");
    world_init(&world, random_u64(&w->random), scheduler);
    struct sim_disk *lun = sim_disk_clone(w->lun, &world, &w->random);
    CHECK(ring2_mount(&cut->node, 1, &world, lun, w->trace != NULL) == 0);
    ring2_run(&world, look_at_disk, cut);
    CHECK(ring2_unmount(&cut->node, 1) == 0);
    if (cut->node.log.error_count > 0)
        space_fail(w, "after a power cut: %s", cut->node.log.first_error);
    if (ring2_fsck_run(&world, lun, output, sizeof(output)) != 0)
        space_fail(w, "fsck after a power cut: %s", output);
    sim_disk_free(lun);
    world_deinit(&world);
    scheduler_free(scheduler);
    free(cut);
    w->tally.cuts++;
}
