// SPDX-License-Identifier: Apache-2.0
#include "base/block/lun_table.h"

#include <stdlib.h>

#include "base/memory.h"

bool lun_range_has(uint64_t first, uint64_t length, uint64_t block, uint64_t *count)
{
    uint64_t border = block < first ? first : first + length;
    if (block<border && * count> border - block)
        *count = border - block;
    return block >= first && block < border;
}

static bool overlap(uint64_t a, uint64_t a_count, uint64_t b, uint64_t b_count)
{
    return a < b + b_count && b < a + a_count;
}

// --- one table ---------------------------------------------------------------------------------

static size_t bytes_of(size_t piece_count)
{
    return sizeof(struct lun_table) + 2 * piece_count * sizeof(struct lun_piece);
}

struct lun_table *lun_table_new(size_t piece_count)
{
    struct lun_table *table = memory_new(bytes_of(piece_count));
    table->piece_count = piece_count;
    return table;
}

struct lun_table *lun_table_copy(const struct lun_table *table)
{
    return memcpy(lun_table_new(table->piece_count), table, bytes_of(table->piece_count));
}

static int compare_offset(const void *a, const void *b)
{
    const struct lun_piece *left = a, *right = b;
    return left->offset < right->offset ? -1 : left->offset > right->offset;
}

// By their distance from the LUN's first block the holes come first, and in order.
struct lun_table *lun_table_lay_out(uint64_t first_block, uint64_t block_count,
                                    struct lun_piece *taken, size_t taken_count)
{
    struct lun_table *table = lun_table_new(2 * taken_count);
    size_t hole_count = 0;
    *table = (struct lun_table){.first_block = first_block, .block_count = block_count};
    for (size_t i = 0; i < taken_count; i++) {
        taken[i].offset = taken[i].place - first_block;
        hole_count += taken[i].offset < block_count;
    }
    qsort(taken, taken_count, sizeof(*taken), compare_offset);
    uint64_t offset = 0;
    for (size_t hole = 0, other = hole_count; hole < hole_count || other < taken_count;) {
        struct lun_piece *piece = &table->pieces[table->piece_count++];
        uint64_t gap = hole < hole_count ? taken[hole].offset - offset : UINT64_MAX;
        if (gap == 0 || other == taken_count) {
            *piece = taken[hole++];
            piece->place = 0;
        } else {
            *piece = taken[other];
            piece->count = gap < piece->count ? gap : piece->count;
            taken[other].place += piece->count;
            taken[other].aside += piece->count;
            taken[other].count -= piece->count;
            other += taken[other].count == 0;
        }
        offset += piece->count;
    }
    return table;
}

static int compare_aside(const void *a, const void *b)
{
    const struct lun_piece *left = a, *right = b;
    return left->aside < right->aside ? -1 : left->aside > right->aside;
}

static bool is_sound(const struct lun_table *table, const struct lun_piece *piece)
{
    return piece->count > 0 && piece->count <= table->block_count - piece->offset &&
           !overlap(piece->aside, piece->count, table->own_block, table->own_count) &&
           (piece->place == 0 ||
            !overlap(piece->place, piece->count, table->first_block, table->block_count));
}

bool lun_table_finish(struct lun_table *table)
{
    struct lun_piece *sorted = table->pieces + table->piece_count;
    uint64_t offset = 0;
    for (size_t i = 0; i < table->piece_count; i++) {
        table->pieces[i].offset = offset;
        if (!is_sound(table, &table->pieces[i]))
            return false;
        offset += table->pieces[i].count;
        sorted[i] = table->pieces[i];
    }
    qsort(sorted, table->piece_count, sizeof(*sorted), compare_aside);
    for (size_t i = 1; i < table->piece_count; i++) {
        if (sorted[i - 1].aside + sorted[i - 1].count > sorted[i].aside)
            return false;
    }
    return offset == table->block_count;
}

enum order { BY_OFFSET, BY_ASIDE };

// The first piece that ends behind `key`; NULL: there is none.
static const struct lun_piece *search(const struct lun_table *table, enum order order, uint64_t key)
{
    const struct lun_piece *pieces = table->pieces + (order == BY_ASIDE ? table->piece_count : 0);
    size_t low = 0, high = table->piece_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct lun_piece *piece = &pieces[middle];
        if ((order == BY_ASIDE ? piece->aside : piece->offset) + piece->count <= key)
            low = middle + 1;
        else
            high = middle;
    }
    return low < table->piece_count ? &pieces[low] : NULL;
}

uint64_t lun_table_find(const struct lun_table *table, uint64_t offset, uint64_t *count)
{
    const struct lun_piece *piece = search(table, BY_OFFSET, offset);
    if (piece == NULL || !lun_range_has(piece->offset, piece->count, offset, count))
        return 0;
    return piece->place == 0 ? 0 : piece->place + (offset - piece->offset);
}

// --- all of a volume ---------------------------------------------------------------------------

void lun_tables_deinit(struct lun_tables *tables)
{
    for (unsigned i = 0; i < LUN_COUNT_MAX; i++) {
        free(tables->of[i]);
        tables->of[i] = NULL;
    }
}

static const struct lun_table *table_of(const struct lun_tables *tables, uint64_t block,
                                        uint64_t *count)
{
    for (unsigned i = 0; i < LUN_COUNT_MAX; i++) {
        const struct lun_table *table = tables->of[i];
        if (table != NULL && lun_range_has(table->first_block, table->block_count, block, count))
            return table;
    }
    return NULL;
}

// Each step leads to a LUN that has left later, or not at all; only damage leads in a circle.
uint64_t lun_tables_resolve(const struct lun_tables *tables, uint64_t block, uint64_t *count)
{
    for (unsigned step = 0; step < LUN_COUNT_MAX && block != 0; step++) {
        const struct lun_table *table = table_of(tables, block, count);
        if (table == NULL)
            return block;
        block = lun_table_find(table, block - table->first_block, count);
    }
    return 0;
}

uint64_t lun_tables_aside_run(const struct lun_tables *tables, uint64_t block, uint64_t count,
                              bool *is_aside)
{
    *is_aside = false;
    for (unsigned i = 0; i < LUN_COUNT_MAX && !*is_aside; i++) {
        const struct lun_table *table = tables->of[i];
        if (table == NULL)
            continue;
        const struct lun_piece *piece = search(table, BY_ASIDE, block);
        *is_aside = lun_range_has(table->own_block, table->own_count, block, &count) ||
                    (piece != NULL && lun_range_has(piece->aside, piece->count, block, &count));
    }
    return count;
}

uint64_t lun_tables_aside_count(const struct lun_tables *tables)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < LUN_COUNT_MAX; i++) {
        if (tables->of[i] != NULL)
            count += tables->of[i]->block_count + tables->of[i]->own_count;
    }
    return count;
}
