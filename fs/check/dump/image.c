// SPDX-License-Identifier: Apache-2.0
#include "fs/check/dump/image.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/check.h"
#include "base/runtime/environment_tool.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/check/dump/image_content.h"
#include "fs/check/flipped_bit.h"
#include "fs/check/passes/passes.h"
#include "fs/check/seen_blocks.h"
#include "fs/format/format_change.h"
#include "fs/format/spread_copies.h"
#include "journal/header.h"

struct image {
    const struct image_request *request;
    struct image_report *report;
    struct check *check;
    struct image_keys keys;
    struct image_owner nobody; // of blocks outside of groups
    uint8_t *buffer;           // one block
};

// --- one block -----------------------------------------------------------------------------------

// As the disk has it, or as replay would leave it.
static int read_block(const struct image *image, uint64_t block, bool is_replayed)
{
    return is_replayed ? block_reader_read(image->check->reader, block, image->buffer)
                       : block_device_read(image->request->device, NULL, block * BLOCK_BYTES,
                                           image->buffer, BLOCK_BYTES);
}

static void strip_and_seal(const struct image_owner *owner, uint8_t *block)
{
    image_block_strip(owner, block);
    format_block_seal(block, format_block_version(block));
}

// What was wrong may have gone. Two wrong bits are never taken for one.
static void keep_broken(uint8_t *block)
{
    struct block_header_disk *header = (struct block_header_disk *)block;
    uint8_t copy[BLOCK_BYTES] __attribute__((aligned(8)));
    memcpy(copy, block, sizeof(copy));
    if (!format_block_is_whole(copy) && !flipped_bit_put_back(copy))
        return;
    format_block_seal(block, format_block_version(block));
    header->checksum = le32_make(le32_get(header->checksum) ^ 3);
}

// One wrong bit is put back, and is wrong in the image again.
static void strip(const struct image_owner *owner, uint8_t *block)
{
    uint8_t found[BLOCK_BYTES];
    if (format_block_is_whole(block)) {
        strip_and_seal(owner, block);
        return;
    }
    memcpy(found, block, sizeof(found));
    if (!flipped_bit_put_back(block)) {
        image_block_strip_broken(owner, block);
        keep_broken(block);
        return;
    }
    for (size_t i = 0; i < sizeof(found); i++)
        found[i] ^= block[i];
    strip_and_seal(owner, block);
    for (size_t i = 0; i < sizeof(found); i++)
        block[i] ^= found[i];
}

// The image has all LUNs in one file: nobody is to look for the others, and find the real ones.
static void join_luns(uint8_t *block, uint64_t address)
{
    struct superblock_disk *disk = (struct superblock_disk *)block;
    uint64_t version = format_block_version(block);
    struct geometry geometry;
    le64_t owner = disk->header.owner;
    if ((format_superblock_verify(disk, address) != 0 && !spread_copy_is_valid(disk, address)) ||
        format_superblock_decode(disk, UINT64_MAX, &geometry) != 0 ||
        geometry.further_lun_count == 0)
        return;
    memset(geometry.further_luns, 0, sizeof(geometry.further_luns));
    geometry.further_lun_count = 0;
    geometry.stripe_lun_count = geometry.stripe_row_count = 0;
    geometry.lun_epoch = 0;
    geometry.feature_incompat &= ~(uint64_t)FEATURE_INCOMPAT_STRIPES;
    geometry_forget_lun(&geometry);
    format_superblock_encode(disk, &geometry, address);
    disk->header.owner = owner;
    format_block_seal(disk, version);
}

static int save_block(struct image *image, const struct image_owner *owner, uint64_t block,
                      bool is_replayed)
{
    if (read_block(image, block, is_replayed) < 0) {
        image->report->skipped_count++;
        return 0;
    }
    join_luns(image->buffer, block);
    strip(owner, image->buffer);
    image->report->saved_count++;
    return block_device_pwrite(image->request->out, image->buffer, BLOCK_BYTES,
                               block * BLOCK_BYTES);
}

// --- outside of groups ---------------------------------------------------------------------------

static int save_range(struct image *image, uint64_t block, uint64_t count)
{
    int result = 0;
    for (uint64_t i = 0; i < count && result == 0; i++)
        result = save_block(image, &image->nobody, block + i, image->request->is_scrambled);
    return result;
}

// Of the records nothing may be changed, or their chain breaks.
static int save_records(struct image *image, uint64_t block, uint64_t count)
{
    int result = 0;
    for (uint64_t i = 0; i < count && result == 0; i++) {
        if (read_block(image, block + i, false) == 0)
            result = block_device_pwrite(image->request->out, image->buffer, BLOCK_BYTES,
                                         (block + i) * BLOCK_BYTES);
        else
            image->report->skipped_count++;
    }
    return result;
}

// A clean journal is its header; one that a node left behind is needed whole.
static int save_journal(struct image *image, uint32_t slot)
{
    const struct geometry *g = &image->check->geometry;
    uint64_t first = geometry_journal_block(g, slot);
    bool is_clean = true;
    for (uint64_t i = 0; i < JOURNAL_HEADER_COPIES; i++) {
        struct journal_header header;
        if (read_block(image, first + i, false) < 0)
            continue;
        bool is_header = journal_header_decode((const struct journal_header_disk *)image->buffer,
                                               g->journal_block_count, &header);
        is_clean = is_clean && is_header && header.state == JOURNAL_STATE_CLEAN;
    }
    int result = save_range(image, first, JOURNAL_HEADER_COPIES);
    if (result == 0 && !is_clean && !image->request->is_scrambled)
        result = save_records(image, first + JOURNAL_HEADER_COPIES,
                              g->journal_block_count - JOURNAL_HEADER_COPIES);
    return result;
}

static int save_areas(struct image *image)
{
    const struct geometry *g = &image->check->geometry;
    uint64_t blocks[FORMAT_SUPERBLOCK_COUNT];
    int result = 0;
    geometry_superblock_blocks(g, blocks);
    for (unsigned i = 0; i < FORMAT_SUPERBLOCK_COUNT && result == 0; i++)
        result = save_block(image, &image->nobody, blocks[i], false);
    if (result == 0)
        result = save_range(image, FORMAT_CLAIM_BLOCK, 1);
    if (result == 0)
        result = save_range(image, FORMAT_AG_MAP_BLOCK, g->ag_map_block_count);
    for (uint32_t slot = 0; slot < g->slot_count && result == 0; slot++) {
        // Not the last block: its events have the names of files and users.
        result = save_range(image, geometry_heartbeat_block(g, slot), FORMAT_SLOT_BLOCKS - 1);
        if (result == 0)
            result = save_journal(image, slot);
    }
    return result;
}

// --- in groups -----------------------------------------------------------------------------------

static int save_owner(struct image *image, const struct seen_block *blocks, size_t count)
{
    struct image_owner owner;
    bool is_scrambled = image->request->is_scrambled;
    int result = 0;
    image_owner_init(&owner, is_scrambled ? &image->keys : NULL,
                     blocks[0].owner >= geometry_ag_first_block(&image->check->geometry, 0));
    for (size_t i = 0; i < count; i++) {
        if (read_block(image, blocks[i].block, is_scrambled) == 0 &&
            (format_block_is_whole(image->buffer) || flipped_bit_put_back(image->buffer)))
            image_owner_gather(&owner, image->buffer);
    }
    image_owner_choose(&owner);
    for (size_t i = 0; i < count && result == 0; i++)
        result = save_block(image, &owner, blocks[i].block, is_scrambled);
    image->report->misplaced_count +=
        owner.entries.misplaced_count + owner.attributes.misplaced_count;
    image_owner_deinit(&owner);
    return result;
}

static int save_seen(struct image *image, const struct seen_blocks *seen)
{
    int result = 0;
    for (size_t i = 0, end = 0; i < seen->count && result == 0; i = end) {
        while (end < seen->count && seen->blocks[end].owner == seen->blocks[i].owner)
            end++;
        result = save_owner(image, &seen->blocks[i], end - i);
    }
    return result;
}

// --- all of it -----------------------------------------------------------------------------------

static int choose_keys(struct image *image)
{
    struct image_keys *keys = &image->keys;
    memcpy(keys->old, image->check->geometry.hash_key, sizeof(keys->old));
    if (getrandom(keys->secret, sizeof(keys->secret), 0) != sizeof(keys->secret))
        return -errno;
    do {
        if (getrandom(keys->new, sizeof(keys->new), 0) != sizeof(keys->new))
            return -errno;
    } while (!image_keys_fit(keys));
    return 0;
}

static int save(struct image *image, const struct seen_blocks *seen)
{
    const struct geometry *g = &image->check->geometry;
    if (ftruncate(image->request->out, (off_t)(g->block_count * BLOCK_BYTES)) != 0)
        return -errno;
    int result = image->request->is_scrambled ? choose_keys(image) : 0;
    image_owner_init(&image->nobody, image->request->is_scrambled ? &image->keys : NULL, false);
    if (result == 0)
        result = save_areas(image);
    if (result == 0)
        result = save_seen(image, seen);
    return result == 0 && fsync(image->request->out) != 0 ? -errno : result;
}

int image_save(const struct image_request *request, struct image_report *report)
{
    const struct fsck_options options = {.path = request->path, .no_changes = true};
    struct log log;
    struct seen_blocks seen = {.count = 0};
    struct check *check = calloc(1, sizeof(*check));
    CHECK(check != NULL);
    struct image image = {.request = request, .report = report, .check = check};
    *report = (struct image_report){.saved_count = 0};
    log_init_null(&log);
    check->options = &options;
    check->device = request->device;
    check->environment = environment_tool_new();
    check->log = &log;
    check->out = stdout;
    check->reads_ahead = true;
    check->seen = &seen;
    int result = check_survey(check);
    check->seen = NULL;
    if (check->geometry.block_count > 0) { // what was seen until it ended counts
        image.buffer = block_buffer_new(BLOCK_BYTES);
        seen_blocks_sort(&seen);
        result = save(&image, &seen);
        free(image.buffer);
    }
    check_survey_end(check);
    environment_tool_free(check->environment);
    seen_blocks_deinit(&seen);
    free(check);
    return result;
}
