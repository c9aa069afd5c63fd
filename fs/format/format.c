// SPDX-License-Identifier: Apache-2.0
// Headers of blocks, the superblock, the arithmetic of groups, and the blocks that both mkfs and
// the allocator make. Pure. What other structures mean is decoded in format_decode.c.
#include "fs/format/format.h"

#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "base/memory.h"

// --- the header of a block -------------------------------------------------------------------

static uint32_t block_checksum(const void *block)
{
    static const uint8_t zeros[sizeof(le32_t)];
    const uint8_t *bytes = block;
    size_t after = offsetof(struct block_header_disk, type);
    uint32_t sum = crc32c(0, bytes, offsetof(struct block_header_disk, checksum));
    sum = crc32c(sum, zeros, sizeof(zeros));
    return crc32c(sum, bytes + after, BLOCK_BYTES - after);
}

void format_block_init(void *block, const struct block_expectation *is)
{
    struct block_header_disk *header = block;
    memset(header, 0, sizeof(*header));
    header->magic = le32_make(BLOCK_MAGIC);
    header->type = le16_make((uint16_t)is->type);
    header->format_version = le16_make(FORMAT_VERSION);
    memcpy(header->format_id, is->format_id, sizeof(header->format_id));
    header->address = le64_make(is->address);
    header->owner = le64_make(is->owner);
}

void format_block_seal(void *block, uint64_t version)
{
    struct block_header_disk *header = block;
    CHECK(le32_get(header->magic) == BLOCK_MAGIC);
    header->version = le64_make(version);
    header->checksum = le32_make(block_checksum(block));
}

uint64_t format_block_stamp(const void *block)
{
    const struct block_header_disk *header = block;
    return le64_get(header->version) << 32 | le32_get(header->checksum);
}

bool format_block_is_whole(const void *block)
{
    const struct block_header_disk *header = block;
    return le32_get(header->checksum) == block_checksum(block);
}

int format_block_verify(const void *block, const struct block_expectation *expected)
{
    const struct block_header_disk *header = block;
    if (le32_get(header->magic) != BLOCK_MAGIC)
        return -ERROR_BLOCK_MAGIC;
    if (!format_block_is_whole(block))
        return -ERROR_BLOCK_CHECKSUM;
    if (le16_get(header->format_version) != FORMAT_VERSION)
        return -ERROR_BLOCK_FORMAT_VERSION;
    if (memcmp(header->format_id, expected->format_id, sizeof(header->format_id)) != 0)
        return -ERROR_BLOCK_FORMAT_ID;
    if (le16_get(header->type) != expected->type)
        return -ERROR_BLOCK_TYPE;
    if (le64_get(header->address) != expected->address)
        return -ERROR_BLOCK_ADDRESS;
    if (le64_get(header->owner) != expected->owner)
        return -ERROR_BLOCK_OWNER;
    if (le32_get(header->reserved0) != 0 || le64_get(header->reserved1) != 0)
        return -ERROR_BLOCK_CONTENT;
    return 0;
}

uint64_t format_block_version(const void *block)
{
    return le64_get(((const struct block_header_disk *)block)->version);
}

// --- allocation groups -----------------------------------------------------------------------

uint64_t geometry_ag_block_count(const struct geometry *g, uint32_t ag)
{
    uint64_t whole = (uint64_t)1 << g->ag_block_shift;
    uint64_t rest = g->block_count - 1 - geometry_ag_first_block(g, ag);
    return rest < whole ? rest : whole;
}

bool geometry_ag_of_block(const struct geometry *g, uint64_t block, uint32_t *ag)
{
    if (block < g->ag_base_block || block >= g->block_count - 1)
        return false;
    uint64_t number = (block - g->ag_base_block) >> g->ag_block_shift;
    if (number >= g->ag_count)
        return false;
    *ag = (uint32_t)number;
    return true;
}

bool geometry_is_data_range(const struct geometry *g, uint64_t block, uint64_t count)
{
    uint32_t ag;
    if (count == 0 || !geometry_ag_of_block(g, block, &ag))
        return false;
    uint64_t inside = block - geometry_ag_first_block(g, ag);
    return inside > 0 && count <= geometry_ag_block_count(g, ag) - inside;
}

uint64_t geometry_slot_table_end(const struct geometry *g)
{
    return g->slot_table_block + (uint64_t)geometry_table_slot_count(g) * FORMAT_SLOT_BLOCKS;
}

uint64_t geometry_journals_end(const struct geometry *g)
{
    return g->journal_block + (uint64_t)geometry_table_slot_count(g) * g->journal_block_count;
}

uint64_t geometry_added_slots_run(const struct geometry *g, uint64_t block, uint64_t count,
                                  bool *is_slots)
{
    uint64_t size = geometry_added_slot_blocks(g);
    *is_slots = false;
    for (uint32_t i = 0; i < g->added_slot_count; i++) {
        uint64_t first = g->added_slots[i];
        if (block >= first && block < first + size) {
            *is_slots = true;
            return first + size - block < count ? first + size - block : count;
        }
        if (first > block && first - block < count)
            count = first - block;
    }
    return count;
}

uint32_t geometry_ag_map_block_count(uint32_t ag_count)
{
    return (uint32_t)(((uint64_t)ag_count + AG_MAP_BITS_PER_BLOCK - 1) / AG_MAP_BITS_PER_BLOCK);
}

void geometry_superblock_blocks(const struct geometry *g, uint64_t blocks[FORMAT_SUPERBLOCK_COUNT])
{
    blocks[0] = FORMAT_SUPERBLOCK_BLOCK;
    blocks[1] = FORMAT_SUPERBLOCK_COPY_BLOCK;
    blocks[2] = g->block_count - 1;
}

uint64_t geometry_first_lun_blocks(const struct geometry *g)
{
    return g->further_lun_count > 0 ? g->further_luns[0].start_block : g->block_count;
}

static uint64_t stripe_width_blocks(const struct geometry *g)
{
    return (uint64_t)g->stripe_row_count * (STRIPE_BYTES / BLOCK_BYTES);
}

uint64_t geometry_head_blocks(const struct geometry *g)
{
    return geometry_first_lun_blocks(g) - stripe_width_blocks(g);
}

struct stripes geometry_stripes(const struct geometry *g)
{
    uint64_t start = g->stripe_lun_count > 0 ? geometry_head_blocks(g) * BLOCK_BYTES : 0;
    return (struct stripes){start, g->stripe_row_count, g->stripe_lun_count};
}

uint32_t geometry_used_lun_count(const struct geometry *g)
{
    uint32_t count = g->further_lun_count;
    return count > 0 && g->further_luns[count - 1].start_block >= g->block_count ? count - 1
                                                                                 : count;
}

uint64_t geometry_size_bytes(const struct geometry *g)
{
    uint64_t count = g->block_count, end = g->block_count;
    for (uint32_t i = g->further_lun_count; i-- > 0; end = g->further_luns[i].start_block) {
        if (geometry_lun_is_indirect(g, i))
            count -= end - g->further_luns[i].start_block;
    }
    return count * BLOCK_BYTES;
}

// --- geometry --------------------------------------------------------------------------------

static bool is_padded_text(const char *text, size_t size)
{
    size_t length = strnlen(text, size);
    return length < size && memory_is_zero(text + length, size - length);
}

// Each number within its own limits, so that the sums below cannot overflow.
static const char *limits_broken(const struct geometry *g)
{
    if (g->block_count > FORMAT_BLOCK_COUNT_MAX)
        return "the volume is larger than 1 EiB";
    if (g->block_count <= FORMAT_SUPERBLOCK_COPY_BLOCK + 1)
        return "the volume ends before its backup superblock";
    if (g->slot_count == 0 || g->slot_count > FORMAT_SLOT_COUNT_MAX ||
        g->added_slot_count >= g->slot_count || g->added_slot_count > FORMAT_ADDED_SLOTS_MAX)
        return "the number of node slots is out of range";
    if (g->journal_block_count < FORMAT_JOURNAL_BLOCKS_MIN ||
        g->journal_block_count > FORMAT_JOURNAL_BLOCKS_MAX)
        return "the journal size is out of range";
    if (g->ag_block_shift < FORMAT_AG_BLOCK_SHIFT_MIN ||
        g->ag_block_shift > FORMAT_AG_BLOCK_SHIFT_MAX)
        return "the size of the allocation groups is out of range";
    if (g->slot_table_block >= g->block_count || g->journal_block >= g->block_count ||
        g->ag_base_block >= g->block_count)
        return "a metadata area starts beyond the end of the volume";
    if (g->ag_count == 0 || g->ag_count > (g->block_count >> FORMAT_AG_BLOCK_SHIFT_MIN) + 1)
        return "the number of allocation groups is out of range";
    return NULL;
}

// Areas in order and apart: map, slots, journals, groups, last copy.
static const char *areas_broken(const struct geometry *g)
{
    uint64_t map_end = (uint64_t)FORMAT_AG_MAP_BLOCK + g->ag_map_block_count;
    uint64_t slots_end = geometry_slot_table_end(g);
    uint64_t journals_end = geometry_journals_end(g);
    if (g->ag_map_block_count != geometry_ag_map_block_count(g->ag_count))
        return "the allocation group map has the wrong size";
    if (map_end > FORMAT_SUPERBLOCK_COPY_BLOCK || map_end > g->slot_table_block)
        return "the allocation group map overlaps another area";
    if (g->slot_table_block <= FORMAT_SUPERBLOCK_COPY_BLOCK &&
        slots_end > FORMAT_SUPERBLOCK_COPY_BLOCK)
        return "the slot table overlaps the backup superblock";
    if (slots_end > g->journal_block || g->journal_block <= FORMAT_SUPERBLOCK_COPY_BLOCK)
        return "the journals start inside another area";
    if (journals_end > g->ag_base_block)
        return "the journals overlap the allocation groups";
    uint64_t last_group = geometry_ag_first_block(g, g->ag_count - 1);
    if (last_group + FORMAT_AG_BLOCKS_MIN > g->block_count - 1)
        return "the allocation groups extend beyond the end of the volume";
    return NULL;
}

static const char *added_slots_broken(const struct geometry *g)
{
    uint64_t size = geometry_added_slot_blocks(g);
    for (uint32_t i = 0; i < FORMAT_ADDED_SLOTS_MAX; i++) {
        uint64_t first = g->added_slots[i];
        if (i >= g->added_slot_count && first != 0)
            return "an unused entry for an added slot is not 0";
        if (i < g->added_slot_count && !geometry_is_data_range(g, first, size))
            return "an added slot is outside the allocation groups";
        for (uint32_t j = 0; j < i && i < g->added_slot_count; j++) {
            if (first < g->added_slots[j] + size && g->added_slots[j] < first + size)
                return "two added slots overlap";
        }
    }
    return NULL;
}

static bool stripes_are_sound(const struct geometry *g)
{
    uint64_t width = stripe_width_blocks(g), first = geometry_first_lun_blocks(g);
    uint32_t count = g->stripe_lun_count;
    if ((g->feature_incompat & FEATURE_INCOMPAT_STRIPES) == 0)
        return count == 0 && width == 0;
    if (count < 2 || count > 1 + geometry_used_lun_count(g) || width == 0 ||
        first < g->ag_base_block + width ||
        (geometry_indirect_target(g) != 0 && g->moving_lun < count))
        return false;
    for (uint32_t i = 1; i + 1 < count; i++) {
        if (g->further_luns[i].start_block != first + i * width)
            return false;
    }
    uint64_t end =
        count <= g->further_lun_count ? g->further_luns[count - 1].start_block : g->block_count;
    return first + (count - 1) * width <= end;
}

// Each has taken the place of one that was a device and not striped, or is about to.
static bool indirect_luns_are_sound(const struct geometry *g)
{
    for (uint32_t i = 0; i < g->further_lun_count; i++) {
        bool is_idle = i >= geometry_used_lun_count(g) && g->moving_lun == 0;
        if (geometry_lun_is_indirect(g, i) &&
            (is_idle || i + 1 < g->stripe_lun_count || i + 1 == g->moving_lun))
            return false;
    }
    return (g->indirect_luns != 0) == ((g->feature_incompat & FEATURE_INCOMPAT_INDIRECT) != 0);
}

// One behind the other from the end of the first on, which has all that is no group.
static const char *luns_broken(const struct geometry *g)
{
    uint64_t least = g->ag_base_block + FORMAT_AG_BLOCKS_MIN;
    if (g->further_lun_count > FORMAT_FURTHER_LUNS_MAX ||
        g->added_slot_count + 2 * g->further_lun_count > FORMAT_ADDED_WORDS)
        return "the number of LUNs is out of range";
    for (uint32_t i = 0; i < g->further_lun_count; i++) {
        const struct geometry_lun *lun = &g->further_luns[i];
        bool is_last = i + 1 == g->further_lun_count;
        if (lun->id == 0 || lun->start_block < least ||
            lun->start_block > g->block_count - (is_last ? 0 : 1))
            return "a LUN has an invalid start block";
        least = lun->start_block + 1;
    }
    bool has_target = geometry_used_lun_count(g) < g->further_lun_count;
    if (g->moving_lun > geometry_used_lun_count(g) || (g->moving_lun != 0 && !has_target))
        return "the LUN being removed does not exist or has no destination";
    if ((g->moving_lun != 0 || g->lun_epoch != 0) !=
        ((g->feature_incompat & FEATURE_INCOMPAT_LUN_MOVES) != 0))
        return "LUNs were replaced, but the feature flag is not set";
    if (!indirect_luns_are_sound(g))
        return "a LUN is wrongly marked as remapped";
    if (!stripes_are_sound(g))
        return "the stripe layout does not fit the LUNs";
    for (uint32_t i = 0; i < g->added_slot_count; i++) {
        if (g->added_slots[i] + geometry_added_slot_blocks(g) > geometry_head_blocks(g))
            return "an added slot is beyond the end of the first LUN";
    }
    return NULL;
}

int geometry_check(const struct geometry *g, const char **reason)
{
    const char *broken = limits_broken(g);
    if (broken == NULL)
        broken = areas_broken(g);
    if (broken == NULL)
        broken = added_slots_broken(g);
    if (broken == NULL)
        broken = luns_broken(g);
    if (broken == NULL && !geometry_is_data_range(g, g->root_inode, 1))
        broken = "the root directory is outside the allocation groups";
    if (broken == NULL && !is_padded_text(g->label, sizeof(g->label)))
        broken = "the label is not terminated";
    if (broken == NULL && (g->state & ~(uint32_t)SUPERBLOCK_STATES) != 0)
        broken = "the volume state has unknown bits";
    if (reason != NULL)
        *reason = broken;
    return broken == NULL ? 0 : -ERROR_SUPERBLOCK_GEOMETRY;
}

// --- superblock ------------------------------------------------------------------------------

int format_superblock_verify(const struct superblock_disk *disk, uint64_t address)
{
    struct block_expectation expected = {
        .format_id = disk->header.format_id,
        .address = address,
        .owner = 0,
        .type = BLOCK_TYPE_SUPERBLOCK,
    };
    return format_block_verify(disk, &expected);
}

// A number of LUNs that cannot be is left for geometry_check to find.
static void added_from_disk(const struct superblock_disk *disk, struct geometry *g)
{
    uint32_t luns = le32_get(disk->device_count) - 1;
    uint32_t readable = luns <= FORMAT_FURTHER_LUNS_MAX ? luns : 0;
    g->added_slot_count = le32_get(disk->added_slot_count);
    g->further_lun_count = luns;
    g->stripe_lun_count = le32_get(disk->devices[0].stripe_lun_count);
    g->stripe_row_count = le32_get(disk->devices[0].stripe_row_count);
    g->moving_lun = (uint16_t)le32_get(disk->lun_moves);
    g->lun_epoch = (uint16_t)(le32_get(disk->lun_moves) >> 16);
    for (uint32_t i = 0; i < FORMAT_ADDED_WORDS - 2 * readable; i++)
        g->added_slots[i] = le64_get(disk->added[i]);
    for (uint32_t i = 0; i < readable; i++) {
        const le64_t *words = &disk->added[FORMAT_ADDED_WORDS - 2 * (i + 1)];
        uint64_t start = le64_get(words[1]);
        g->further_luns[i] =
            (struct geometry_lun){le64_get(words[0]), start & ~FORMAT_LUN_INDIRECT};
        g->indirect_luns |= (uint64_t)((start & FORMAT_LUN_INDIRECT) != 0) << i;
    }
}

static void added_to_disk(struct superblock_disk *disk, const struct geometry *g)
{
    disk->device_count = le32_make(1 + g->further_lun_count);
    disk->devices[0].stripe_lun_count = le32_make(g->stripe_lun_count);
    disk->devices[0].stripe_row_count = le32_make(g->stripe_row_count);
    disk->lun_moves = le32_make((uint32_t)g->lun_epoch << 16 | g->moving_lun);
    disk->added_slot_count = le32_make(g->added_slot_count);
    for (uint32_t i = 0; i < g->added_slot_count; i++)
        disk->added[i] = le64_make(g->added_slots[i]);
    for (uint32_t i = 0; i < g->further_lun_count; i++) {
        le64_t *words = &disk->added[FORMAT_ADDED_WORDS - 2 * (i + 1)];
        words[0] = le64_make(g->further_luns[i].id);
        words[1] = le64_make(g->further_luns[i].start_block |
                             (geometry_lun_is_indirect(g, i) ? FORMAT_LUN_INDIRECT : 0));
    }
}

static void geometry_from_disk(const struct superblock_disk *disk, struct geometry *g)
{
    memset(g, 0, sizeof(*g));
    memcpy(g->format_id, disk->header.format_id, sizeof(g->format_id));
    memcpy(g->uuid, disk->uuid, sizeof(g->uuid));
    memcpy(g->hash_key, disk->hash_key, sizeof(g->hash_key));
    memcpy(g->device_id, disk->devices[0].device_id, sizeof(g->device_id));
    memcpy(g->label, disk->label, sizeof(g->label));
    g->block_count = le64_get(disk->block_count);
    g->slot_table_block = le64_get(disk->slot_table_block);
    g->journal_block = le64_get(disk->journal_block);
    g->ag_base_block = le64_get(disk->ag_base_block);
    g->root_inode = le64_get(disk->root_inode);
    g->created_ns = le64_get(disk->created_ns);
    g->feature_compat = le64_get(disk->feature_compat);
    g->feature_ro_compat = le64_get(disk->feature_ro_compat);
    g->feature_incompat = le64_get(disk->feature_incompat);
    g->slot_count = le32_get(disk->slot_count);
    g->journal_block_count = le32_get(disk->journal_block_count);
    g->ag_block_shift = le32_get(disk->ag_block_shift);
    g->ag_count = le32_get(disk->ag_count);
    g->ag_map_block_count = le32_get(disk->ag_map_block_count);
    g->protocol_version = le32_get(disk->protocol_version);
    g->state = le32_get(disk->state);
    added_from_disk(disk, g);
}

// Without the feature there is one LUN, and it holds all of the volume.
static bool device_table_is_sound(const struct superblock_disk *disk, const struct geometry *g)
{
    const struct device_entry_disk *first = &disk->devices[0];
    bool has_luns = (g->feature_incompat & FEATURE_INCOMPAT_LUNS) != 0;
    return has_luns == (g->further_lun_count != 0) && le64_get(first->start_block) == 0 &&
           le64_get(first->block_count) == geometry_first_lun_blocks(g);
}

int format_superblock_decode(const struct superblock_disk *disk, uint64_t device_block_count,
                             struct geometry *geometry)
{
    geometry_from_disk(disk, geometry);
    uint64_t unknown = geometry->feature_incompat & ~FEATURE_INCOMPAT_KNOWN;
    if (unknown == FEATURE_INCOMPAT_IN_PROGRESS)
        return -ERROR_SUPERBLOCK_IN_PROGRESS;
    if (unknown != 0)
        return -ERROR_SUPERBLOCK_FEATURE;
    if (!device_table_is_sound(disk, geometry) ||
        !memory_is_zero(disk->reserved, sizeof(disk->reserved)))
        return -ERROR_SUPERBLOCK_GEOMETRY;
    int result = geometry_check(geometry, NULL);
    if (result < 0)
        return result;
    return geometry_first_lun_blocks(geometry) > device_block_count ? -ERROR_VOLUME_SHRUNK : 0;
}

static void superblock_fill(struct superblock_disk *disk, const struct geometry *g)
{
    memcpy(disk->uuid, g->uuid, sizeof(disk->uuid));
    memcpy(disk->label, g->label, sizeof(disk->label));
    memcpy(disk->hash_key, g->hash_key, sizeof(disk->hash_key));
    disk->feature_compat = le64_make(g->feature_compat);
    disk->feature_ro_compat = le64_make(g->feature_ro_compat);
    disk->feature_incompat = le64_make(g->feature_incompat);
    disk->block_count = le64_make(g->block_count);
    disk->slot_table_block = le64_make(g->slot_table_block);
    disk->journal_block = le64_make(g->journal_block);
    disk->ag_base_block = le64_make(g->ag_base_block);
    disk->root_inode = le64_make(g->root_inode);
    disk->created_ns = le64_make(g->created_ns);
    disk->slot_count = le32_make(g->slot_count);
    disk->journal_block_count = le32_make(g->journal_block_count);
    disk->ag_block_shift = le32_make(g->ag_block_shift);
    disk->ag_count = le32_make(g->ag_count);
    disk->ag_map_block_count = le32_make(g->ag_map_block_count);
    disk->protocol_version = le32_make(g->protocol_version);
    disk->state = le32_make(g->state);
    added_to_disk(disk, g);
}

void format_superblock_encode(struct superblock_disk *disk, const struct geometry *geometry,
                              uint64_t address)
{
    struct block_expectation is = {
        .format_id = geometry->format_id,
        .address = address,
        .type = BLOCK_TYPE_SUPERBLOCK,
    };
    memset(disk, 0, sizeof(*disk));
    format_block_init(disk, &is);
    superblock_fill(disk, geometry);
    memcpy(disk->devices[0].device_id, geometry->device_id, sizeof(geometry->device_id));
    disk->devices[0].block_count = le64_make(geometry_first_lun_blocks(geometry));
}

// --- making objects --------------------------------------------------------------------------

void format_node_init(void *area, size_t area_bytes, uint8_t level)
{
    CHECK(area_bytes >= sizeof(struct tree_node_disk) && area_bytes < BLOCK_BYTES);
    struct tree_node_disk *node = area;
    memset(area, 0, area_bytes);
    node->heap_start = le16_make((uint16_t)area_bytes);
    node->level = level;
}

void format_slot_init(uint8_t *blocks, const struct geometry *g, uint32_t slot, uint64_t version)
{
    const struct block_expectation are[] = {
        {g->format_id, geometry_heartbeat_block(g, slot), slot, BLOCK_TYPE_HEARTBEAT},
        {g->format_id, geometry_mailbox_block(g, slot), slot, BLOCK_TYPE_MAILBOX},
        {g->format_id, geometry_slot_state_block(g, slot), slot, BLOCK_TYPE_SLOT_STATE},
    };
    struct slot_state_disk *state = (struct slot_state_disk *)(blocks + 2 * BLOCK_BYTES);
    for (size_t i = 0; i < sizeof(are) / sizeof(are[0]); i++)
        format_block_init(blocks + i * BLOCK_BYTES, &are[i]);
    format_node_init(state->orphan_root, sizeof(state->orphan_root), 0);
    for (size_t i = 0; i < sizeof(are) / sizeof(are[0]); i++)
        format_block_seal(blocks + i * BLOCK_BYTES, version);
}

static void node_put_free(void *area, size_t area_bytes, uint64_t block, uint64_t count)
{
    struct tree_node_disk *node = area;
    uint16_t offset = (uint16_t)(area_bytes - sizeof(struct free_disk));
    struct tree_slot_disk slot = {
        .key.kind = ITEM_FREE,
        .key.major = le64_make(block),
        .offset = le16_make(offset),
        .length = le16_make(sizeof(struct free_disk)),
    };
    struct free_disk value = {.block_count = le64_make(count)};
    node->item_count = le16_make(1);
    node->heap_start = le16_make(offset);
    memcpy((uint8_t *)area + sizeof(*node), &slot, sizeof(slot));
    memcpy((uint8_t *)area + offset, &value, sizeof(value));
}

static uint32_t new_ag_reserve_count(const struct geometry *g, uint32_t ag)
{
    uint64_t half = geometry_ag_block_count(g, ag) / 2;
    return half < AG_RESERVE_MAX ? (uint32_t)half : AG_RESERVE_MAX;
}

uint64_t format_ag_first_data_block(const struct geometry *g, uint32_t ag)
{
    return geometry_ag_first_block(g, ag) + 1 + new_ag_reserve_count(g, ag);
}

void format_ag_header_init(struct ag_header_disk *disk, const struct geometry *g, uint32_t ag,
                           uint64_t used_count)
{
    uint64_t first = geometry_ag_first_block(g, ag);
    uint64_t block_count = geometry_ag_block_count(g, ag);
    uint32_t reserve_count = new_ag_reserve_count(g, ag);
    uint64_t taken = 1 + reserve_count + used_count;
    CHECK(taken <= block_count);
    struct block_expectation is = {
        .format_id = g->format_id,
        .address = first,
        .owner = ag,
        .type = BLOCK_TYPE_AG_HEADER,
    };
    memset(disk, 0, sizeof(*disk));
    format_block_init(disk, &is);
    disk->block_count = le64_make(block_count);
    disk->free_block_count = le64_make(block_count - taken);
    disk->reserve_count = le32_make(reserve_count);
    for (uint32_t i = 0; i < reserve_count; i++)
        disk->reserve[i] = le64_make(first + 1 + i);
    format_node_init(disk->free_root, sizeof(disk->free_root), 0);
    format_node_init(disk->reference_root, sizeof(disk->reference_root), 0);
    if (taken < block_count)
        node_put_free(disk->free_root, sizeof(disk->free_root), first + taken, block_count - taken);
}
