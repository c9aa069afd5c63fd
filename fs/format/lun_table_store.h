// SPDX-License-Identifier: Apache-2.0
// The tables of indirect LUNs (base/block/lun_table.h) on the volume. Each is written before a
// superblock names it, past the journal, and is needed before any journal can be replayed.
#pragma once

#include "base/block/lun_table.h"
#include "base/text.h"
#include "fs/format/format.h"

struct lun_table_store {
    struct block_device *device; // with all LUNs of the volume, as far as they are known
    struct scheduler *scheduler;
    const struct geometry *geometry;
    void *context;
    // A copy of a block is of no use, for the reason `error`. May be NULL.
    void (*damaged)(void *context, uint64_t block, int error);
    // Of lun_tables_read: from now on `device` is to find LUN `number`, from 1, by this table. May
    // be NULL.
    void (*found)(void *context, uint32_t number, const struct lun_table *table);
};

// Writes the blocks that are not as they should be, so that a good copy is never at risk. Durable
// when it returns 0. Waits.
int lun_table_write(const struct lun_table_store *store, const struct lun_table *table);
// The table of LUN `number`, from 1, which is indirect; free() it. 0; -ERROR_BLOCK_* or what the
// device answered, with a sentence in `why`. Waits.
int lun_table_read(const struct lun_table_store *store, uint32_t number, struct lun_table **table,
                   struct text *why);
// All that are in force, and that `tables` does not have yet. As lun_table_read.
int lun_tables_read(const struct lun_table_store *store, struct lun_tables *tables,
                    struct text *why);
