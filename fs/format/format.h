// SPDX-License-Identifier: Apache-2.0
// The disk format, version 1. All integers are little-endian, a block is 4096 bytes, addresses are
// block numbers over the whole volume (the device table says which LUN a range stands on).
//
//   block                                                       written by
//   0        boot area, 16 blocks: boot_signature.h, format_ticket.h
//   16       superblock                                         mkfs, feature switches
//   17       claim block                                        whoever uses the volume (rule 15)
//   18       initialised-AG map, one bit a group                allocator, journaled (rule 16)
//   ...
//   S        slot table: SLOT_BLOCKS blocks a slot              the slot's node, its fencers
//              +0 heartbeat  +1 mailbox  +2 slot state  +3 quota bucket  +4, +5 quota ledger
//              +6 fence history
//   272      superblock copy (1 MiB + 64 KiB)                   as the superblock
//   J        journals, journal_block_count a slot               the slot's node, its recoverer
//   A        allocation groups, 2^ag_block_shift blocks each    (the last may be shorter)
//              +0 header, then data and trees
//   last     superblock copy in the device's last whole block   as the superblock
//
// S, J, A stand in the superblock. Slots that were added later stand inside of groups, each with
// its journal behind it; the superblock says where. The slot table lies either wholly before or
// wholly behind the copy at 272. Copies stand at places that depend on nothing, so that a lost
// superblock is found without hints.
//
// Each metadata block begins with block_header_disk: it proves what it is, where it belongs, whose
// it is and which version (a Lamport clock) it has. format_id is random, made by mkfs and never
// changed; the UUID, which may change, stands in the superblock only (rule 7).
//
// Objects (inodes, allocation groups, slot states) carry the root node of a B+tree inside their own
// block; a small object is that block alone. See fs/tree/tree.h for the nodes.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "base/block/stripes.h"
#include "base/endian.h"

enum {
    FORMAT_VERSION = 1,
    FORMAT_BLOCK_SHIFT = 12,
    FORMAT_SUPERBLOCK_BLOCK = 16,
    FORMAT_CLAIM_BLOCK = 17,
    FORMAT_AG_MAP_BLOCK = 18,
    FORMAT_SUPERBLOCK_COPY_BLOCK = 272,
    FORMAT_LABEL_BYTES = 64, // the terminating 0 included
    FORMAT_NODE_NAME_BYTES = 64,
    FORMAT_SLOT_COUNT_MAX = 64,
    FORMAT_SLOT_COUNT_DEFAULT = 32,
    FORMAT_ADDED_WORDS = 25,     // what is left of the superblock's first 512 bytes
    FORMAT_ADDED_SLOTS_MAX = 25, // ... a word each, as long as further LUNs leave them
    FORMAT_FURTHER_LUNS_MAX = 12,
    FORMAT_LUN_STAMP_BLOCK = 12, // on each LUN (fs/format/lun_stamp.h)
    FORMAT_LUN_LABEL_BLOCK = 16, // on a further LUN, where others have their superblock
    FORMAT_LUN_DATA_BLOCK = 256, // ... from where on it holds blocks of the volume
    FORMAT_SLOT_BLOCKS = 8,
    FORMAT_AG_BLOCK_SHIFT_MIN = 10,      // 4 MiB
    FORMAT_AG_BLOCK_SHIFT_MAX = 28,      // 1 TiB
    FORMAT_AG_BLOCKS_MIN = 64,           // the last group may be short, but not shorter
    FORMAT_JOURNAL_BLOCKS_MIN = 2048,    // 8 MiB: see journal.md, "How small a journal may be"
    FORMAT_JOURNAL_BLOCKS_MAX = 1 << 20, // 4 GiB
    FORMAT_SUPERBLOCK_COUNT = 3,         // the copies included
    FORMAT_NAME_BYTES_MAX = 255,
    FORMAT_SYMLINK_BYTES_MAX = 4095,
};

#define FORMAT_FILE_BYTES_MAX     ((uint64_t)1 << 62)
// Extents of a file from these of its blocks on are no part of it: blocks that copies go to, and
// blocks that it gave up and that are still to be given back (docs/internals/clones.md).
#define FORMAT_FILE_SPARE_BLOCK   (FORMAT_FILE_BYTES_MAX >> FORMAT_BLOCK_SHIFT)
#define FORMAT_FILE_PAST_BLOCK    (FORMAT_FILE_SPARE_BLOCK + FORMAT_FILE_SPARE_BLOCK / 2)
// The last half of the places for spare blocks has those that are kept for the map's own nodes
// (fs/structures/map_reserve.h). To older releases they are spare blocks like the others.
#define FORMAT_FILE_RESERVE_BLOCK (FORMAT_FILE_SPARE_BLOCK + FORMAT_FILE_SPARE_BLOCK / 4)
#define FORMAT_FILE_BLOCKS_END    (FORMAT_FILE_SPARE_BLOCK * 2)
#define FORMAT_BLOCK_COUNT_MAX    ((uint64_t)1 << 48) // 1 EiB

// --- the header of every metadata block ------------------------------------------------------

enum block_type {
    BLOCK_TYPE_SUPERBLOCK = 1,
    BLOCK_TYPE_CLAIM = 2,
    BLOCK_TYPE_AG_MAP = 3,
    BLOCK_TYPE_HEARTBEAT = 4,
    BLOCK_TYPE_MAILBOX = 5,
    BLOCK_TYPE_SLOT_STATE = 6,
    BLOCK_TYPE_JOURNAL_HEADER = 7,
    BLOCK_TYPE_AG_HEADER = 8,
    BLOCK_TYPE_INODE = 9,
    BLOCK_TYPE_TREE_NODE = 10,
    BLOCK_TYPE_QUOTA_BUCKET = 11,
    BLOCK_TYPE_QUOTA_LEDGER = 12,
    BLOCK_TYPE_LUN_LABEL = 13,
    BLOCK_TYPE_LUN_TABLE = 14,
    BLOCK_TYPE_FENCE_HISTORY = 15,
};

#define BLOCK_MAGIC 0x53464e55u // "UNFS" as bytes 55 4e 46 53

struct block_header_disk {
    le32_t magic;          // 0   BLOCK_MAGIC
    le32_t checksum;       // 4   crc32c of the block with this field 0
    le16_t type;           // 8   enum block_type
    le16_t format_version; // 10  FORMAT_VERSION
    le32_t reserved0;      // 12
    uint8_t format_id[16]; // 16
    le64_t address;        // 32  this block's own number
    le64_t owner;          // 40  inode number, group number, slot number; 0 for the volume's
    le64_t version;        // 48  Lamport clock
    le64_t reserved1;      // 56
};
_Static_assert(sizeof(struct block_header_disk) == 64, "block header");

// --- superblock ------------------------------------------------------------------------------

// Incompatible features: a program that does not know a bit must not touch the volume.
enum {
    FEATURE_INCOMPAT_IN_PROGRESS = 1u << 0,  // mkfs or a tool of several steps was cut off
    FEATURE_INCOMPAT_PROTECTION = 1u << 1,   // inodes may have INODE_FLAGS_PROTECTING
    FEATURE_INCOMPAT_PROJECTS = 1u << 2,     // ... and a project, and INODE_FLAG_PROJECT_DOWN
    FEATURE_INCOMPAT_CLONES = 1u << 3,       // blocks may have several owners; the first clone's
    FEATURE_INCOMPAT_GROWN = 1u << 8,        // a group may say that it is shorter than its place
    FEATURE_INCOMPAT_ADDED_SLOTS = 1u << 9,  // some slots do not stand in the slot table
    FEATURE_INCOMPAT_LUNS = 1u << 10,        // the volume has further LUNs, or one is being added
    FEATURE_INCOMPAT_LUN_MOVES = 1u << 11,   // a LUN leaves the volume, or has left it
    FEATURE_INCOMPAT_STRIPES = 1u << 12,     // it is striped over its first LUNs
    FEATURE_INCOMPAT_INDIRECT = 1u << 13,    // one of its LUNs is no device, but a table
    FEATURE_INCOMPAT_BORROWING = 1u << 14,   // a reference tree may have nodes in other groups
    FEATURE_INCOMPAT_SHARED_MAPS = 1u << 15, // inodes may have INODE_FLAG_MAP_TREE
};
// Set by the first operation that needs them, so a copy of the superblock may lack them.
#define FEATURE_INCOMPAT_AT_FIRST_USE                                                              \
    ((uint64_t)FEATURE_INCOMPAT_CLONES | (uint64_t)FEATURE_INCOMPAT_BORROWING |                    \
     (uint64_t)FEATURE_INCOMPAT_SHARED_MAPS)
#define FEATURE_INCOMPAT_KNOWN                                                                     \
    ((uint64_t)FEATURE_INCOMPAT_PROTECTION | (uint64_t)FEATURE_INCOMPAT_PROJECTS |                 \
     (uint64_t)FEATURE_INCOMPAT_CLONES | (uint64_t)FEATURE_INCOMPAT_GROWN |                        \
     (uint64_t)FEATURE_INCOMPAT_ADDED_SLOTS | (uint64_t)FEATURE_INCOMPAT_LUNS |                    \
     (uint64_t)FEATURE_INCOMPAT_LUN_MOVES | (uint64_t)FEATURE_INCOMPAT_STRIPES |                   \
     (uint64_t)FEATURE_INCOMPAT_INDIRECT | (uint64_t)FEATURE_INCOMPAT_BORROWING |                  \
     (uint64_t)FEATURE_INCOMPAT_SHARED_MAPS)
// Read-only compatible: a program that does not know a bit may read the volume.
enum {
    FEATURE_RO_COMPAT_QUOTA_BLOCKS = 1u << 0, // every slot has a quota bucket and a ledger
    FEATURE_RO_COMPAT_QUOTAS = 1u << 1,       // ... whose sums are right, and limits are kept
};
#define FEATURE_RO_COMPAT_KNOWN                                                                    \
    ((uint64_t)FEATURE_RO_COMPAT_QUOTA_BLOCKS | (uint64_t)FEATURE_RO_COMPAT_QUOTAS)
// Compatible: a program that does not know a bit may use the volume, and leaves the bit as it is.
enum {
    FEATURE_COMPAT_SPREAD_COPIES = 1u << 0,       // superblock copies in groups (spread_copies.h)
    FEATURE_COMPAT_SHARED_MAPS_ALLOWED = 1u << 1, // a clone may set FEATURE_INCOMPAT_SHARED_MAPS
    FEATURE_COMPAT_LUN_IDENTITY = 1u << 2,        // device_id names the LUN (lun_identity.h)
};
#define FEATURE_COMPAT_KNOWN                                                                       \
    ((uint64_t)FEATURE_COMPAT_SPREAD_COPIES | (uint64_t)FEATURE_COMPAT_SHARED_MAPS_ALLOWED |       \
     (uint64_t)FEATURE_COMPAT_LUN_IDENTITY)

enum {
    SUPERBLOCK_STATE_NEEDS_FSCK = 1u << 0, // a repair was cut off: the volume is not mounted
    SUPERBLOCK_STATE_DAMAGED = 1u << 1, // a node has met damage: fsck.lunfs, at the next occasion
    SUPERBLOCK_STATES = SUPERBLOCK_STATE_NEEDS_FSCK | SUPERBLOCK_STATE_DAMAGED,
};

struct device_entry_disk {
    uint8_t device_id[16];   // 0   random, or see FEATURE_COMPAT_LUN_IDENTITY
    le64_t start_block;      // 16  first volume address on this LUN
    le64_t block_count;      // 24  0: entry unused
    le32_t stripe_lun_count; // 32  this one and those behind it; 0: not striped
    le32_t stripe_row_count; // 36  stripes on each; on this one they are its last MiBs
};
_Static_assert(sizeof(struct device_entry_disk) == 40, "device entry");

struct superblock_disk {
    struct block_header_disk header;     // 0    owner 0
    uint8_t uuid[16];                    // 64
    uint8_t label[FORMAT_LABEL_BYTES];   // 80   UTF-8, padded with 0
    le64_t feature_compat;               // 144
    le64_t feature_ro_compat;            // 152
    le64_t feature_incompat;             // 160
    le64_t block_count;                  // 168  of the volume
    le64_t slot_table_block;             // 176
    le64_t journal_block;                // 184  of slot 0
    le64_t ag_base_block;                // 192
    le64_t root_inode;                   // 200
    le64_t created_ns;                   // 208  wall clock
    le32_t slot_count;                   // 216
    le32_t journal_block_count;          // 220  of each slot
    le32_t ag_block_shift;               // 224
    le32_t ag_count;                     // 228
    le32_t ag_map_block_count;           // 232  blocks of the initialised-AG map
    le32_t device_count;                 // 236  LUNs
    le32_t protocol_version;             // 240  the cluster protocol all mounts speak
    le32_t state;                        // 244  SUPERBLOCK_STATE_*
    uint8_t hash_key[16];                // 248  of the directory hash, random
    struct device_entry_disk devices[1]; // 264  the first LUN
    le32_t added_slot_count;             // 304  of slot_count; the last ones
    // Low 16 bits: the number of the further LUN, from 1, whose data is on its way to the last one,
    // which holds nothing yet; 0: none. High 16 bits: how often LUNs were exchanged so.
    le32_t lun_moves; // 308
    // Added slots from the front: the first block of each. Further LUNs from the end, two words
    // each: the id in its label, and the volume's first block that stands on it. Between them 0.
    le64_t added[FORMAT_ADDED_WORDS]; // 312
    uint8_t reserved[4096 - 512];     // 512  a write that tears leaves one whole version
};
_Static_assert(sizeof(struct superblock_disk) == 4096, "superblock");
_Static_assert(offsetof(struct superblock_disk, reserved) == 512, "superblock");

// Tells on a further LUN which one it is. It names the volume by the header's format_id, and stands
// twice: the copy right behind it.
struct lun_label_disk {
    struct block_header_disk header; // 0    owner 0
    le64_t lun_id;                   // 64   random, never 0
    le64_t data_block;               // 72   FORMAT_LUN_DATA_BLOCK
    le64_t created_ns;               // 80   wall clock
    uint8_t reserved[4096 - 88];
};
_Static_assert(sizeof(struct lun_label_disk) == 4096, "LUN label");

// An indirect LUN (base/block/lun_table.h) has this bit in the superblock's word with its first
// block, and in the low bits of its id the address of its table. The others are random.
#define FORMAT_LUN_INDIRECT   ((uint64_t)1 << 63)
#define FORMAT_LUN_TABLE_MASK (((uint64_t)1 << 40) - 1)

enum {
    LUN_TABLE_COPIES = 2, // of each part, one behind the other
    LUN_TABLE_PARTS_MAX = 1024,
    LUN_TABLE_PART_PIECES = 166,
};

struct lun_piece_disk { // in the order of the LUN's blocks
    le64_t block_count;
    le64_t place; // 0: a hole
    le64_t aside;
};

// One part of a table. Parts that would have no piece are not written.
struct lun_table_disk {
    struct block_header_disk header;                     // 0    owner: the LUN's id
    le64_t room_inode;                                   // 64
    le64_t room_generation;                              // 72
    le32_t part_count;                                   // 80   that there is space for
    le32_t piece_count;                                  // 84   in all of them
    uint8_t reserved[24];                                // 88
    struct lun_piece_disk pieces[LUN_TABLE_PART_PIECES]; // 112
};
_Static_assert(sizeof(struct lun_table_disk) == 4096, "LUN table");

// --- claim, heartbeat, mailbox ---------------------------------------------------------------
//
// They are written in place while others read them, and a node may lose power in the middle. All
// that is not zero stands in their first 512 bytes: no sector is smaller, so a torn write leaves
// one whole version.

enum { FORMAT_SECTOR_BYTES_MIN = 512 };

enum claim_purpose {
    CLAIM_IDLE = 0,
    CLAIM_CLUSTER = 1,
    CLAIM_LOCAL = 2,
    CLAIM_FSCK = 3,
    CLAIM_MKFS = 4,
    CLAIM_TOOL = 5, // lunfs changes a volume that is not mounted
    CLAIM_PURPOSE_LAST = CLAIM_TOOL,
};

struct claim_disk {
    struct block_header_disk header;           // 0    version: counts the beats
    uint8_t holder[16];                        // 64   random, fresh for each try
    uint8_t cluster_id[16];                    // 80   of the corosync cluster; 0 if none
    le32_t purpose;                            // 96   enum claim_purpose
    le32_t beat_ms;                            // 100  how often the holder beats
    le64_t beat;                               // 104
    le64_t wall_ns;                            // 112
    uint8_t host_name[FORMAT_NODE_NAME_BYTES]; // 120
    uint8_t reserved[4096 - 184];
};
_Static_assert(sizeof(struct claim_disk) == 4096, "claim");
_Static_assert(offsetof(struct claim_disk, reserved) <= FORMAT_SECTOR_BYTES_MIN, "claim");

enum heartbeat_state {
    HEARTBEAT_FREE = 0, // never used, left cleanly, or recovered: the slot may be taken
    HEARTBEAT_JOINING = 1,
    HEARTBEAT_RUNNING = 2,
    HEARTBEAT_SUSPENDED = 3, // drained, no quorum; beats on
    HEARTBEAT_STOPPED = 4,   // drained for good, still to be recovered; ends a fencer's wait
};

// Feature bit in `boot_ns`: its low 32 bits are the writer's I/O bound in milliseconds, and the
// writer may renew a lease that has expired (rule 47). The bound is not in `reserved` because the
// fsck and the scrub of older releases report reserved bytes that are in use as damage.
#define HEARTBEAT_HAS_BOUND         (UINT64_C(1) << 63)
#define HEARTBEAT_IO_UNBOUNDED      UINT32_MAX
// Another one there: the writer knows FEATURE_INCOMPAT_BORROWING (rule 88). No clock reaches it.
#define HEARTBEAT_KNOWS_BORROWING   (UINT64_C(1) << 62)
// The same for FEATURE_INCOMPAT_SHARED_MAPS. Releases from 0.4.0 on set both.
#define HEARTBEAT_KNOWS_SHARED_MAPS (UINT64_C(1) << 61)

struct heartbeat_disk {
    struct block_header_disk header; // 0    owner: the slot
    le64_t incarnation;              // 64   raised at each mount in this slot
    le64_t beat;                     // 72   counts up
    le64_t lamport;                  // 80   no version above lamport + slack was given out
    le64_t boot_ns;                  // 88   of the writer, for people; HEARTBEAT_HAS_BOUND
    le64_t wall_ns;                  // 96
    le32_t state;                    // 104  enum heartbeat_state
    le32_t node_id;                  // 108  corosync's; 0: local mount
    le32_t lease_ms;                 // 112
    le32_t beat_ms;                  // 116
    uint8_t node_name[FORMAT_NODE_NAME_BYTES]; // 120
    uint8_t cluster_id[16];                    // 184
    le64_t recovered_incarnation;              // 200  the last one whose journal was replayed clean
    le64_t device_block_count;                 // 208  of the LUNs, as this node sees them
    le64_t lun_id;                             // 216  of the last one; 0: there is only one
    le32_t lun_epoch;                          // 224  how often LUNs were exchanged, as it knows
    uint8_t reserved[4096 - 228];
};
_Static_assert(sizeof(struct heartbeat_disk) == 4096, "heartbeat");
_Static_assert(offsetof(struct heartbeat_disk, reserved) <= FORMAT_SECTOR_BYTES_MIN, "heartbeat");

struct mailbox_disk {
    struct block_header_disk header; // 0    owner: the slot whose mailbox it is
    le64_t victim_incarnation;       // 64   who must end; 0: no note
    le64_t writer_incarnation;       // 72
    le32_t writer_slot;              // 80
    le32_t writer_node_id;           // 84
    le64_t wall_ns;                  // 88
    uint8_t reason[128];             // 96   for the victim's log
    uint8_t reserved[4096 - 224];
};
_Static_assert(sizeof(struct mailbox_disk) == 4096, "mailbox");
_Static_assert(offsetof(struct mailbox_disk, reserved) <= FORMAT_SECTOR_BYTES_MIN, "mailbox");

// --- trees -----------------------------------------------------------------------------------

// Keys order by kind, then major, then minor.
struct tree_key_disk {
    uint8_t kind; // enum item_kind
    uint8_t reserved[3];
    le32_t minor;
    le64_t major;
};
_Static_assert(sizeof(struct tree_key_disk) == 16, "tree key");

enum item_kind {
    ITEM_INLINE = 1,    // major 0: content of a small file; or a symlink's target
    ITEM_XATTR = 2,     // major: hash of the name; minor: collision << 16 | chunk
    ITEM_EXTENT = 3,    // major: first file block
    ITEM_DIRENT = 4,    // major: 55-bit hash of the name; minor: collision, 0 to 255
    ITEM_FREE = 5,      // major: first free block; in AG headers
    ITEM_ORPHAN = 6,    // major: inode number; in slot states
    ITEM_REFERENCE = 7, // major: first shared block; in AG headers
    ITEM_QUOTA = 8, // major: quota_key of the owner; in quota buckets (fs/format/format_quota.h)
    ITEM_DEBT = 9,  // major: a sequence number; in inodes with a map tree (fs/format/format_map.h)
    ITEM_KIND_LAST = ITEM_DEBT,
};

// A node, in a block of its own behind the block header, or embedded in an object's block. Slots
// grow up behind this header, the items' bytes grow down from the end of the node's area.
struct tree_node_disk {
    le16_t item_count; // 0
    le16_t heap_start; // 2  offset in the area of the lowest item byte
    le16_t heap_free;  // 4  bytes inside the heap that belong to no item
    uint8_t level;     // 6  0: leaf; else values are le64 block addresses of children
    uint8_t reserved0; // 7
    le64_t reserved1;  // 8
};
_Static_assert(sizeof(struct tree_node_disk) == 16, "tree node");

struct tree_slot_disk {
    struct tree_key_disk key; // 0
    le16_t offset;            // 16  of the value in the node's area
    le16_t length;            // 18
    le32_t reserved;          // 20
};
_Static_assert(sizeof(struct tree_slot_disk) == 24, "tree slot");

struct tree_block_disk {
    struct block_header_disk header; // 0   owner: the object whose tree it is
    uint8_t area[4096 - 64];         // 64  tree_node_disk, slots, heap
};
_Static_assert(sizeof(struct tree_block_disk) == 4096, "tree block");

enum { TREE_VALUE_BYTES_MAX = 1280 };

// --- values of tree items --------------------------------------------------------------------

enum {
    EXTENT_UNWRITTEN = 1u << 0,
    EXTENT_SHARED = 1u << 1, // others may own its blocks, too; never of an unwritten one
};

struct extent_disk { // ITEM_EXTENT
    le64_t start_block;
    le32_t block_count; // > 0
    le32_t flags;       // EXTENT_*
};
_Static_assert(sizeof(struct extent_disk) == 16, "extent");

struct dirent_disk { // ITEM_DIRENT
    le64_t inode;
    le64_t generation;
    uint8_t type; // DT_*, as readdir(3)
    uint8_t name_length;
    uint8_t name[]; // not terminated
} __attribute__((packed));
_Static_assert(sizeof(struct dirent_disk) == 18, "dirent");

struct xattr_disk { // ITEM_XATTR: chunk 0 has this in front, further chunks are value bytes alone
    le32_t value_length; // of all chunks
    uint8_t name_length;
    uint8_t reserved[3];
    uint8_t name[]; // with its namespace prefix ("user.x"), not terminated; then value bytes
};
_Static_assert(sizeof(struct xattr_disk) == 8, "xattr");

struct debt_disk { // ITEM_DEBT
    le64_t node;   // the shared node that was copied, of which the inode is still an owner
    le64_t
        paid_blocks;   // of that node's runs, from the first on: the copy is counted as their owner
    le64_t past_block; // past extents from this place on wait for the debt
};
_Static_assert(sizeof(struct debt_disk) == 24, "debt");

struct free_disk { // ITEM_FREE
    le64_t block_count;
};

struct orphan_disk { // ITEM_ORPHAN
    le64_t generation;
};

struct reference_disk { // ITEM_REFERENCE
    le64_t block_count;
    le64_t count;
};

// --- allocation groups -----------------------------------------------------------------------

enum { AG_RESERVE_MAX = 32 };

struct ag_header_disk {
    struct block_header_disk header; // 0    owner: the group's number
    le64_t block_count;              // 64   the header's own block included
    le64_t free_block_count;         // 72   in the free tree; the reserve is not free
    le32_t reserve_count;            // 80
    le32_t reserved0;                // 84
    le64_t reserved1[5];             // 88
    le64_t reserve[AG_RESERVE_MAX];  // 128  blocks kept for the growth of the group's own trees
    uint8_t free_root[1856];         // 384  embedded root: ITEM_FREE
    uint8_t reference_root[1856];    // 2240 embedded root: ITEM_REFERENCE
};
_Static_assert(sizeof(struct ag_header_disk) == 4096, "group header");
_Static_assert(offsetof(struct ag_header_disk, free_root) == 384, "group header");

// Bit g of the map is set once group g's header was written (rule 16).
struct ag_map_disk {
    struct block_header_disk header; // 0   owner 0
    uint8_t bits[4096 - 64];         // 64
};
_Static_assert(sizeof(struct ag_map_disk) == 4096, "group map");
enum { AG_MAP_BITS_PER_BLOCK = (4096 - 64) * 8 };

// --- inodes ----------------------------------------------------------------------------------

// An inode's number is the address of its block.
struct time_disk {
    le64_t seconds;     // signed, since 1970
    le32_t nanoseconds; // 0 to 999,999,999
} __attribute__((packed));
_Static_assert(sizeof(struct time_disk) == 12, "time");

enum {
    INODE_FLAG_ORPHAN = 1u << 0,    // stands on an orphan list: unlinked, or a truncate under way
    INODE_FLAG_IMMUTABLE = 1u << 1, // chattr +i: nothing of it changes, its names included
    INODE_FLAG_APPEND = 1u << 2,    // chattr +a: files only grow, directories only gain names
    INODE_FLAG_PROJECT_DOWN = 1u << 3, // chattr +P: what is made in the directory is of its project
    INODE_FLAG_MAP_TREE = 1u << 4,     // the file's extents are in the tree of `map_root`
    INODE_FLAG_MAP_DYING = 1u << 5,    // that tree is being freed, and is not in `block_count`
    INODE_FLAGS_PROTECTING = INODE_FLAG_IMMUTABLE | INODE_FLAG_APPEND,
};

struct inode_disk {
    struct block_header_disk header; // 0    owner: the inode's own number
    le64_t generation;               // 64   never 0; another at each reuse of the number
    le64_t size;                     // 72   bytes; of a directory: its number of entries
    le64_t block_count;              // 80   allocated to data and tree nodes
    le32_t mode;                     // 88   type and permissions, as stat(2)
    le32_t link_count;               // 92
    le32_t uid;                      // 96
    le32_t gid;                      // 100
    le32_t project_id;               // 104
    le32_t flags;                    // 108  INODE_FLAG_*
    le64_t rdev;                     // 112
    le64_t parent;                   // 120  of a directory
    struct time_disk accessed;       // 128
    struct time_disk modified;       // 140
    struct time_disk changed;        // 152
    struct time_disk created;        // 164
    le32_t orphan_slot;              // 176  whose list, if INODE_FLAG_ORPHAN
    le32_t xattr_count;              // 180
    le64_t truncate_size;            // 184  where a truncate under way ends
    uint8_t claim_export[16];        // 192  who runs or exports this disk (rule 12); 0: offered
    le64_t claim_generation;         // 208
    le32_t claim_node_id;            // 216
    le32_t reserved0;                // 220
    // All 0 without INODE_FLAG_MAP_TREE (fs/format/format_map.h).
    uint8_t map_root[64];    // 224  embedded root with one item at most
    le64_t unwritten_blocks; // 288  that the file owns below `counted_end`
    le64_t counted_end;      // 296  a file block; FORMAT_FILE_SPARE_BLOCK: all are counted
    le64_t released_end;     // 304  dying: unwritten extents of shared leaves below it are freed
    uint8_t reserved1[384 - 312]; // 312
    uint8_t root[3712];           // 384  embedded root of the inode's tree
};
_Static_assert(sizeof(struct inode_disk) == 4096, "inode");
_Static_assert(offsetof(struct inode_disk, root) == 384, "inode");

// --- slot state ------------------------------------------------------------------------------

struct slot_state_disk {
    struct block_header_disk header; // 0    owner: the slot
    le64_t reserved0[8];             // 64
    le64_t reserved1[32];            // 128
    uint8_t orphan_root[3712];       // 384  embedded root: ITEM_ORPHAN
};
_Static_assert(sizeof(struct slot_state_disk) == 4096, "slot state");

// --- decoded geometry ------------------------------------------------------------------------

struct geometry_lun {
    uint64_t id;
    uint64_t start_block; // the volume's first one that stands on it
};

// The superblock in host form: what all address arithmetic uses. Pure.
struct geometry {
    uint8_t format_id[16];
    uint8_t uuid[16];
    uint8_t hash_key[16];
    uint8_t device_id[16]; // of the volume's first LUN
    char label[FORMAT_LABEL_BYTES];
    uint64_t block_count;
    uint64_t slot_table_block;
    uint64_t journal_block;
    uint64_t ag_base_block;
    uint64_t root_inode;
    uint64_t created_ns;
    uint64_t feature_compat, feature_ro_compat, feature_incompat;
    uint32_t slot_count;
    uint32_t journal_block_count;
    uint32_t ag_block_shift;
    uint32_t ag_count;
    uint32_t ag_map_block_count;
    uint32_t protocol_version;
    uint32_t state;
    uint32_t added_slot_count;                    // the last ones of slot_count
    uint64_t added_slots[FORMAT_ADDED_SLOTS_MAX]; // where they begin; 0 behind the last one
    // LUNs behind the first one, one behind the other. The last one may begin at `block_count`:
    // then it is being added, and holds nothing yet.
    uint32_t further_lun_count;
    uint16_t moving_lun;    // number, from 1, of the one whose data moves to the last one; 0: none
    uint16_t lun_epoch;     // how often that was done
    uint64_t indirect_luns; // a bit for each of further_luns that is indirect
    uint32_t stripe_lun_count, stripe_row_count; // base/block/stripes.h; 0: not striped
    struct geometry_lun further_luns[FORMAT_FURTHER_LUNS_MAX];
};

// Of further LUN `lun`, numbered from 0.
static inline bool geometry_lun_is_indirect(const struct geometry *g, uint32_t lun)
{
    return (g->indirect_luns >> lun & 1) != 0;
}
// The id of the indirect LUN to which another one's data is on its way; 0: there is none.
static inline uint64_t geometry_indirect_target(const struct geometry *g)
{
    uint32_t last = g->further_lun_count - 1;
    return g->moving_lun != 0 && geometry_lun_is_indirect(g, last) ? g->further_luns[last].id : 0;
}

// Slots that mkfs made: they stand in the slot table.
static inline uint32_t geometry_table_slot_count(const struct geometry *g)
{
    return g->slot_count - g->added_slot_count;
}
// What an added slot takes: its blocks, and its journal behind them.
static inline uint64_t geometry_added_slot_blocks(const struct geometry *g)
{
    return FORMAT_SLOT_BLOCKS + (uint64_t)g->journal_block_count;
}

static inline uint64_t geometry_heartbeat_block(const struct geometry *g, uint32_t slot)
{
    uint32_t made = geometry_table_slot_count(g);
    return slot < made ? g->slot_table_block + (uint64_t)slot * FORMAT_SLOT_BLOCKS
                       : g->added_slots[slot - made];
}
static inline uint64_t geometry_mailbox_block(const struct geometry *g, uint32_t slot)
{
    return geometry_heartbeat_block(g, slot) + 1;
}
static inline uint64_t geometry_slot_state_block(const struct geometry *g, uint32_t slot)
{
    return geometry_heartbeat_block(g, slot) + 2;
}
static inline uint64_t geometry_journal_block(const struct geometry *g, uint32_t slot)
{
    uint32_t made = geometry_table_slot_count(g);
    return slot < made ? g->journal_block + (uint64_t)slot * g->journal_block_count
                       : g->added_slots[slot - made] + FORMAT_SLOT_BLOCKS;
}
static inline uint64_t geometry_ag_first_block(const struct geometry *g, uint32_t ag)
{
    return g->ag_base_block + ((uint64_t)ag << g->ag_block_shift);
}
// Of two blocks that lie in groups.
static inline bool geometry_is_same_ag(const struct geometry *g, uint64_t a, uint64_t b)
{
    return ((a - g->ag_base_block) ^ (b - g->ag_base_block)) >> g->ag_block_shift == 0;
}
// Blocks of group `ag`, its header included; the last group may be shorter.
uint64_t geometry_ag_block_count(const struct geometry *g, uint32_t ag);
// The group that holds `block`; false if it lies in none.
bool geometry_ag_of_block(const struct geometry *g, uint64_t block, uint32_t *ag);
// Whether [block, block + count) lies inside one group, its header excluded.
bool geometry_is_data_range(const struct geometry *g, uint64_t block, uint64_t count);
// The blocks behind the slot table, and behind the journals of its slots.
uint64_t geometry_slot_table_end(const struct geometry *g);
uint64_t geometry_journals_end(const struct geometry *g);
// How many blocks from `block` on, at most `count`, are all of added slots (*is_slots), or all not.
uint64_t geometry_added_slots_run(const struct geometry *g, uint64_t block, uint64_t count,
                                  bool *is_slots);
// Where the superblock and its copies stand.
void geometry_superblock_blocks(const struct geometry *g, uint64_t blocks[FORMAT_SUPERBLOCK_COUNT]);
// Blocks of the initialised-AG map that `ag_count` groups need.
uint32_t geometry_ag_map_block_count(uint32_t ag_count);
// Blocks of the volume on its first LUN: all, if it has no other.
uint64_t geometry_first_lun_blocks(const struct geometry *g);
// Of these, the ones that stand there at their own addresses: all that is not striped.
uint64_t geometry_head_blocks(const struct geometry *g);
struct stripes geometry_stripes(const struct geometry *g);
// How many further LUNs hold something of the volume: all but one that is being added.
uint32_t geometry_used_lun_count(const struct geometry *g);
// The volume's size as people know it: without the addresses of LUNs that have left.
uint64_t geometry_size_bytes(const struct geometry *g);
// 0, or -ERROR_SUPERBLOCK_GEOMETRY and, if `reason` is given, a constant sentence saying why.
int geometry_check(const struct geometry *g, const char **reason);

// --- encode, verify --------------------------------------------------------------------------

// What a block must say of itself to be accepted.
struct block_expectation {
    const uint8_t *format_id; // 16 bytes
    uint64_t address;
    uint64_t owner;
    enum block_type type;
};

// Fills the header of `block` (4096 bytes): everything but version and checksum.
void format_block_init(void *block, const struct block_expectation *is);
// Whether the checksum is right, whatever else the header says.
bool format_block_is_whole(const void *block);
// Sets version and checksum: the last thing before the block is written.
void format_block_seal(void *block, uint64_t version);
// 0, or -ERROR_BLOCK_*; the first check that failed. Reads 4096 bytes.
int format_block_verify(const void *block, const struct block_expectation *expected);
uint64_t format_block_version(const void *block);
// Names what the block was when it was last sealed. Two nodes can give a block the same version.
uint64_t format_block_stamp(const void *block);

// The same for a superblock at `address`, whatever its format_id: the header says it.
int format_superblock_verify(const struct superblock_disk *disk, uint64_t address);
// Host form of a superblock that was verified; checks its feature words, all of its geometry
// against itself, and what stands on the first LUN against the device's size in blocks. 0,
// -ERROR_SUPERBLOCK_FEATURE, -ERROR_SUPERBLOCK_IN_PROGRESS, -ERROR_SUPERBLOCK_GEOMETRY or
// -ERROR_VOLUME_SHRUNK. Unknown ro_compat features are no error: the caller must not write then.
// `geometry` is filled in any case, for messages.
int format_superblock_decode(const struct superblock_disk *disk, uint64_t device_block_count,
                             struct geometry *geometry);
// Fills all of `disk` but version and checksum.
void format_superblock_encode(struct superblock_disk *disk, const struct geometry *geometry,
                              uint64_t address);

// --- making objects --------------------------------------------------------------------------

// The FORMAT_SLOT_BLOCKS blocks of a free slot as mkfs makes them, sealed, with no quota blocks;
// `blocks` is zeroed.
void format_slot_init(uint8_t *blocks, const struct geometry *g, uint32_t slot, uint64_t version);
// An empty embedded root or the node area of a tree block, all of its bytes set.
void format_node_init(void *area, size_t area_bytes, uint8_t level);
// The header of a group nothing of which was used yet: block 0 is the header, the next
// AG_RESERVE_MAX blocks (half of the group at most) its reserve, then `used_count` blocks given
// out already, the rest free. Not sealed. Whoever initialises a group does it with this.
void format_ag_header_init(struct ag_header_disk *disk, const struct geometry *g, uint32_t ag,
                           uint64_t used_count);
// The first block behind header and reserve in a new group: where mkfs puts the root directory.
uint64_t format_ag_first_data_block(const struct geometry *g, uint32_t ag);
