// SPDX-License-Identifier: Apache-2.0
// Where the blocks of an *indirect* LUN stand: one that has left the volume with no other in its
// place (docs/internals/volumes.md). Its blocks keep their addresses. As many free blocks as it had
// are set aside for ever, anywhere in the volume: those that stood on it need no place any more,
// and the others give theirs to the rest of it.
//
//   volume     │ a LUN that stays         │ the one that has left │
//   set aside     xxxxx      yyy                   zzzzzz
//   pieces        ▲          ▲             11111   hole     222
//                 └──────────┼─────────────┘                │
//                            └──────────────────────────────┘
//
// A table never changes. Pure; all numbers are blocks of 4096 bytes, addresses are the volume's.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { LUN_COUNT_MAX = 13 };

// Whether `block` is in the range; `*count` is cut to the blocks from there on of which the same is
// true.
bool lun_range_has(uint64_t first, uint64_t length, uint64_t block, uint64_t *count);

struct lun_piece {
    uint64_t offset; // from the LUN's first block
    uint64_t count;
    uint64_t place; // whose storage it has; 0: none, a hole. May be on a LUN that has left since
    uint64_t aside; // what was set aside for it; not `place` if that was on an indirect LUN
};

struct lun_table {
    uint64_t lun_id;
    uint64_t first_block, block_count;    // of the LUN
    uint64_t own_block, own_count;        // where the table stands: set aside, too
    uint64_t room_inode, room_generation; // the file that has all this until the table is in force
    size_t piece_count;
    struct lun_piece pieces[]; // by offset, without gaps; behind them the same, by `aside`
};

// Zeroed, for so many pieces. Never NULL; give both back with free().
struct lun_table *lun_table_new(size_t piece_count);
struct lun_table *lun_table_copy(const struct lun_table *table);
// The pieces of a LUN for which `taken` are set aside: as many blocks as it has, each run with its
// place wholly on the LUN or wholly on others. At most twice as many as these, which are used up.
struct lun_table *lun_table_lay_out(uint64_t first_block, uint64_t block_count,
                                    struct lun_piece *taken, size_t taken_count);
// All is filled in but the pieces' offsets. False: they are not as long as the LUN, one stands on
// the LUN itself, or a block is set aside twice.
bool lun_table_finish(struct lun_table *table);
// The place of the LUN's block `offset`; 0 in a hole, and behind its end. `*count`, blocks from
// there on, is cut to one piece.
uint64_t lun_table_find(const struct lun_table *table, uint64_t offset, uint64_t *count);

// The tables that are in force, by the number of their LUN; NULL for one that is a device.
struct lun_tables {
    struct lun_table *of[LUN_COUNT_MAX]; // owned
};

void lun_tables_deinit(struct lun_tables *tables);
// The address on a LUN that is a device at which `block` stands; 0: nowhere. Cuts `*count`.
uint64_t lun_tables_resolve(const struct lun_tables *tables, uint64_t block, uint64_t *count);
// How many blocks from `block` on, at most `count`, are all set aside (*is_aside), or all not.
uint64_t lun_tables_aside_run(const struct lun_tables *tables, uint64_t block, uint64_t count,
                              bool *is_aside);
// How many there are: the volume is smaller by that much than its addresses say.
uint64_t lun_tables_aside_count(const struct lun_tables *tables);
