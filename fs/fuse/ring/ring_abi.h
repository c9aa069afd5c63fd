// SPDX-License-Identifier: Apache-2.0
// FUSE over io_uring as of protocol 7.46 (Linux 7.3), which is newer than <linux/fuse.h> of the
// distributions that lunfs is built on.
#pragma once

#include <liburing.h>
#include <linux/fuse.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum {
    RING_INIT_OVER_IO_URING = 1 << 9, // of the upper 32 feature bits
    RING_INIT_HAS_POOLS = 1 << 11,    // likewise
    RING_OPEN_ZERO_COPY = 1 << 8,
    RING_QUEUE_ZERO_COPY = 1,
    RING_ENTRY_ZERO_COPY = 1,
};

enum ring_operation { RING_REGISTER = 1, RING_COMMIT_AND_FETCH, RING_ADD_QUEUE, RING_ADD_POOL };

struct ring_command {
    uint64_t flags, commit_id;
    uint16_t queue, padding[3];
    union {
        struct {
            uint64_t address;
            uint32_t bytes, reserved;
        } pool;
        uint16_t buffer_index;
    };
};

struct ring_headers {
    union {
        struct fuse_in_header in;
        struct fuse_out_header out;
        char common[128];
    };
    union { // the request's first argument; the others are its payload
        struct fuse_read_in read;
        struct fuse_write_in write;
        struct fuse_lk_in lock;
        char argument[128];
    };
    uint64_t flags, commit_id;
    uint32_t payload_bytes, pool_offset;
    uint64_t reserved;
};

// `submission` is a zeroed entry of 128 bytes.
static inline void ring_command_prepare(struct io_uring_sqe *submission, int channel,
                                        enum ring_operation operation,
                                        const struct ring_command *command)
{
    submission->opcode = IORING_OP_URING_CMD;
    submission->fd = channel;
    submission->cmd_op = operation;
    memcpy((char *)submission + offsetof(struct io_uring_sqe, cmd), command, sizeof(*command));
}
