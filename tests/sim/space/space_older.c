// SPDX-License-Identifier: Apache-2.0
// A node of a release before 0.4.0, which does nothing but beat in the last slot (rule 88).
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "fs/admin/volume_features.h"
#include "fs/cluster/fencing/heartbeat_block.h"
#include "fs/volume/superblock.h"
#include "tests/sim/space/space_world.h"

enum { RACE_NS = 1200000 }; // about as long as setting the feature takes

static bool has_feature(const struct space_world *w)
{
    struct superblock_disk disk;
    sim_disk_peek(w->lun, (uint64_t)FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES, &disk, sizeof(disk));
    return (le64_get(disk.feature_incompat) & FEATURE_INCOMPAT_BORROWING) != 0;
}

// The volume is then as an old release has left it.
static void remove_feature(struct volume *volume)
{
    struct format_superblock_finding found;
    CHECK(superblock_find_all(volume, &found) == 0);
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++) {
        struct geometry geometry = found.places[i].geometry;
        geometry.feature_incompat &= ~(uint64_t)FEATURE_INCOMPAT_BORROWING;
        if (superblock_is_ours(volume, &found.places[i]))
            CHECK(superblock_write(volume, &found.places[i], &geometry) == 0);
    }
}

static void beat(struct space_world *w, bool is_there)
{
    const struct geometry *g = &w->nodes[0].volume->geometry;
    const struct heartbeat_content content = {.state =
                                                  is_there ? HEARTBEAT_RUNNING : HEARTBEAT_FREE,
                                              .version = 1,
                                              .is_of_old_release = true,
                                              .node_name = "old"};
    uint8_t *block = block_buffer_new(BLOCK_BYTES);
    heartbeat_encode(block, g, g->slot_count - 1, &content);
    sim_disk_poke(w->lun, geometry_heartbeat_block(g, g->slot_count - 1) * BLOCK_BYTES, block,
                  BLOCK_BYTES);
    free(block);
    w->has_old_node = is_there;
}

static void mount_old_node(void *argument)
{
    struct space_world *w = argument;
    environment_sleep(w->nodes[0].volume->environment, 1 + space_draw(w, RACE_NS));
    if (!has_feature(w))
        beat(w, true);
}

static void expect_answer(struct space_world *w, int result)
{
    unsigned logged = 0;
    for (unsigned i = 0; i < w->node_count; i++) {
        logged += w->nodes[i].log.error_count;
        w->nodes[i].log.error_count = 0;
    }
    if (result != (w->has_old_node ? -ERROR_OLD_RELEASE : 0) || logged != w->has_old_node)
        space_fail(w, "a mount got %d and logged %u errors %s an old node", result, logged,
                   w->has_old_node ? "beside" : "without");
    w->tally.old_node_refusals += result != 0;
}

void space_race_with_old_node(struct space_world *w)
{
    struct volume *volume = space_any_volume(w);
    remove_feature(volume);
    coroutine_start(w->world.scheduler, "old node", mount_old_node, w);
    int result = volume_exclude_old_releases(volume);
    environment_sleep(volume->environment, 2 * (uint64_t)RACE_NS);
    expect_answer(w, result);
    // The feature may be set by now, although the old node has mounted.
    expect_answer(w, volume_exclude_old_releases(space_any_volume(w)));
    beat(w, false);
    expect_answer(w, volume_exclude_old_releases(space_any_volume(w)));
    if (!has_feature(w))
        space_fail(w, "a mount has left the volume open to old releases");
}
