// SPDX-License-Identifier: Apache-2.0
// The table of write-intent records of one file, in memory that outlives the worker
// (fs/files/receipts.h says what they prove). The worker may be killed between any two stores, so
// each change leaves a table that the next worker can apply. Callers exclude each other.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    // Version 1 has no flags and no empty records, and version 2 no sizes. A table states version 4
    // only while it has a record without a checksum, or its ring may have notes, and version 5 only
    // while it has one of a hole or of held appends. No table has both kinds.
    RECEIPTS_VERSION = 5,
    RECEIPTS_VERSION_UNCHECKED = 4,
    RECEIPTS_VERSION_CHECKED = 3,
    RECEIPTS_MAX = 4096,
    RECEIPT_BLOCKS_MAX = 512, // of one record
};

enum {
    RECEIPT_SETTLED = 1, // may have been acknowledged, whatever `settled_count` says
    RECEIPT_COPY = 2,    // spare blocks that replace shared ones
    // No blocks: `file_block` is the file's size in bytes, and `volume_block` its mtime in ns.
    RECEIPT_SIZE = 4,
    RECEIPT_UNCHECKED = 8, // no checksum, because the LUN had no cache that could lose the data
    RECEIPT_HELD = 16,     // no blocks: a buffer may have appends (fs/files/held_appends.h)
    RECEIPT_HOLE = 32,     // no blocks: `volume_block` blocks from `file_block` on were punched
};

struct receipt {
    uint64_t file_block, volume_block;
    // Version 1 has a count of 32 bits here. A count of 0 marks an empty record.
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    uint16_t block_count, flags;
#else
    uint16_t flags, block_count;
#endif
    uint32_t checksum; // crc32c of the blocks
};

// In the host's byte order. All zero: there are none.
struct receipts {
    uint32_t version;
    _Atomic uint32_t count; // raised when a record is complete
    uint32_t block_count;   // of all
    // The records before this index may have been acknowledged: the allocation of their blocks is
    // committed.
    _Atomic uint32_t settled_count;
    struct receipt all[RECEIPTS_MAX];
};
_Static_assert(sizeof(struct receipts) == 16 + 24 * RECEIPTS_MAX, "the next lunfsd reads it");

enum { RECEIPT_NOTES_MAX = 4095, RECEIPT_NOTES_DUE = 3072 };

// A record without a checksum, of a first write by the kernel (rule 98).
struct receipt_note {
    uint64_t file_block, volume_block, block_count, unused;
};

// It lasts as long as its table. All zero: it is empty. Note N is `all[N % RECEIPT_NOTES_MAX]`.
struct receipt_ring {
    _Atomic uint64_t added_count; // by the kernel, at any time while it has offers
    _Atomic uint64_t ended_count; // whose writes are committed
    uint64_t unused[2];
    struct receipt_note all[RECEIPT_NOTES_MAX];
};

// False: there is no room until the records' writes are committed.
bool receipts_add(struct receipts *receipts, const struct receipt *receipt);
bool receipts_are_full(const struct receipts *receipts);
// Whether to commit now, while the rest of the table can take the writes that arrive meanwhile.
bool receipts_are_due(const struct receipts *receipts);
// Removes the first `count` records, whose writes are committed. The others have RECEIPT_SETTLED.
void receipts_drop(struct receipts *receipts, uint32_t count);
// The ring's notes count only while the table announces it, which also makes a release that does
// not know the ring refuse the table. False: there is no room.
bool receipts_announce_ring(struct receipts *receipts);
bool receipts_have_ring(const struct receipts *receipts);
// As receipts_drop, but the table never stops announcing its ring.
void receipts_drop_beside_ring(struct receipts *receipts, uint32_t count);
void receipts_clear(struct receipts *receipts);
