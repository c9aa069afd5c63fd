// SPDX-License-Identifier: Apache-2.0
#include "fs/cache/packed_block.h"

#include <stdint.h>
#include <string.h>

#include "base/memory.h"
#include "fs/format/format.h"

enum { LINES = 64, LINE_BYTES = BLOCK_BYTES / LINES };

struct packed_block {
    uint64_t kept; // a bit for each line that is not all zeroes
    uint8_t lines[][LINE_BYTES];
};

size_t packed_block_bytes(const struct packed_block *packed)
{
    return sizeof(*packed) + (size_t)__builtin_popcountll(packed->kept) * LINE_BYTES;
}

struct packed_block *packed_block_new(const void *bytes)
{
    const uint8_t *from = bytes;
    struct packed_block head = {0};
    for (size_t i = 0; i < LINES; i++)
        head.kept |= (uint64_t)!memory_is_zero(from + i * LINE_BYTES, LINE_BYTES) << i;
    struct packed_block *packed = memory_new(packed_block_bytes(&head));
    packed->kept = head.kept;
    for (size_t i = 0, count = 0; i < LINES; i++) {
        if (head.kept >> i & 1)
            memcpy(packed->lines[count++], from + i * LINE_BYTES, LINE_BYTES);
    }
    return packed;
}

void packed_block_unpack(const struct packed_block *packed, void *bytes)
{
    for (size_t i = 0, count = 0; i < LINES; i++) {
        if (packed->kept >> i & 1)
            memcpy((uint8_t *)bytes + i * LINE_BYTES, packed->lines[count++], LINE_BYTES);
    }
}
