// SPDX-License-Identifier: Apache-2.0
#include "fs/format/format_change.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/plural.h"

// --- label -----------------------------------------------------------------------------------

// Length of the UTF-8 sequence at `text`; 0 if it is none (overlong forms and surrogates included).
static size_t utf8_length(const unsigned char *text)
{
    static const struct {
        unsigned char mask, bits;
        unsigned least;
    } forms[] = {{0x80, 0x00, 0}, {0xe0, 0xc0, 0x80}, {0xf0, 0xe0, 0x800}, {0xf8, 0xf0, 0x10000}};
    for (size_t extra = 0; extra < 4; extra++) {
        if ((text[0] & forms[extra].mask) != forms[extra].bits)
            continue;
        unsigned code = text[0] & (unsigned char)~forms[extra].mask;
        for (size_t i = 1; i <= extra; i++) {
            if ((text[i] & 0xc0) != 0x80)
                return 0;
            code = code << 6 | (text[i] & 0x3f);
        }
        bool is_surrogate = code >= 0xd800 && code < 0xe000;
        return code >= forms[extra].least && code < 0x110000 && !is_surrogate ? extra + 1 : 0;
    }
    return 0;
}

static bool is_plain_utf8(const char *text)
{
    const unsigned char *p = (const unsigned char *)text;
    while (*p != '\0') {
        size_t length = utf8_length(p);
        if (length == 0 || *p < ' ' || *p == 127)
            return false;
        p += length;
    }
    return true;
}

int format_label_set(char label[FORMAT_LABEL_BYTES], const char *text, struct text *why)
{
    if (strlen(text) >= FORMAT_LABEL_BYTES) {
        text_add(why, "the label is too long: %zu bytes (maximum: %d)", strlen(text),
                 FORMAT_LABEL_BYTES - 1);
        return -EINVAL;
    }
    if (!is_plain_utf8(text)) {
        text_add(why, "the label must be valid UTF-8 without control characters");
        return -EINVAL;
    }
    memset(label, 0, FORMAT_LABEL_BYTES);
    memcpy(label, text, strnlen(text, FORMAT_LABEL_BYTES));
    return 0;
}

// --- UUID ------------------------------------------------------------------------------------

void format_uuid_make(uint8_t uuid[16], const uint64_t random[2])
{
    memcpy(uuid, random, 16);
    uuid[6] = (uint8_t)((uuid[6] & 0x0f) | 0x40); // RFC 4122, version 4: random
    uuid[8] = (uint8_t)((uuid[8] & 0x3f) | 0x80);
}

// --- size ------------------------------------------------------------------------------------

// Groups that the map has room for: it ends where the slot table or the superblock's copy begins.
static uint64_t group_count_max(const struct geometry *g)
{
    uint64_t end = g->slot_table_block < FORMAT_SUPERBLOCK_COPY_BLOCK
                       ? g->slot_table_block
                       : FORMAT_SUPERBLOCK_COPY_BLOCK;
    return (end - FORMAT_AG_MAP_BLOCK) * AG_MAP_BITS_PER_BLOCK;
}

static void set_size(struct geometry *g, uint64_t block_count)
{
    uint64_t area = block_count - 1 - g->ag_base_block;
    uint64_t rest = area & (((uint64_t)1 << g->ag_block_shift) - 1);
    uint64_t count = (area >> g->ag_block_shift) + (rest >= FORMAT_AG_BLOCKS_MIN ? 1 : 0);
    g->block_count = block_count;
    g->ag_count = (uint32_t)count;
    g->ag_map_block_count = geometry_ag_map_block_count(g->ag_count);
}

int geometry_grow(struct geometry *geometry, uint64_t device_block_count, struct text *why)
{
    struct geometry grown = *geometry;
    uint64_t most =
        geometry->ag_base_block + (group_count_max(geometry) << geometry->ag_block_shift);
    uint64_t block_count = most + 1 < FORMAT_BLOCK_COUNT_MAX ? most + 1 : FORMAT_BLOCK_COUNT_MAX;
    if (device_block_count < block_count)
        block_count = device_block_count;
    if (geometry->further_lun_count > 0 &&
        geometry_lun_is_indirect(geometry, geometry->further_lun_count - 1)) {
        text_add(why, "the volume cannot grow because its last LUN was removed; add space with "
                      "'lunfs device add'");
        return -EALREADY;
    }
    if (block_count <= geometry->block_count) {
        text_add(why, "nothing to grow: the volume size is ");
        text_add_size(why, geometry_size_bytes(geometry));
        text_add(why, device_block_count <= geometry->block_count
                          ? ", and the LUN has no additional space"
                          : ", the maximum for its allocation group map");
        return -EALREADY;
    }
    set_size(&grown, block_count);
    grown.feature_incompat |= FEATURE_INCOMPAT_GROWN;
    CHECK(geometry_check(&grown, NULL) == 0);
    *geometry = grown;
    return 0;
}

static void drop_added_slots_outside(struct geometry *g)
{
    uint32_t kept = 0;
    while (kept < g->added_slot_count &&
           geometry_is_data_range(g, g->added_slots[kept], geometry_added_slot_blocks(g)))
        kept++;
    for (; g->added_slot_count > kept; g->slot_count--)
        g->added_slots[--g->added_slot_count] = 0;
}

int geometry_shrink(struct geometry *geometry, uint64_t device_block_count, struct text *why)
{
    struct geometry cut = *geometry;
    const char *reason = "no allocation group is left";
    if (geometry->indirect_luns != 0 || geometry->moving_lun != 0) {
        reason = "the other LUNs hold the data of a LUN that was removed or is being removed";
    } else if (device_block_count > geometry->ag_base_block + FORMAT_AG_BLOCKS_MIN) {
        geometry_forget_lun(&cut);
        set_size(&cut, device_block_count);
        drop_added_slots_outside(&cut);
        geometry_check(&cut, &reason);
    }
    if (reason != NULL) {
        text_add(why, "cannot shrink the volume to the size of its LUN: %s", reason);
        return -ERROR_VOLUME_SHRUNK;
    }
    *geometry = cut;
    return 0;
}

// --- slots -----------------------------------------------------------------------------------

// mkfs.lunfs makes a map of one block for any volume below 31 PiB.
bool geometry_fit_slots(struct geometry *geometry, uint32_t slot_count)
{
    uint64_t table_blocks = (uint64_t)slot_count * FORMAT_SLOT_BLOCKS;
    uint64_t table = FORMAT_AG_MAP_BLOCK + 1, journals = FORMAT_SUPERBLOCK_COPY_BLOCK + 1;
    if (table + table_blocks > FORMAT_SUPERBLOCK_COPY_BLOCK) {
        table = journals;
        journals += table_blocks;
    }
    if (geometry->ag_base_block < journals + (uint64_t)slot_count * FORMAT_JOURNAL_BLOCKS_MIN)
        return false;
    uint64_t size = (geometry->ag_base_block - journals) / slot_count;
    geometry->slot_count = slot_count;
    geometry->slot_table_block = table;
    geometry->journal_block = journals;
    geometry->journal_block_count =
        size < FORMAT_JOURNAL_BLOCKS_MAX ? (uint32_t)size : FORMAT_JOURNAL_BLOCKS_MAX;
    return true;
}

// --- LUNs ------------------------------------------------------------------------------------

void geometry_forget_lun(struct geometry *geometry)
{
    uint32_t used = geometry_used_lun_count(geometry);
    for (uint32_t i = used; i < geometry->further_lun_count; i++)
        geometry->further_luns[i] = (struct geometry_lun){0};
    geometry->further_lun_count = used;
    geometry->indirect_luns &= ((uint64_t)1 << used) - 1;
    if (geometry->indirect_luns == 0)
        geometry->feature_incompat &= ~(uint64_t)FEATURE_INCOMPAT_INDIRECT;
    geometry->moving_lun = 0;
    if (geometry->lun_epoch == 0)
        geometry->feature_incompat &= ~(uint64_t)FEATURE_INCOMPAT_LUN_MOVES;
    if (used == 0)
        geometry->feature_incompat &= ~(uint64_t)FEATURE_INCOMPAT_LUNS;
}

int geometry_name_lun(struct geometry *geometry, uint64_t lun_id, struct text *why)
{
    struct geometry named = *geometry;
    geometry_forget_lun(&named);
    uint32_t next = named.further_lun_count;
    if (next == FORMAT_FURTHER_LUNS_MAX ||
        named.added_slot_count + 2 * (next + 1) > FORMAT_ADDED_WORDS) {
        text_add(
            why, "cannot add another LUN: the superblock is full with %u LUN%s and %u added slot%s",
            next + 1, plural_s(next + 1), named.added_slot_count, plural_s(named.added_slot_count));
        return -ENOSPC;
    }
    named.further_luns[next] = (struct geometry_lun){lun_id, named.block_count};
    named.further_lun_count++;
    named.feature_incompat |= FEATURE_INCOMPAT_LUNS;
    CHECK(geometry_check(&named, NULL) == 0);
    *geometry = named;
    return 0;
}

uint64_t geometry_lun_end(const struct geometry *geometry, uint32_t lun)
{
    return lun + 1 < geometry->further_lun_count ? geometry->further_luns[lun + 1].start_block
                                                 : geometry->block_count;
}

uint64_t geometry_lun_range(const struct geometry *geometry, uint32_t lun, uint64_t *count)
{
    if (lun >= geometry_used_lun_count(geometry) && geometry->moving_lun != 0)
        lun = geometry->moving_lun - 1u;
    *count = geometry_lun_end(geometry, lun) - geometry->further_luns[lun].start_block;
    return geometry->further_luns[lun].start_block;
}

int geometry_move_lun(struct geometry *geometry, uint64_t lun_id, struct text *why)
{
    uint32_t used = geometry_used_lun_count(geometry), i = 0;
    while (i < used && geometry->further_luns[i].id != lun_id)
        i++;
    if (i == used || geometry_lun_is_indirect(geometry, i)) {
        text_add(why, "LUN %016llx is not an additional LUN of the volume",
                 (unsigned long long)lun_id);
        return -EINVAL;
    }
    CHECK(used < geometry->further_lun_count);
    geometry->moving_lun = (uint16_t)(i + 1);
    geometry->feature_incompat |= FEATURE_INCOMPAT_LUN_MOVES;
    return (int)i + 1;
}

int geometry_make_target_indirect(struct geometry *geometry, struct text *why)
{
    CHECK(geometry->moving_lun != 0);
    if (geometry->moving_lun < geometry->stripe_lun_count) {
        text_add(why, "the volume is striped over this LUN; specify a replacement LUN");
        return -EINVAL;
    }
    geometry->indirect_luns |= (uint64_t)1 << (geometry->further_lun_count - 1);
    geometry->feature_incompat |= FEATURE_INCOMPAT_INDIRECT;
    return 0;
}

void geometry_exchange_lun(struct geometry *geometry)
{
    struct geometry_lun *moved = &geometry->further_luns[geometry->moving_lun - 1];
    struct geometry_lun *last = &geometry->further_luns[geometry->further_lun_count - 1];
    uint64_t id = moved->id;
    CHECK(geometry->moving_lun != 0);
    if (geometry_indirect_target(geometry) != 0)
        geometry->indirect_luns ^= (uint64_t)1 << (geometry->moving_lun - 1) |
                                   (uint64_t)1 << (geometry->further_lun_count - 1);
    moved->id = last->id;
    last->id = id;
    geometry->moving_lun = 0;
    geometry->lun_epoch = geometry->lun_epoch == UINT16_MAX ? 1 : geometry->lun_epoch + 1;
    CHECK(geometry_check(geometry, NULL) == 0);
}
