// SPDX-License-Identifier: Apache-2.0
#include "fs/format/lun_table_store.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "fs/format/format_change.h"

static struct block_expectation expectation(const struct lun_table_store *store, uint64_t lun_id,
                                            size_t part, unsigned copy)
{
    return (struct block_expectation){
        .format_id = store->geometry->format_id,
        .address = (lun_id & FORMAT_LUN_TABLE_MASK) + part * LUN_TABLE_COPIES + copy,
        .owner = lun_id,
        .type = BLOCK_TYPE_LUN_TABLE,
    };
}

static int read_block(const struct lun_table_store *store, uint64_t block, void *buffer)
{
    if (block >= store->device->size_bytes / BLOCK_BYTES)
        return -ERROR_BLOCK_RANGE;
    return block_device_read(store->device, store->scheduler, block * BLOCK_BYTES, buffer,
                             BLOCK_BYTES);
}

// --- writing -----------------------------------------------------------------------------------

static void encode(struct lun_table_disk *disk, const struct lun_table *table, size_t part)
{
    size_t first = part * LUN_TABLE_PART_PIECES;
    disk->room_inode = le64_make(table->room_inode);
    disk->room_generation = le64_make(table->room_generation);
    disk->part_count = le32_make((uint32_t)(table->own_count / LUN_TABLE_COPIES));
    disk->piece_count = le32_make((uint32_t)table->piece_count);
    for (size_t i = 0; i < LUN_TABLE_PART_PIECES && first + i < table->piece_count; i++) {
        const struct lun_piece *piece = &table->pieces[first + i];
        disk->pieces[i] = (struct lun_piece_disk){le64_make(piece->count), le64_make(piece->place),
                                                  le64_make(piece->aside)};
    }
}

static int write_copy(const struct lun_table_store *store, const struct lun_table *table,
                      size_t part, unsigned copy)
{
    CLEANUP_FREE struct lun_table_disk *disk = block_buffer_new(BLOCK_BYTES);
    CLEANUP_FREE void *there = block_buffer_new(BLOCK_BYTES);
    struct block_expectation is = expectation(store, table->lun_id, part, copy);
    format_block_init(disk, &is);
    encode(disk, table, part);
    format_block_seal(disk, 1);
    if (read_block(store, is.address, there) == 0 && memcmp(disk, there, BLOCK_BYTES) == 0)
        return 0;
    return block_device_write(store->device, store->scheduler, is.address * BLOCK_BYTES, disk,
                              BLOCK_BYTES);
}

int lun_table_write(const struct lun_table_store *store, const struct lun_table *table)
{
    int result = 0;
    for (size_t part = 0; part * LUN_TABLE_PART_PIECES < table->piece_count; part++) {
        for (unsigned copy = 0; copy < LUN_TABLE_COPIES && result == 0; copy++)
            result = write_copy(store, table, part, copy);
    }
    return result != 0 ? result : block_device_flush(store->device, store->scheduler);
}

// --- reading -----------------------------------------------------------------------------------

static int read_part(const struct lun_table_store *store, uint64_t lun_id, size_t part,
                     struct lun_table_disk *disk)
{
    CLEANUP_FREE void *buffer = block_buffer_new(BLOCK_BYTES);
    bool is_read = false;
    int result = 0;
    for (unsigned copy = 0; copy < LUN_TABLE_COPIES; copy++) {
        struct block_expectation expected = expectation(store, lun_id, part, copy);
        result = read_block(store, expected.address, buffer);
        if (result == 0)
            result = format_block_verify(buffer, &expected);
        if (result == 0)
            memcpy(disk, buffer, BLOCK_BYTES);
        else if (store->damaged != NULL)
            store->damaged(store->context, expected.address, result);
        is_read = is_read || result == 0;
    }
    return is_read ? 0 : result;
}

// NULL: it says what cannot be.
static struct lun_table *decode_head(const struct lun_table_disk *disk, const struct geometry *g,
                                     uint32_t number)
{
    uint64_t id = g->further_luns[number - 1].id;
    uint64_t parts = le32_get(disk->part_count), pieces = le32_get(disk->piece_count);
    if (parts > LUN_TABLE_PARTS_MAX || pieces > parts * LUN_TABLE_PART_PIECES ||
        !geometry_is_data_range(g, id & FORMAT_LUN_TABLE_MASK, parts * LUN_TABLE_COPIES))
        return NULL;
    struct lun_table *table = lun_table_new(pieces);
    table->lun_id = id;
    table->first_block = geometry_lun_range(g, number - 1, &table->block_count);
    table->own_block = id & FORMAT_LUN_TABLE_MASK;
    table->own_count = parts * LUN_TABLE_COPIES;
    table->room_inode = le64_get(disk->room_inode);
    table->room_generation = le64_get(disk->room_generation);
    return table;
}

static bool decode_piece(const struct lun_piece_disk *disk, const struct geometry *g,
                         struct lun_piece *piece)
{
    piece->count = le64_get(disk->block_count);
    piece->place = le64_get(disk->place);
    piece->aside = le64_get(disk->aside);
    return geometry_is_data_range(g, piece->aside, piece->count) &&
           (piece->place == 0 || geometry_is_data_range(g, piece->place, piece->count));
}

// `disk` holds the first part.
static int read_pieces(const struct lun_table_store *store, struct lun_table_disk *disk,
                       struct lun_table *table)
{
    int result = 0;
    for (size_t i = 0; i < table->piece_count && result == 0; i++) {
        size_t inside = i % LUN_TABLE_PART_PIECES;
        if (i > 0 && inside == 0)
            result = read_part(store, table->lun_id, i / LUN_TABLE_PART_PIECES, disk);
        if (result == 0 && !decode_piece(&disk->pieces[inside], store->geometry, &table->pieces[i]))
            result = -ERROR_BLOCK_CONTENT;
    }
    return result != 0 || lun_table_finish(table) ? result : -ERROR_BLOCK_CONTENT;
}

int lun_table_read(const struct lun_table_store *store, uint32_t number, struct lun_table **table,
                   struct text *why)
{
    CLEANUP_FREE struct lun_table_disk *disk = block_buffer_new(BLOCK_BYTES);
    uint64_t id = store->geometry->further_luns[number - 1].id;
    int result = read_part(store, id, 0, disk);
    struct lun_table *read = result == 0 ? decode_head(disk, store->geometry, number) : NULL;
    if (result == 0)
        result = read != NULL ? read_pieces(store, disk, read) : -ERROR_BLOCK_CONTENT;
    if (result == 0) {
        *table = read;
        return 0;
    }
    free(read);
    text_add(why, "cannot read the mapping table of a removed LUN at block %llu: %s",
             (unsigned long long)(id & FORMAT_LUN_TABLE_MASK), error_text(result));
    return result;
}

static bool is_missing(const struct geometry *g, const struct lun_tables *tables, uint32_t number)
{
    return geometry_lun_is_indirect(g, number - 1) && tables->of[number] == NULL;
}

// A table may stand on a LUN that has left later: each round reads one more at least.
int lun_tables_read(const struct lun_table_store *store, struct lun_tables *tables,
                    struct text *why)
{
    bool has_more = true;
    TEXT(last, 256);
    int result = 0;
    while (has_more) {
        has_more = false;
        result = 0;
        for (uint32_t number = 1; number <= geometry_used_lun_count(store->geometry); number++) {
            if (!is_missing(store->geometry, tables, number))
                continue;
            last.length = 0;
            result = lun_table_read(store, number, &tables->of[number], &last);
            has_more = has_more || result == 0;
            if (result == 0 && store->found != NULL)
                store->found(store->context, number, tables->of[number]);
        }
    }
    if (result != 0)
        text_add(why, "%s", last.bytes);
    return result;
}
