// SPDX-License-Identifier: Apache-2.0
#include "fs/files/held_appends.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/runtime/environment.h"
#include "base/sabotage.h"
#include "fs/data/data_io.h"
#include "fs/files/file_map.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/maps/map_debts.h"
#include "fs/structures/inode.h"
#include "fs/volume/volume.h"

enum {
    PIECE_BLOCKS = HELD_PIECE_BYTES / BLOCK_BYTES,
    RUNS_AT_ONCE = 32,
};

static const uint64_t pause_after_failure_ns = 60000000000;

static uint8_t *byte_at(struct held_buffer *buffer, uint64_t offset)
{
    return buffer->bytes + offset % HELD_BUFFER_BYTES;
}

// How many of `length` bytes from `offset` on follow each other in a buffer.
static size_t contiguous(uint64_t offset, size_t length)
{
    return MIN(length, HELD_BUFFER_BYTES - offset % HELD_BUFFER_BYTES);
}

// --- holding -------------------------------------------------------------------------------------

static struct held_buffer *find_free(const struct open_inode *open)
{
    const struct held_pool *pool = open->volume->held_pool;
    for (unsigned i = 0; pool != NULL && i < pool->usable_count; i++) {
        if (pool->buffers[i].inode == 0)
            return &pool->buffers[i];
    }
    return NULL;
}

bool held_appends_continue_at(const struct open_inode *open, uint64_t offset)
{
    return open->held != NULL && open->held->end == offset;
}

bool held_appends_can_begin(const struct open_inode *open)
{
    struct volume *volume = open->volume;
    return find_free(open) != NULL &&
           environment_boot_ns(volume->environment) >= volume->held_pool->paused_until_ns;
}

static bool begin_at(struct open_inode *open, uint64_t offset)
{
    struct held_buffer *buffer = find_free(open);
    if (buffer == NULL || !receipts_announce_held(open))
        return false;
    uint64_t begin = offset / BLOCK_BYTES * BLOCK_BYTES;
    memset(byte_at(buffer, begin), 0, offset - begin);
    buffer->generation = open->generation;
    buffer->begin = buffer->end = begin;
    buffer->inode = open->number;
    open->held = buffer;
    return true;
}

bool held_appends_add(struct open_inode *open, uint64_t offset, const void *data, size_t length,
                      uint64_t modified_ns)
{
    if (open->held == NULL && !begin_at(open, offset))
        return false;
    struct held_buffer *buffer = open->held;
    size_t first_part = contiguous(offset, length);
    CHECK(offset >= buffer->end && offset + length - buffer->begin <= HELD_BUFFER_BYTES);
    memcpy(byte_at(buffer, offset), data, first_part);
    memcpy(buffer->bytes, (const uint8_t *)data + first_part, length - first_part);
    buffer->modified_ns = modified_ns;
    buffer->end = offset + length;
    open_inode_grow_unrecorded(open, offset + length);
    open->recorded_size = open->size; // by the buffer
    open->written_changes++;
    return true;
}

void held_appends_overlay(const struct open_inode *open, uint64_t offset, void *buffer,
                          size_t length)
{
    struct held_buffer *held = open->held;
    if (held == NULL || SABOTAGE(memory_held_unseen))
        return;
    uint64_t end = MIN(offset + length, held->end);
    for (uint64_t at = MAX(offset, held->begin); at < end; at += contiguous(at, end - at))
        memcpy((uint8_t *)buffer + (at - offset), byte_at(held, at), contiguous(at, end - at));
}

void held_appends_discard(struct open_inode *open)
{
    if (open->held != NULL)
        open->held->inode = 0;
    open->held = NULL;
}

// --- storing -------------------------------------------------------------------------------------

// The run at `block`, up to `end_block` or the end of its piece. A snapshot of another node may
// share its leaf since the last worker ended (rule 94).
static int find_place(struct inode *inode, uint64_t block, uint64_t end_block, struct extent *run)
{
    int result = file_map_lookup(inode, NULL, block, run);
    if (result != 0)
        return result;
    if (run->state != EXTENT_UNWRITTEN_RUN || run->is_shared)
        return -ESTALE;
    end_block = MIN(end_block, (block / PIECE_BLOCKS + 1) * PIECE_BLOCKS);
    run->block_count = MIN(run->block_count, end_block - block);
    result = run->is_frozen ? map_debts_own_promised_leaf(inode, block) : 0;
    return result == -ENOSPC ? 0 : result; // the flush tries what else there is
}

static int write_pieces(struct open_inode *open, const struct data_piece *pieces, size_t count)
{
    struct volume *volume = open->volume;
    int result = open->holds_patiently ? data_io_write(volume, pieces, count)
                                       : data_io_write_impatiently(volume, pieces, count);
    if (result != 0)
        volume->held_pool->paused_until_ns =
            environment_boot_ns(volume->environment) + pause_after_failure_ns;
    return result;
}

// The first held blocks, at most up to `end_block`. They leave the buffer when their records are
// complete, so a worker that is killed in between has them stored twice.
static int store_some(struct open_inode *open, struct inode *inode, uint64_t end_block)
{
    struct held_buffer *buffer = open->held;
    struct extent runs[RUNS_AT_ONCE];
    struct data_piece pieces[RUNS_AT_ONCE];
    uint64_t block = buffer->begin / BLOCK_BYTES;
    size_t count = 0;
    for (; block < end_block && count < RUNS_AT_ONCE; block += runs[count++].block_count) {
        int result = find_place(inode, block, end_block, &runs[count]);
        if (result != 0)
            return result;
        pieces[count] = (struct data_piece){runs[count].volume_block, runs[count].block_count,
                                            byte_at(buffer, block * BLOCK_BYTES)};
    }
    if (SABOTAGE(memory_held_leaves_early))
        buffer->begin = block * BLOCK_BYTES;
    int result = write_pieces(open, pieces, count);
    if (result != 0)
        return result;
    for (size_t i = 0; i < count; i++)
        open_inode_add_appended(open, &runs[i], pieces[i].buffer, buffer->end);
    receipts_note_size(open);
    receipts_settle_all(open);
    buffer->begin = block * BLOCK_BYTES;
    return 0;
}

static int store_up_to(struct open_inode *open, struct inode *inode, uint64_t end_block)
{
    int result = 0;
    while (result == 0 && open->held->begin < end_block * BLOCK_BYTES)
        result = store_some(open, inode, end_block);
    return result;
}

int held_appends_make_room(struct open_inode *open, struct inode *inode)
{
    return open->held == NULL
               ? 0
               : store_up_to(open, inode, open->held->end / HELD_PIECE_BYTES * PIECE_BLOCKS);
}

int held_appends_store(struct open_inode *open, struct inode *inode)
{
    if (open->held == NULL)
        return 0;
    uint64_t end = open->held->end, end_block = howmany(end, BLOCK_BYTES);
    memset(byte_at(open->held, end), 0, end_block * BLOCK_BYTES - end);
    int result = store_up_to(open, inode, end_block);
    if (result == 0)
        held_appends_discard(open);
    return result;
}

// --- the next worker -----------------------------------------------------------------------------

static struct held_buffer *find_earlier(const struct open_inode *open)
{
    const struct held_pool *pool = open->volume->held_pool;
    for (unsigned i = 0; pool != NULL && i < pool->count; i++) {
        struct held_buffer *buffer = &pool->buffers[i];
        if (buffer->inode == open->number && buffer->generation == open->generation &&
            buffer->begin < buffer->end)
            return buffer;
    }
    return NULL;
}

// Another writer removes the flag, unless it has died too. Then the size or the map shows it.
int held_appends_restore(struct open_inode *open, struct inode *inode)
{
    struct held_buffer *buffer = find_earlier(open);
    if (buffer == NULL || SABOTAGE(memory_held_forgotten))
        return 0;
    if (buffer->begin % BLOCK_BYTES != 0 || buffer->end - buffer->begin > HELD_BUFFER_BYTES)
        return -EPROTO;
    if (!intent_flag_is_set(inode) || inode_size(inode) > buffer->begin)
        return -ESTALE;
    open->held = buffer;
    open->holds_patiently = true;
    open_inode_grow_unrecorded(open, MAX(buffer->end, open_inode_size(open, inode)));
    atomic_store(&open->pass.modified_ns, buffer->modified_ns);
    int result = held_appends_store(open, inode);
    open->held = NULL; // after an error it is for the next worker, or is forgotten
    return result;
}
