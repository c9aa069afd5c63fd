// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/glimpse/glimpse_frame.h"

#include <string.h>

enum { GLIMPSE_MAGIC = 0x4d4c474c };

size_t glimpse_frame_bytes(const struct glimpse_frame *frame)
{
    return sizeof(struct glimpse_frame_wire) + (((size_t)frame->length + 7) & ~(size_t)7);
}

void glimpse_frame_encode(const struct glimpse_frame *frame, uint8_t *out)
{
    const struct glimpse_frame_wire wire = {
        .magic = le32_make(GLIMPSE_MAGIC),
        .type = le16_make((uint16_t)frame->type),
        .kind = le16_make(frame->kind),
        .id = le64_make(frame->id),
        .inode = le64_make(frame->inode),
        .value = le64_make(frame->value),
        .result = le32_make((uint32_t)frame->result),
        .length = le32_make(frame->length),
    };
    memset(out, 0, glimpse_frame_bytes(frame));
    memcpy(out, &wire, sizeof(wire));
    if (frame->length > 0)
        memcpy(out + sizeof(wire), frame->bytes, frame->length);
}

bool glimpse_frame_decode(const uint8_t *bytes, size_t length, struct glimpse_frame *frame)
{
    struct glimpse_frame_wire wire;
    if (length < sizeof(wire))
        return false;
    memcpy(&wire, bytes, sizeof(wire));
    *frame = (struct glimpse_frame){
        .type = (enum glimpse_frame_type)le16_get(wire.type),
        .kind = le16_get(wire.kind),
        .id = le64_get(wire.id),
        .inode = le64_get(wire.inode),
        .value = le64_get(wire.value),
        .result = (int32_t)le32_get(wire.result),
        .length = le32_get(wire.length),
        .bytes = bytes + sizeof(wire),
    };
    return le32_get(wire.magic) == GLIMPSE_MAGIC && glimpse_frame_bytes(frame) == length;
}
