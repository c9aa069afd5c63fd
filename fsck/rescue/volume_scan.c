// SPDX-License-Identifier: Apache-2.0
#include "fsck/rescue/volume_scan.h"

#include <string.h>

#include "base/cleanup.h"
#include "fs/check/check.h"
#include "fs/format/format_change.h"
#include "fs/format/spread_copies.h"
#include "fs/probe/lun_find.h"
#include "journal/header.h"

enum {
    MIB_BLOCKS = 256,
    CANCEL_STEPS = 64, // asking costs a system call
};

static bool read_blocks(struct block_device *device, uint64_t block, uint64_t count, void *bytes)
{
    uint64_t end = device->size_bytes / BLOCK_BYTES;
    return block < end && count <= end - block &&
           block_device_read(device, NULL, block * BLOCK_BYTES, bytes, count * BLOCK_BYTES) == 0;
}

bool volume_scan_has_block(struct check *check, const struct block_expectation *expected,
                           void *bytes)
{
    return read_blocks(check->device, expected->address, 1, bytes) &&
           format_block_verify(bytes, expected) == 0;
}

// --- superblocks -----------------------------------------------------------------------------

static void keep_newest(struct found_volume *volume, const struct superblock_disk *disk)
{
    struct geometry geometry;
    uint64_t version = format_block_version(disk);
    int result = format_superblock_decode(disk, UINT64_MAX, &geometry);
    if (volume->has_superblock && version <= volume->superblock_version)
        return;
    volume->has_superblock = true;
    volume->geometry = geometry;
    volume->superblock_error = result;
    volume->superblock_version = version;
    volume->superblock_block = le64_get(disk->header.address);
}

static void take_superblock(struct found_volumes *found, const void *bytes, uint64_t block)
{
    const struct superblock_disk *disk = bytes;
    if (!spread_copy_is_valid(bytes, block) && format_superblock_verify(disk, block) != 0)
        return;
    struct found_volume *volume = found_volumes_note(found, disk->header.format_id, block);
    if (volume != NULL)
        keep_newest(volume, disk);
}

static void look_for_superblock(struct check *check, struct found_volumes *found, uint64_t block)
{
    CLEANUP_FREE void *bytes = block_buffer_new(BLOCK_BYTES);
    if (read_blocks(check->device, block, 1, bytes))
        take_superblock(found, bytes, block);
}

// Those beyond the scanned range, and the last one of a volume that is smaller than its LUN.
static void look_for_other_copies(struct check *check, struct found_volumes *found,
                                  const struct found_volume *volume)
{
    const struct geometry *g = &volume->geometry;
    uint64_t end = check->device->size_bytes / BLOCK_BYTES;
    for (uint32_t ag = 0; ag < UINT32_MAX && volume->superblock_error == 0;
         ag = spread_copy_next_group(ag)) {
        if (spread_copy_block(g, ag) >= end)
            break;
        look_for_superblock(check, found, spread_copy_block(g, ag));
    }
    if (volume->has_superblock)
        look_for_superblock(check, found, g->block_count - 1);
}

// --- further LUNs ----------------------------------------------------------------------------

struct tail_search {
    struct lun_search search; // first
    struct found_volume *volume;
};

// Its address counts over the whole volume, so the LUN's label has to vouch for it.
static void take_tail(struct found_volume *volume, struct block_device *device, uint64_t block)
{
    CLEANUP_FREE struct superblock_disk *disk = block_buffer_new(BLOCK_BYTES);
    if (read_blocks(device, block, 1, disk) &&
        format_superblock_verify(disk, le64_get(disk->header.address)) == 0 &&
        memcmp(disk->header.format_id, volume->geometry.format_id, 16) == 0)
        keep_newest(volume, disk);
}

// The last LUN ends with the volume's last superblock copy. Stripes end at a whole MiB.
static bool look_at_tail(const struct lun_search *search, struct block_device *device)
{
    struct found_volume *volume = ((const struct tail_search *)search)->volume;
    uint64_t end = device->size_bytes / BLOCK_BYTES;
    struct lun_label label;
    if (lun_label_read(device, NULL, &label) != 0 ||
        memcmp(label.format_id, volume->geometry.format_id, 16) != 0)
        return false;
    take_tail(volume, device, end - 1);
    take_tail(volume, device, end / MIB_BLOCKS * MIB_BLOCKS - 1);
    return true;
}

static void look_at_further_luns(struct check *check, struct found_volume *volume)
{
    struct tail_search tails = {.search.is_wanted = look_at_tail, .volume = volume};
    lun_search(&tails.search, check->device->name);
    volume->has_further_luns = tails.search.count > 0;
}

// --- groups ----------------------------------------------------------------------------------

// The size of a group that is not the last one gives the size of all; 0 if it cannot be such a one.
static uint32_t shift_of(const struct ag_header_disk *header)
{
    for (uint32_t shift = FORMAT_AG_BLOCK_SHIFT_MIN; shift <= FORMAT_AG_BLOCK_SHIFT_MAX; shift++) {
        if (le64_get(header->block_count) == (uint64_t)1 << shift)
            return shift;
    }
    return 0;
}

static void take_group_header(struct found_volumes *found, const void *bytes, uint64_t block)
{
    const struct ag_header_disk *header = bytes;
    uint64_t ag = le64_get(header->header.owner);
    uint32_t shift = shift_of(header);
    const struct block_expectation expected = {header->header.format_id, block, ag,
                                               BLOCK_TYPE_AG_HEADER};
    if (shift == 0 || ag > block >> shift || format_block_verify(bytes, &expected) != 0)
        return;
    uint64_t base = block - (ag << shift);
    if (base < FORMAT_SUPERBLOCK_COPY_BLOCK + 1 + FORMAT_JOURNAL_BLOCKS_MIN)
        return;
    struct found_volume *volume = found_volumes_note(found, header->header.format_id, block);
    if (volume == NULL)
        return;
    volume->has_first_group = volume->has_first_group || ag == 0;
    if (volume->has_superblock || volume->geometry.ag_block_shift != 0)
        return;
    volume->geometry.ag_base_block = base;
    volume->geometry.ag_block_shift = shift;
}

// mkfs.lunfs gives the root directory the time of the volume's creation.
static void look_at_root(struct check *check, struct found_volume *volume)
{
    CLEANUP_FREE struct inode_disk *inode = block_buffer_new(BLOCK_BYTES);
    struct geometry *g = &volume->geometry;
    g->root_inode = g->ag_base_block + 1 + AG_RESERVE_MAX;
    const struct block_expectation expected = {g->format_id, g->root_inode, g->root_inode,
                                               BLOCK_TYPE_INODE};
    if (!volume_scan_has_block(check, &expected, inode))
        return;
    g->created_ns =
        le64_get(inode->created.seconds) * 1000000000 + le32_get(inode->created.nanoseconds);
}

// --- journals --------------------------------------------------------------------------------

static bool has_journal_header(struct check *check, const struct geometry *g, uint32_t slot)
{
    CLEANUP_FREE struct journal_header_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct journal_header header;
    for (uint32_t copy = 0; copy < JOURNAL_HEADER_COPIES; copy++) {
        const struct block_expectation expected = {
            g->format_id, geometry_journal_block(g, slot) + copy, slot, BLOCK_TYPE_JOURNAL_HEADER};
        if (volume_scan_has_block(check, &expected, disk) &&
            journal_header_decode(disk, g->journal_block_count, &header))
            return true;
    }
    return false;
}

// The journals end in the last MiB before the groups, which leaves a few sizes for each number of
// slots. Tries them on the journal that is `back` places before the last one.
static bool try_slot_count(struct check *check, struct geometry *g, uint32_t count, uint32_t back)
{
    struct geometry tried = *g;
    if (!geometry_fit_slots(&tried, count))
        return false;
    while (tried.journal_block_count >= FORMAT_JOURNAL_BLOCKS_MIN &&
           geometry_journals_end(&tried) + MIB_BLOCKS > tried.ag_base_block) {
        if (has_journal_header(check, &tried, count - 1 - back)) {
            *g = tried;
            return true;
        }
        tried.journal_block_count--;
    }
    return false;
}

// The last journal first: it is the farthest from the start of the LUN.
static void find_slots(struct check *check, struct geometry *g)
{
    for (uint32_t back = 0; back < FORMAT_SLOT_COUNT_MAX && check_cancelled(check) == 0; back++) {
        for (uint32_t count = back + 1; count <= FORMAT_SLOT_COUNT_MAX; count++) {
            if (try_slot_count(check, g, count, back))
                return;
        }
    }
}

static void note_first_journal(struct check *check, struct found_volumes *found,
                               const struct geometry *g)
{
    for (uint32_t slot = 0; slot < geometry_table_slot_count(g); slot++) {
        if (has_journal_header(check, g, slot)) {
            found_volumes_note(found, g->format_id, geometry_journal_block(g, slot));
            return;
        }
    }
}

// --- the scan --------------------------------------------------------------------------------

static int scan_groups(struct check *check, uint64_t end, struct found_volumes *found)
{
    CLEANUP_FREE uint8_t *bytes = block_buffer_new((size_t)2 * BLOCK_BYTES);
    progress_begin(&check->progress, "searching for the volume", "blocks");
    for (uint64_t block = MIB_BLOCKS; block < end; block += MIB_BLOCKS) {
        if (block / MIB_BLOCKS % CANCEL_STEPS == 0 && check_cancelled(check) != 0)
            return check_cancelled(check);
        progress_update(&check->progress, environment_boot_ns(check->environment), block, end);
        if (!read_blocks(check->device, block, 2, bytes))
            continue;
        take_group_header(found, bytes, block);
        take_superblock(found, bytes + BLOCK_BYTES, block + 1);
    }
    return 0;
}

static void look_closer(struct check *check, struct found_volumes *found,
                        struct found_volume *volume)
{
    look_for_other_copies(check, found, volume);
    look_at_further_luns(check, volume);
    if (!volume->has_superblock) {
        look_at_root(check, volume);
        find_slots(check, &volume->geometry);
    }
    if (volume->superblock_error == 0)
        note_first_journal(check, found, &volume->geometry);
}

int volume_scan(struct check *check, uint64_t block_count, struct found_volumes *found)
{
    uint64_t end = check->device->size_bytes / BLOCK_BYTES;
    memset(found, 0, sizeof(*found));
    look_for_superblock(check, found, FORMAT_SUPERBLOCK_BLOCK);
    look_for_superblock(check, found, FORMAT_SUPERBLOCK_COPY_BLOCK);
    int result = scan_groups(check, block_count < end ? block_count : end, found);
    look_for_superblock(check, found, end - 1);
    for (size_t i = 0; i < found->count && result == 0; i++)
        look_closer(check, found, &found->volumes[i]);
    progress_clear(&check->progress);
    return result != 0 ? result : check_cancelled(check);
}
