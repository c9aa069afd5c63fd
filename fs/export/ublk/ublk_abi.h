// SPDX-License-Identifier: Apache-2.0
// The parts of the kernel's ublk interface that lunfs uses (Documentation/block/ublk.rst). They are
// declared here because <linux/ublk_cmd.h> of Linux 6.1 lacks most of them.
#pragma once

#include <assert.h>
#include <stdint.h>
#include <sys/ioctl.h>

#define UBLK_CONTROL_PATH "/dev/ublk-control"
#define UBLK_QUEUE_PREFIX "/dev/ublkc"
#define UBLK_BLOCK_PREFIX "/dev/ublkb"

enum { UBLK_SECTOR_SHIFT = 9, UBLK_SECTOR_BYTES = 1 << UBLK_SECTOR_SHIFT };

// --- commands to UBLK_CONTROL_PATH ---------------------------------------------------------------

struct ublk_command {
    uint32_t number; // of the device
    uint16_t queue;  // UINT16_MAX: none
    uint16_t buffer_bytes;
    uint64_t buffer;
    uint64_t value;
    uint64_t reserved;
};
static_assert(sizeof(struct ublk_command) == 32, "struct ublksrv_ctrl_cmd");

#define UBLK_GET_INFO       _IOR('u', 0x02, struct ublk_command)
#define UBLK_ADD            _IOWR('u', 0x04, struct ublk_command)
#define UBLK_START          _IOWR('u', 0x06, struct ublk_command)
#define UBLK_STOP           _IOWR('u', 0x07, struct ublk_command)
#define UBLK_SET_PARAMETERS _IOWR('u', 0x08, struct ublk_command)
#define UBLK_START_RECOVERY _IOWR('u', 0x10, struct ublk_command)
#define UBLK_END_RECOVERY   _IOWR('u', 0x11, struct ublk_command)
#define UBLK_GET_FEATURES   _IOR('u', 0x13, struct ublk_command)
#define UBLK_DELETE_ASYNC   _IOR('u', 0x14, struct ublk_command)
#define UBLK_UPDATE_SIZE    _IOWR('u', 0x15, struct ublk_command)

enum {
    UBLK_FEATURE_RECOVERY = 1 << 3,
    UBLK_FEATURE_REISSUE = 1 << 4,
    UBLK_FEATURE_USER_COPY = 1 << 7,
    UBLK_FEATURE_UPDATE_SIZE = 1 << 10,
    UBLK_FEATURE_AUTO_BUFFER = 1 << 11,
    UBLK_FEATURE_NO_PARTITION_SCAN = 1 << 18,
};

enum { UBLK_STATE_DEAD, UBLK_STATE_LIVE, UBLK_STATE_QUIESCED };

struct ublk_info {
    uint16_t queue_count, queue_depth, state, unused0;
    uint32_t request_bytes_max;
    uint32_t number;
    int32_t server_pid;
    uint32_t unused1;
    uint64_t features;
    uint64_t label; // the server's own; the kernel only stores it
    uint64_t unused2[3];
};
static_assert(sizeof(struct ublk_info) == 64, "struct ublksrv_ctrl_dev_info");

enum {
    UBLK_PARAMETERS_BASIC = 1 << 0,
    UBLK_PARAMETERS_DISCARD = 1 << 1,
    UBLK_PARAMETERS_ALIGNMENT = 1 << 4,
};
enum { UBLK_ATTRIBUTE_READ_ONLY = 1 << 0, UBLK_ATTRIBUTE_VOLATILE_CACHE = 1 << 2 };

// A kernel ignores the types and the trailing members that it does not know.
struct ublk_parameters {
    uint32_t bytes, types;
    // Basic:
    uint32_t attributes;
    uint8_t logical_shift, physical_shift, optimal_shift, minimal_shift;
    uint32_t request_sectors_max, chunk_sectors;
    uint64_t sectors, boundary_mask;
    // Discard:
    uint32_t discard_alignment, discard_granularity, discard_sectors_max, zero_sectors_max;
    uint16_t discard_segments_max, unused0;
    // Device numbers and zones:
    uint32_t unused1[12];
    // Alignment:
    uint32_t memory_alignment_mask, unused2;
};
static_assert(sizeof(struct ublk_parameters) == 120, "struct ublk_params, up to its member dma");

// --- commands to a device's UBLK_QUEUE_PREFIX node -----------------------------------------------

struct ublk_answer {
    uint16_t queue, tag;
    int32_t result; // bytes, or -errno
    uint64_t unused;
};
static_assert(sizeof(struct ublk_answer) == 16, "struct ublksrv_io_cmd");

#define UBLK_FETCH            _IOWR('u', 0x20, struct ublk_answer)
#define UBLK_COMMIT_AND_FETCH _IOWR('u', 0x21, struct ublk_answer)

// In the submission's address, beside the index of a registered buffer: if that index cannot be
// used, the request is delivered with UBLK_REQUEST_UNREGISTERED.
enum { UBLK_BUFFER_FALLBACK = 1 << 16 };

// The node maps an array of these, indexed by tag.
struct ublk_request {
    uint32_t operation_and_flags;
    uint32_t sectors;
    uint64_t first_sector;
    uint64_t unused;
};
static_assert(sizeof(struct ublk_request) == 24, "struct ublksrv_io_desc");

enum {
    UBLK_OPERATION_READ = 0,
    UBLK_OPERATION_WRITE = 1,
    UBLK_OPERATION_FLUSH = 2,
    UBLK_OPERATION_DISCARD = 3,
    UBLK_OPERATION_ZERO = 5,
    UBLK_OPERATION_MASK = 0xff,
    UBLK_REQUEST_NO_UNMAP = 1 << 15,
    UBLK_REQUEST_UNREGISTERED = 1 << 17,
};

// Where pread and pwrite on the node find the data of a request of the first queue.
static inline int64_t ublk_data_offset(uint16_t tag)
{
    return INT64_C(0x80000000) + ((int64_t)tag << 25);
}
