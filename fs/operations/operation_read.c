// SPDX-License-Identifier: Apache-2.0
// Reading what lanes cannot: holes, unwritten and inline content, and the first read after the
// right came to this node (which lets lanes do the rest). Where nodes write the file they read it
// under the right that lets the others go on (fs/operations/operation_together.c).
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/block/medium.h"
#include "base/cleanup.h"
#include "fs/data/data_io.h"
#include "fs/data/data_salvage.h"
#include "fs/data/file_inline.h"
#include "fs/files/file_map.h"
#include "fs/files/held_appends.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/lanes/pass_routes.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum { PIECES_MAX = 64 }; // on their way at once

struct reading {
    struct volume *volume;
    uint64_t inode, generation;
    uint64_t offset, end; // the bytes that are wanted
    struct data_piece pieces[PIECES_MAX];
    uint64_t file_blocks[PIECES_MAX];
    size_t piece_count;
};

static int salvage_pieces(const struct reading *reading)
{
    int result = 0;
    for (size_t i = 0; i < reading->piece_count && result == 0; i++) {
        struct file_piece at = {reading->inode, reading->generation, reading->file_blocks[i],
                                reading->pieces[i]};
        result = data_salvage_range(reading->volume, &at, reading->offset, reading->end);
    }
    return result;
}

static int read_pieces(struct reading *reading)
{
    int result = data_io_read(reading->volume, reading->pieces, reading->piece_count);
    if (medium_is_suspected(result))
        result = salvage_pieces(reading);
    reading->piece_count = 0;
    return result;
}

static int read_run(struct reading *reading, const struct extent *run, uint64_t block_count,
                    uint8_t *buffer)
{
    if (run->state != EXTENT_WRITTEN_RUN) {
        memset(buffer, 0, block_count * BLOCK_BYTES);
        return 0;
    }
    reading->file_blocks[reading->piece_count] = run->file_block;
    reading->pieces[reading->piece_count++] =
        (struct data_piece){run->volume_block, block_count, buffer};
    return reading->piece_count == PIECES_MAX ? read_pieces(reading) : 0;
}

// The whole blocks that have the range, into the buffer.
static int read_blocks(struct inode *inode, struct open_inode *open, uint64_t offset, size_t length,
                       uint8_t *buffer)
{
    struct reading reading = {.volume = inode->volume,
                              .inode = inode->number,
                              .generation = inode_generation(inode),
                              .offset = offset,
                              .end = offset + length};
    uint64_t first = offset / BLOCK_BYTES;
    uint64_t end = (offset + length + BLOCK_BYTES - 1) / BLOCK_BYTES;
    int result = 0;
    for (uint64_t block = first; result == 0 && block < end;) {
        struct extent run;
        result = file_map_lookup(inode, open, block, &run);
        if (result != 0)
            break;
        uint64_t count = run.block_count < end - block ? run.block_count : end - block;
        result = read_run(&reading, &run, count, buffer + (block - first) * BLOCK_BYTES);
        block += count;
    }
    // Also after an error: nothing may be left on its way.
    int last = read_pieces(&reading);
    return result != 0 ? result : last;
}

static int read_range(struct inode *inode, struct open_inode *open, uint64_t offset,
                      uint8_t *buffer, size_t length)
{
    int result = file_is_inline(inode);
    if (result == 1)
        return file_inline_read(inode, offset, buffer, length);
    if (result == 0)
        result = read_blocks(inode, open, offset, length, buffer);
    if (result == 0 && offset % BLOCK_BYTES != 0)
        memmove(buffer, buffer + offset % BLOCK_BYTES, length);
    if (result == 0)
        held_appends_overlay(open, offset, buffer, length);
    return result;
}

ssize_t operation_read_locked(struct open_file *file, struct inode *inode, uint64_t offset,
                              void *buffer, size_t length)
{
    struct open_inode *open = file->inode;
    uint64_t size = open_inode_size(open, inode);
    int result = open_inode_publish(open, inode, offset / BLOCK_BYTES,
                                    (offset + length + BLOCK_BYTES - 1) / BLOCK_BYTES);
    if (result != 0 || offset >= size || length == 0)
        return result;
    if (length > size - offset)
        length = size - offset;
    result = read_range(inode, open, offset, buffer, length);
    if (result != 0)
        return result;
    if ((file->flags & O_NOATIME) == 0)
        open_inode_note_read(open);
    return (ssize_t)length;
}

ssize_t operation_read(struct volume *volume, struct open_file *file, uint64_t offset, void *buffer,
                       size_t length)
{
    struct inode inode;
    bool is_shared = volume->journal != NULL && open_inode_has_rivals(file->inode);
    struct lock_set set = {.flags = is_shared ? LOCK_TO_WRITE_TOGETHER : 0};
    ssize_t result = live_inode_acquire(&inode, &set, volume, file->inode->number, LOCK_SHARED);
    if (result != 0)
        return result;
    result = operation_read_locked(file, &inode, offset, buffer, length);
    live_inode_release(&inode, &set);
    return result;
}

// This costs one more cluster lock than the content of an inode.
static ssize_t read_opened(struct volume *volume, uint64_t number, void *buffer, size_t capacity)
{
    struct open_file *file;
    int result = operation_open(volume, number, O_RDONLY | O_NOATIME, &file);
    if (result != 0)
        return result;
    CLEANUP_FREE void *blocks = block_buffer_new((capacity / BLOCK_BYTES + 1) * BLOCK_BYTES);
    ssize_t count = operation_read(volume, file, 0, blocks, capacity + 1);
    operation_release(volume, file);
    if (count > (ssize_t)capacity)
        return -EFBIG;
    if (count > 0)
        memcpy(buffer, blocks, (size_t)count);
    return count;
}

ssize_t operation_read_whole(struct volume *volume, uint64_t number, void *buffer, size_t capacity)
{
    const struct glimpse_question question = {.kind = LOOK_CONTENT, .inode = number};
    ssize_t result = look_at(volume, &question, buffer, capacity);
    return result == -EAGAIN ? read_opened(volume, number, buffer, capacity) : result;
}

static bool is_committed(const struct open_inode *open)
{
    struct journal_status status = {0};
    if (open->volume->journal != NULL)
        journal_status_get(open->volume->journal, &status);
    return open->ticket <= status.ticket_durable;
}

// Where other nodes write the file, its plain lock would stop them.
void operation_route_hole(struct volume *volume, struct open_file *file, uint64_t offset,
                          struct pass_routes *routes)
{
    struct open_inode *open = file->inode;
    struct inode inode;
    struct extent run;
    LOCK_SET(set);
    if (open_inode_has_rivals(open) ||
        live_inode_acquire(&inode, &set, volume, open->number, LOCK_SHARED) != 0)
        return;
    uint64_t block = offset / BLOCK_BYTES,
             size_blocks = open_inode_size(open, &inode) / BLOCK_BYTES;
    if (block < size_blocks && file_is_inline(&inode) == 0 &&
        file_map_lookup(&inode, open, block, &run) == 0 && run.state == EXTENT_HOLE &&
        open_inode_publish(open, &inode, block, block) == 0)
        pass_routes_add_hole(routes, &open->pass, block * BLOCK_BYTES,
                             MIN(run.block_count, size_blocks - block) * BLOCK_BYTES,
                             is_committed(open));
    live_inode_release(&inode, &set);
}
