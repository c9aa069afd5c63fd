// SPDX-License-Identifier: Apache-2.0
// A node of an older release, which does nothing but beat in the last slot (rules 88 and 95).
#include <errno.h>
#include <stdlib.h>

#include "fs/admin/volume_features.h"
#include "fs/cluster/fencing/heartbeat_block.h"
#include "tests/sim/space/space_world.h"

enum { RACE_NS = 800000 }; // about as long as setting a feature takes

bool space_has_feature(const struct space_world *w, uint64_t features)
{
    struct superblock_disk disk;
    sim_disk_peek(w->lun, (uint64_t)FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES, &disk, sizeof(disk));
    return (le64_get(disk.feature_incompat) & features) != 0;
}

static void beat(struct space_world *w, bool is_there)
{
    const struct geometry *g = &w->nodes[0].volume->geometry;
    const struct heartbeat_content content = {.state =
                                                  is_there ? HEARTBEAT_RUNNING : HEARTBEAT_FREE,
                                              .version = 1,
                                              .lacks_borrowing = true,
                                              .lacks_shared_maps = true,
                                              .node_name = "old"};
    uint8_t *block = block_buffer_new(BLOCK_BYTES);
    heartbeat_encode(block, g, g->slot_count - 1, &content);
    sim_disk_poke(w->lun, geometry_heartbeat_block(g, g->slot_count - 1) * BLOCK_BYTES, block,
                  BLOCK_BYTES);
    free(block);
    w->has_old_node = is_there;
}

void space_set_old_node(struct space_world *w, bool is_there)
{
    if (w->has_old_node &&
        space_has_feature(w, FEATURE_INCOMPAT_BORROWING | FEATURE_INCOMPAT_SHARED_MAPS))
        space_fail(w, "the volume got a feature that one of its nodes lacks");
    beat(w, is_there);
}

static void mount_old_node(void *argument)
{
    struct space_world *w = argument;
    environment_sleep(w->nodes[0].volume->environment, 1 + space_draw(w, RACE_NS));
    if (!space_has_feature(w, FEATURE_INCOMPAT_SHARED_MAPS))
        beat(w, true);
}

static void expect_answer(struct space_world *w, int result)
{
    if (result != (w->has_old_node ? -EBUSY : 0))
        space_fail(w, "the question for shared maps got %d %s an older node", result,
                   w->has_old_node ? "beside" : "without");
}

void space_race_with_old_node(struct space_world *w)
{
    coroutine_start(w->world.scheduler, "old node", mount_old_node, w);
    int result = volume_enable_shared_maps(space_any_volume(w));
    environment_sleep(w->nodes[0].volume->environment, 2 * (uint64_t)RACE_NS);
    expect_answer(w, result);
    // The feature may be set by now, although the old node has mounted.
    expect_answer(w, volume_allow_shared_maps(space_any_volume(w)));
    beat(w, false);
    expect_answer(w, volume_allow_shared_maps(space_any_volume(w)));
}
