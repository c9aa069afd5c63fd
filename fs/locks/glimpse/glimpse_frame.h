// SPDX-License-Identifier: Apache-2.0
// The frames of fs/locks/glimpse/glimpse.h. They share the lock links, and go only to nodes that
// offer cluster protocol 3.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/endian.h"

enum glimpse_frame_type {
    GLIMPSE_FRAME_WRITING = 1, // the sender writes `inode`; `value`: its unstored mtime in ns, or 0
    GLIMPSE_FRAME_CLOSED,      // it no longer does
    GLIMPSE_FRAME_QUESTION,    // `result`: the room for the answer; the bytes are a name
    GLIMPSE_FRAME_ANSWER,      // to the question with this `id`; `value`: the inode's generation
    GLIMPSE_FRAME_DECLINED,
};

// Followed by `length` bytes, and zeros up to a multiple of 8.
struct glimpse_frame_wire {
    le32_t magic;  // 0   "LGLM"
    le16_t type;   // 4   unknown ones are ignored
    le16_t kind;   // 6   of a question; unknown ones are declined
    le64_t id;     // 8
    le64_t inode;  // 16
    le64_t value;  // 24
    le32_t result; // 32  signed
    le32_t length; // 36
};
static_assert(sizeof(struct glimpse_frame_wire) == 40, "wire size");

struct glimpse_frame {
    enum glimpse_frame_type type;
    uint16_t kind;
    uint64_t id, inode, value;
    int32_t result;
    uint32_t length;
    const void *bytes;
};

size_t glimpse_frame_bytes(const struct glimpse_frame *frame);
// `out` has room for glimpse_frame_bytes.
void glimpse_frame_encode(const struct glimpse_frame *frame, uint8_t *out);
// False if it is no such frame, or is cut short. `frame->bytes` points into `bytes`.
bool glimpse_frame_decode(const uint8_t *bytes, size_t length, struct glimpse_frame *frame);
