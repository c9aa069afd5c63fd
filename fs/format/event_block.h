// SPDX-License-Identifier: Apache-2.0
// The stored form of the event history (docs/reference/on-disk-format.md). Pure.
//
//   ┌────────┬──────────┬──────────┬─────┬───────┐
//   │ header │ record 0 │ record 1 │ ... │ zeros │      one block
//   └────────┴──────────┴──────────┴─────┴───────┘
//
// A block grows by being rewritten in place while other nodes read it. It therefore has no
// checksum of its own, but one in each record: a torn write leaves the earlier records valid. The
// first invalid record ends the block. Nothing in a block is ever damage, so any bytes are safe.
//
// Each slot has a current block. Full blocks go to the archive, which is the alignment padding of
// the volume's layout. No release reads or writes that space otherwise, so there is no feature bit.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/endian.h"
#include "fs/format/format.h"

#define EVENT_BLOCK_MAGIC 0x5456454cu // "LEVT"

enum {
    EVENT_BLOCK_LAYOUT = 1,
    EVENT_LEVEL_COUNT = 3,
    EVENT_RECORD_BYTES_MAX = 1280,
    EVENT_ARCHIVE_BLOCKS_MAX = 512,
};

struct event_block_disk {
    le32_t magic;  // 0
    le32_t layout; // 4
    le64_t serial; // 8   random; new each time the block is emptied
};

// Followed by the texts of enum event_text, each with a terminating zero. Not aligned.
struct event_record_disk {
    le32_t checksum; // 0   of the rest of the record
    le16_t length;   // 4   with this header
    le16_t code;     // 6
    le64_t id;       // 8
    le64_t time_ms;  // 16
    le64_t order;    // 24
    uint8_t level;   // 32
} __attribute__((packed));

_Static_assert(sizeof(struct event_block_disk) == 16, "event block header");
_Static_assert(sizeof(struct event_record_disk) == 33, "event record header");

enum event_text {
    EVENT_TEXT_NODE,
    EVENT_TEXT_KIND,
    EVENT_TEXT_MESSAGE,
    EVENT_TEXT_VM,
    EVENT_TEXT_USER,
    EVENT_TEXT_ORIGIN,
    EVENT_TEXT_VM_ID, // stored only if there is one; earlier releases ignore it
    EVENT_TEXT_COUNT,
};

struct event_record {
    uint64_t id;      // random
    uint64_t time_ms; // since 1970, by the clock of its node
    uint64_t order;   // the history is sorted by this, then by `id`
    uint16_t code;    // of errors.def, or 0
    uint8_t level;    // enum event_level
    // Empty if absent. For encoding also NULL. After decoding they point into the encoded bytes.
    const char *texts[EVENT_TEXT_COUNT];
};

// Cuts texts that are too long, at a character boundary. Returns the length.
size_t event_record_encode(const struct event_record *record, uint32_t seed,
                           uint8_t bytes[EVENT_RECORD_BYTES_MAX]);
// The length of the record that `bytes` begins with, or 0 if there is no valid one.
size_t event_record_decode(const uint8_t *bytes, size_t available, uint32_t seed,
                           struct event_record *record);
// Equal for records of one kind and level: the unit in which space is shared fairly.
uint32_t event_record_class(const struct event_record *record);

// A position in a block, for reading its records and for appending behind the last one.
struct event_cursor {
    const uint8_t *block;
    uint32_t seed;
    size_t offset; // 0: the block has no valid header
};

// The seed that binds records and blocks to one volume.
uint32_t event_volume_seed(const struct geometry *geometry);
void event_block_init(uint8_t block[BLOCK_BYTES], uint64_t serial);
struct event_cursor event_block_open(const uint8_t block[BLOCK_BYTES], uint32_t volume_seed);
// The next record and its length; 0 at the end.
size_t event_block_next(struct event_cursor *cursor, struct event_record *record);
// `cursor` is at the end of `block`, which has a valid header. False if the record does not fit.
bool event_block_append(uint8_t block[BLOCK_BYTES], struct event_cursor *cursor,
                        const struct event_record *record);

static inline uint64_t geometry_event_block(const struct geometry *g, uint32_t slot)
{
    return geometry_heartbeat_block(g, slot) + 7;
}
// The size of the archive, which may be 0, and the address of one of its blocks. Neither changes
// when the volume grows or gets more slots.
uint32_t geometry_event_archive_count(const struct geometry *g);
uint64_t geometry_event_archive_block(const struct geometry *g, uint32_t index);
