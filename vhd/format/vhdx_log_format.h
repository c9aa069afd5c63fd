// SPDX-License-Identifier: Apache-2.0
// The log of a VHDX, [MS-VHDX] 2.3: a ring of entries, each a number of 4 KiB sectors that were to
// be written to the file's metadata. After a crash the entries from the newest one's tail on are
// written again.
//
//   entry   │ header 64 bytes, descriptors 32 bytes each, to 4 KiB │ data sector │ data sector │
//   ...
//
// A data sector lacks 12 bytes of what it stands for, where its own signature and sequence number
// are; the descriptor has them.
#pragma once

#include "vhd/format/vhdx_format.h"

struct vhdx_log_entry_disk {
    [[gnu::nonstring]] char signature[4]; //  0  "loge"
    le32_t checksum;                      //  4  CRC-32C of the whole entry
    le32_t length;                        //  8  of the entry, a multiple of 4096
    le32_t tail;             // 12  offset in the log of the oldest entry that is still needed
    le64_t sequence;         // 16  one more than that of the entry before
    le32_t descriptor_count; // 24
    le32_t reserved;         // 28
    struct vhdx_guid log;    // 32  the header's
    le64_t flushed_bytes;    // 48  the file had this size, durably
    le64_t last_bytes;       // 56  the file needs this size for what it holds now
};
static_assert(sizeof(struct vhdx_log_entry_disk) == 64, "the specification's size");

struct vhdx_log_descriptor_disk {
    [[gnu::nonstring]] char
        signature[4]; //  0  "desc", or "zero": a range of zeroes, without a data sector
    le32_t trailing;  //  4  desc: the sector's last 4 bytes
    le64_t leading;   //  8  desc: its first 8 bytes; zero: the length of the range
    le64_t offset;    // 16  in the file, a multiple of 4096
    le64_t sequence;  // 24  the entry's
};
static_assert(sizeof(struct vhdx_log_descriptor_disk) == 32, "the specification's size");

struct vhdx_log_data_disk {
    [[gnu::nonstring]] char signature[4]; //    0  "data"
    le32_t sequence_high;                 //    4
    uint8_t data[4084];                   //    8  bytes 8 to 4091 of the sector
    le32_t sequence_low;                  // 4092
};
static_assert(sizeof(struct vhdx_log_data_disk) == 4096, "the specification's size");

void vhdx_log_entry_seal(void *entry);

// One change that replay makes to the file.
struct vhdx_log_change {
    uint64_t offset, length;
    const struct vhdx_log_descriptor_disk *descriptor;
    const struct vhdx_log_data_disk *data; // NULL: zeroes
};

struct vhdx_log_plan {
    uint8_t *ring; // the log twice in a row, so that no entry is torn by its end
    struct vhdx_log_change *changes;
    size_t change_count;
    uint64_t file_bytes; // that the file needs
};

// Takes the ring over: `ring` has the log's `length` bytes and room for as many. Finds the newest
// run of entries that is whole and plans its changes, in order. An empty plan: there is no entry,
// which a crash before the first one leaves behind.
int vhdx_log_plan(uint8_t *ring, uint32_t length, const struct vhdx_guid *log, uint64_t file_bytes,
                  struct vhdx_log_plan *plan, struct text *why);
void vhdx_log_plan_deinit(struct vhdx_log_plan *plan);
// The 4096 bytes that a change with data writes.
void vhdx_log_change_bytes(const struct vhdx_log_change *change, uint8_t bytes[4096]);
