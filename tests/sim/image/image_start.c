// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "tests/lib/image_states.h"
#include "tests/sim/image/image_life.h"

enum { LOG_ENTRIES = 6 };

static void draw_request(struct image_history *history)
{
    struct random *random = &history->random;
    struct vhd_create_request *request = &history->request;
    bool is_vhdx = random_one_in(random, 2);
    request->format = is_vhdx ? VHD_FORMAT_VHDX : VHD_FORMAT_VHD;
    request->block_bytes = is_vhdx ? 1 << 20 : 4096u << random_below(random, 5);
    uint64_t blocks = is_vhdx ? 3 : 8 + random_below(random, 24);
    request->size_bytes = blocks * request->block_bytes - 4096 * random_below(random, 2);
    request->sector_bytes = is_vhdx && random_one_in(random, 3) ? 4096 : 512;
    request->kind = VHD_DYNAMIC;
}

static struct vhd_image *make(struct image_history *history, struct cut_disk *disk)
{
    TEXT(why, 256);
    struct vhd_file *file = cut_file_open(disk, "new", true);
    int result = vhd_create(file, &history->request, &why);
    vhd_file_close(file);
    if (result < 0)
        image_fail(history, why.bytes, result);
    return result < 0 ? NULL : image_open(history, disk, true);
}

static void fill(struct image_history *history)
{
    for (unsigned i = 0; i < 6 && !history->result->is_failed; i++)
        image_change(history, false);
    image_flush(history);
}

// The image is the parent at first; then a child takes its place.
static void make_child(struct image_history *history)
{
    history->image = make(history, &history->parent);
    if (history->image == NULL)
        return;
    fill(history);
    vhd_image_close(history->image);
    struct vhd_image *parent = image_open(history, &history->parent, false);
    history->request.kind = VHD_DIFFERENCING;
    history->request.link = (struct vhd_link){parent, "parent", NULL};
    history->image = make(history, &history->disk);
    history->request.link.parent = NULL;
    vhd_image_close(parent);
}

static void mix_blocks(struct image_history *history)
{
    const struct vhd_map *map = vhd_image_map(history->image);
    uint8_t *lost = memory_new(history->request.block_bytes / 512);
    struct vhd_image *parent = vhd_image_parent(history->image);
    uint64_t block_bytes = history->request.block_bytes;
    for (uint64_t i = vhd_map_next(map, 0); i < map->block_count; i = vhd_map_next(map, i + 1)) {
        uint64_t begin = i * block_bytes, length = history->request.size_bytes - begin;
        if (!random_one_in(&history->random, 2) || vhd_map_state(map, i) != VHD_BLOCK_WHOLE)
            continue;
        image_make_mixed(history->image, i, &history->random, lost);
        if (length > block_bytes)
            length = block_bytes;
        CHECK(vhd_image_read(parent, begin, history->buffer, length) == 0);
        image_model_adopt(&history->model, begin / 512, length / 512, lost, history->buffer);
        history->result->mixed_blocks++;
    }
    free(lost);
    image_reopen(history);
}

static void leave_log(struct image_history *history)
{
    vhd_image_close(history->image);
    struct vhd_file *file = cut_file_open(&history->disk, "image", true);
    image_make_log(file, LOG_ENTRIES, &history->random);
    vhd_file_close(file);
    history->is_watched = true; // cuts in the replay, too
    history->image = image_open(history, &history->disk, true);
    history->result->replays++;
}

void image_start(struct image_history *history, bool has_parent)
{
    draw_request(history);
    history->disk.can_share = history->parent.can_share = random_one_in(&history->random, 3);
    uint64_t sectors = history->request.size_bytes / 512;
    image_model_init(&history->model, sectors, sectors * 3 / 2);
    history->buffer = memory_new(history->model.sector_count_max * 512);
    if (has_parent)
        make_child(history);
    else
        history->image = make(history, &history->disk);
    if (history->image == NULL)
        return;
    fill(history);
    if (has_parent)
        mix_blocks(history);
    if (history->request.format == VHD_FORMAT_VHDX && random_one_in(&history->random, 2))
        leave_log(history);
    history->is_watched = true;
}
