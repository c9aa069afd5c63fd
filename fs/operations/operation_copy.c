// SPDX-License-Identifier: Apache-2.0
// Copying inside the volume: whole blocks get an owner more, the rest is read and written here, so
// that the data does not travel through the kernel and back, and no page of it is kept there.
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "fs/files/open_file.h"
#include "fs/operations/operation.h"

enum { PIECE_BYTES = 1 << 20 };

// Nobody can interrupt a copy, so it is done in parts of what a lane moves in some milliseconds.
static const uint64_t copy_bytes_max = 16 << 20;

// Less than what a write to shared blocks copies is copied at once.
static const uint64_t clone_bytes_min = 64 << 10;

struct copying {
    struct volume *volume;
    struct open_file *from, *to;
    uint64_t from_offset, to_offset, length;
    uint64_t done, copied; // bytes; of these by reading and writing
    uint8_t *buffer;
};

static ssize_t copy_piece(struct copying *c, size_t length)
{
    ssize_t bytes = operation_read(c->volume, c->from, c->from_offset + c->done, c->buffer, length);
    if (bytes > 0)
        bytes = operation_write(c->volume, c->to, c->to_offset + c->done, c->buffer, (size_t)bytes);
    if (bytes > 0)
        c->copied += (uint64_t)bytes;
    return bytes;
}

// Bytes, 0 if what comes next is to be copied.
static ssize_t clone_piece(struct copying *c)
{
    uint64_t from = c->from_offset + c->done, to = c->to_offset + c->done;
    if (from % BLOCK_BYTES != 0 || to % BLOCK_BYTES != 0 || c->length - c->done < clone_bytes_min)
        return 0;
    ssize_t cloned =
        operation_clone_range(c->volume, c->from, from, c->to, to, c->length - c->done);
    c->to->lacks_record |= cloned > 0;
    return cloned < 0 && error_is_check((int)cloned) ? 0 : cloned; // what is damaged may be read
}

// Up to where cloning may begin, if it ever may.
static size_t bytes_to_copy(const struct copying *c)
{
    uint64_t from = c->from_offset + c->done, left = c->length - c->done;
    uint64_t to_block = BLOCK_BYTES - from % BLOCK_BYTES;
    bool is_aligned = (c->from_offset - c->to_offset) % BLOCK_BYTES == 0;
    if (is_aligned && to_block < BLOCK_BYTES && left >= to_block + clone_bytes_min)
        return to_block;
    return left < PIECE_BYTES ? left : PIECE_BYTES;
}

// 0 or the error of the last piece.
static ssize_t copy(struct copying *c)
{
    while (c->done < c->length && c->copied < copy_bytes_max) {
        ssize_t piece = clone_piece(c);
        size_t asked = piece == 0 ? bytes_to_copy(c) : 0;
        if (piece == 0)
            piece = copy_piece(c, asked);
        if (piece < 0)
            return piece;
        c->done += (uint64_t)piece;
        // A short piece is the last one: where a file is copied behind its own end, more comes by
        // that.
        if ((size_t)piece < asked)
            return 0;
    }
    return 0;
}

ssize_t operation_copy(struct volume *volume, struct open_file *from, uint64_t from_offset,
                       struct open_file *to, uint64_t to_offset, uint64_t length)
{
    struct copying c = {
        .volume = volume,
        .from = from,
        .to = to,
        .from_offset = from_offset,
        .to_offset = to_offset,
        .length = length,
        .buffer = block_buffer_new(PIECE_BYTES + 2 * BLOCK_BYTES),
    };
    ssize_t result = copy(&c);
    free(c.buffer);
    return c.done > 0 ? (ssize_t)c.done : result;
}
