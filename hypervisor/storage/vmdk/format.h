// SPDX-License-Identifier: Apache-2.0
// The headers of VMware's three kinds of sparse extents. All is little-endian, and positions and
// sizes are in sectors. Each kind finds a grain of data in two steps:
//
//   header ──► grain directory ──► grain table ──► grain
//
//                             entry     entries in a table   grain
//   hosted (Workstation)      32 bits   512                  usually 64 KiB
//   vmfsSparse (VMFS 5, NFS)  32 bits   4096                 usually 512 bytes
//   SEsparse (VMFS 6)         64 bits   4096                 4 KiB
//
// VMware's "Virtual Disk Format 5.0" describes the first two. SEsparse is not published: these are
// the facts that QEMU's block/vmdk.c and the measurements of the openvmfs project have established.
#pragma once

#include <stddef.h>

#include "base/endian.h"

#define VMDK_HOSTED_MAGIC       UINT32_C(0x564d444b) // "KDMV"
#define VMDK_COWD_MAGIC         UINT32_C(0x44574f43) // "COWD"
#define VMDK_SE_MAGIC           UINT32_C(0xcafebabe)
#define VMDK_SE_VOLATILE_MAGIC  UINT32_C(0xcafecafe)
#define VMDK_SE_VERSION         UINT64_C(0x200000001)
#define VMDK_DIRECTORY_AT_END   UINT64_MAX
#define VMDK_HOSTED_LINE_ENDS   "\n \r\n"
#define VMDK_HOSTED_NEEDED_BITS UINT32_C(0xffff0000) // flags that a reader must know

// --- hosted --------------------------------------------------------------------------------------

enum {
    VMDK_HOSTED_HAS_LINE_ENDS = 1,
    VMDK_HOSTED_HAS_ZERO_GRAINS = 4,
    VMDK_HOSTED_IS_COMPRESSED = 1 << 16,
    VMDK_HOSTED_HAS_MARKERS = 1 << 17,
    VMDK_HOSTED_TABLE_ENTRIES = 512,
    VMDK_HOSTED_DEFLATE = 1,
    VMDK_ENTRY_ZERO = 1, // in place of a grain's sector
};

struct __attribute__((packed)) vmdk_hosted_disk {
    le32_t magic;            //  0
    le32_t version;          //  4
    le32_t flags;            //  8
    le64_t capacity;         // 12
    le64_t grain;            // 20
    le64_t descriptor;       // 28
    le64_t descriptor_size;  // 36
    le32_t table_entries;    // 44
    le64_t second_directory; // 48
    le64_t directory;        // 56
    le64_t first_grain;      // 64
    uint8_t is_open;         // 72
    char line_ends[4];       // 73  a transfer in text mode changes them
    le16_t compression;      // 77
    uint8_t unused[433];     // 79
};

// In a stream-optimized extent, a marker precedes each grain and each piece of metadata.
enum { VMDK_STREAM_VERSION = 3, VMDK_STREAM_GRAIN_BYTES = 64 << 10 };
enum vmdk_marker { VMDK_MARKER_END, VMDK_MARKER_TABLE, VMDK_MARKER_DIRECTORY, VMDK_MARKER_FOOTER };

struct __attribute__((packed)) vmdk_marker_disk {
    le64_t sector; // of a grain on the disk; otherwise the sectors that follow the marker
    le32_t bytes;  // of a compressed grain, which begins at `type`; otherwise 0
    le32_t type;
};
enum { VMDK_GRAIN_HEAD_BYTES = offsetof(struct vmdk_marker_disk, type) };

// --- vmfsSparse ----------------------------------------------------------------------------------

enum { VMDK_COWD_FLAGS = 3, VMDK_COWD_TABLE_ENTRIES = 4096 };

struct __attribute__((packed)) vmdk_cowd_disk {
    le32_t magic;             //    0
    le32_t version;           //    4
    le32_t flags;             //    8
    le32_t capacity;          //   12
    le32_t grain;             //   16
    le32_t directory;         //   20
    le32_t directory_entries; //   24
    uint8_t unused[1620];     //   28
    le32_t is_open;           // 1648
    uint8_t unused_2[396];    // 1652
};

// --- SEsparse ------------------------------------------------------------------------------------

enum {
    VMDK_SE_GRAIN = 8,
    VMDK_SE_TABLE_SIZE = 64,
    VMDK_SE_TABLE_ENTRIES = 4096,
    VMDK_SE_ESXI_8 = 0x200,
    VMDK_SE_HAS_TABLE = 0x10000000, // the upper half of a directory entry; the lower is an index
};

// The top four bits of a table entry. The index of a stored grain has its low 12 bits next, and the
// others in bits 0 to 47.
enum vmdk_se_type { VMDK_SE_ABSENT, VMDK_SE_UNMAPPED, VMDK_SE_ZERO, VMDK_SE_STORED };

struct vmdk_se_disk {
    le64_t magic;           //   0
    le64_t version;         //   8
    le64_t capacity;        //  16
    le64_t grain;           //  24
    le64_t table_size;      //  32
    le64_t flags;           //  40
    le64_t variant;         //  48  0, or VMDK_SE_ESXI_8
    uint8_t reserved[24];   //  56
    le64_t volatile_header; //  80
    le64_t unused[5];       //  88  its size; the journal
    le64_t directory;       // 128
    le64_t directory_size;  // 136
    le64_t tables;          // 144
    le64_t unused_2[5];     // 152  their size; the free bitmap and the back map
    le64_t grains;          // 192
    le64_t grains_size;     // 200
    uint8_t padding[304];   // 208
};

struct vmdk_se_volatile_disk {
    le64_t magic;         //  0
    le64_t unused[2];     //  8
    le64_t needs_replay;  // 24  set while a VM has it open
    uint8_t padding[480]; // 32
};

_Static_assert(sizeof(struct vmdk_hosted_disk) == 512, "hosted header");
_Static_assert(sizeof(struct vmdk_cowd_disk) == 2048, "vmfsSparse header");
_Static_assert(sizeof(struct vmdk_se_disk) == 512, "SEsparse header");
_Static_assert(sizeof(struct vmdk_se_volatile_disk) == 512, "SEsparse volatile header");
