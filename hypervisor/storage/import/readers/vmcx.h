// SPDX-License-Identifier: Apache-2.0
// The .vmcx file of Hyper-V 2016 and later, as support/hvs_file/FORMAT.md of Microsoft's OpenVMM
// specifies it. Each checksum is a CRC-32 of its structure with that field zero.
//
//   0       header ─┬─► replay log
//   0x1000  header ─┘   the one with the higher sequence number counts
//   0x2000  object table ──► key tables, long values, further object tables
//
// A key table holds entries. Each is a node or a value of a tree, and names its parent by table
// and offset. The tree is that of the older XML configuration.
#pragma once

#include "base/endian.h"
#include "hypervisor/storage/import/readers/source_vm.h"

enum {
    VMCX_MAGIC = 0x01282014,
    VMCX_VERSION = 0x400,
    VMCX_SECOND_HEADER_AT = 0x1000,
    VMCX_OBJECTS_AT = 0x2000,
    VMCX_OBJECTS_MAGIC = 0x01110001,
    VMCX_LOG_MAGIC = 0x01110003,
    VMCX_KEYS_MAGIC = 2,
    VMCX_VALUE_IS_ELSEWHERE = 1, // a flag: the entry holds a vmcx_pointer_disk
};

enum vmcx_object { VMCX_NO_OBJECT, VMCX_OBJECT_TABLE, VMCX_KEY_TABLE };

enum vmcx_type {
    VMCX_FREE = 1,
    VMCX_SIGNED = 3,
    VMCX_UNSIGNED,
    VMCX_REAL,
    VMCX_STRING, // a 32-bit count of bytes, and UTF-16
    VMCX_BYTES,
    VMCX_FLAG,
    VMCX_NODE,
};

struct __attribute__((packed)) vmcx_header_disk {
    le32_t magic, checksum;  //  0
    le16_t sequence;         //  8
    le32_t version;          // 10
    uint8_t unused[12];      // 14
    le64_t log_offset;       // 26
    uint8_t more_unused[12]; // 34
};

struct vmcx_log_disk {
    le32_t magic, checksum, entry_count;
};

struct vmcx_objects_disk {
    le32_t magic, count; // the objects follow
};

struct __attribute__((packed)) vmcx_object_disk {
    uint8_t type;    //  0
    le32_t checksum; //  1
    le64_t offset;   //  5
    le32_t bytes;    // 13
    uint8_t flags;   // 17  they do not say whether it is in use
};

struct __attribute__((packed)) vmcx_keys_disk {
    le16_t magic, index, sequence;
    le32_t checksum; // the entries follow
};

struct __attribute__((packed)) vmcx_entry_disk {
    uint8_t type, flags;  //  0
    le32_t bytes;         //  2  up to the next entry
    le16_t parent_table;  //  6  0: it is at the top
    le32_t parent_offset; //  8
    le32_t checksum;      // 12  covers the name and the value too
    le32_t sequence;      // 16  orders the children of a node
    uint8_t name_bytes;   // 20  the name follows with a zero, and then the value
};

struct __attribute__((packed)) vmcx_pointer_disk {
    le32_t bytes;
    le64_t offset;
};

_Static_assert(sizeof(struct vmcx_header_disk) == 46 && sizeof(struct vmcx_object_disk) == 18 &&
                   sizeof(struct vmcx_keys_disk) == 10 && sizeof(struct vmcx_entry_disk) == 21,
               "the sizes on disk");

// source_read_vmcx without the checksums, which a fuzzer could not get past.
source_reader vmcx_read_unverified;
