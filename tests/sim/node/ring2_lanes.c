// SPDX-License-Identifier: Apache-2.0
// Lanes: coroutines that go the way of a real lane (fs/lanes/lane.c) over the simulated disk.
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/lanes/pass.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/inode.h"
#include "tests/sim/node/ring2_attempt.h"

static struct ring2_handle *choose_handle(struct ring2_history *history)
{
    struct ring2_client *client = &history->clients[random_below(&history->random, RING2_CLIENTS)];
    struct ring2_handle *handle = &client->handles[random_below(&history->random, RING2_HANDLES)];
    return handle->open != NULL ? handle : NULL;
}

// One extent's part of the range, as a real lane does it; false: it is the core's.
static bool transfer(struct ring2_history *history, struct ring2_handle *handle, bool is_write,
                     uint64_t offset, void *buffer, size_t length, int *result)
{
    uint64_t volume_offset, run;
    struct block_device *device = history->nodes[handle->node].path;
    struct scheduler *scheduler = history->world.scheduler;
    struct pass *pass = open_file_pass(handle->open);
    if (!pass_translate(pass, is_write, offset, &volume_offset, &run) || run < length)
        return false;
    *result = is_write ? block_device_write(device, scheduler, volume_offset, buffer, length)
                       : block_device_read(device, scheduler, volume_offset, buffer, length);
    return true;
}

static void lane_read(struct ring2_history *history, unsigned lane, struct ring2_handle *handle,
                      uint64_t offset, uint64_t length)
{
    struct ring2_lane_read *read = &history->lane_reads[lane];
    struct pass *pass = open_file_pass(handle->open);
    char why[RING2_FAILURE_BYTES];
    int result = 0;
    uint8_t *buffer = block_buffer_new(length);
    uint64_t begin = ring2_read_begin(handle->file);
    if (pass_enter(pass, PASS_READ)) {
        *read = (struct ring2_lane_read){handle->open->inode, read->number + 1};
        bool served = transfer(history, handle, false, offset, buffer, length, &result);
        read->inode = NULL;
        pass_leave(pass);
        if (served && result == 0 && ring2_goes_on(history)) {
            history->result.lane_transfers++;
            ring2_did(history, RING2_ROW_read_lane);
            if (!ring2_check_read(handle->file, begin, offset, buffer, length, why, sizeof(why)))
                ring2_fail(history, "a lane: %s", why);
        }
    }
    ring2_read_end(handle->file);
    free(buffer);
}

static void lane_write(struct ring2_history *history, struct ring2_handle *handle, uint64_t offset,
                       uint64_t length)
{
    struct ring2_file *file = handle->file;
    struct pass *pass = open_file_pass(handle->open);
    int result = 0;
    if (!ring2_may_begin(file, RING2_WRITE, offset, offset + length))
        return;
    struct ring2_data_operation *operation =
        ring2_begin(file, RING2_WRITE, offset, offset + length);
    uint8_t *buffer = block_buffer_new(length);
    ring2_fill(buffer, file->id, operation->sequence, offset, length);
    bool served = false;
    if (pass_enter(pass, PASS_WRITE)) {
        if (file->is_protected)
            ring2_fail(history, "a lane writes to protected file %u", file->id);
        served = transfer(history, handle, true, offset, buffer, length, &result);
        pass_leave(pass);
    }
    free(buffer);
    if (!ring2_goes_on(history))
        return;
    history->result.lane_transfers += served;
    if (served)
        ring2_trace(history, "a lane of node %u: file %u: write of %llu at %llu", handle->node,
                    file->id, (unsigned long long)length, (unsigned long long)offset);
    if (served && result == 0) {
        ring2_end(file, operation, offset + length);
        ring2_did(history, RING2_ROW_write_lane);
    } else {
        ring2_void(file, operation);
    }
}

void ring2_lane_step(struct ring2_history *history, unsigned lane)
{
    struct ring2_handle *handle = choose_handle(history);
    uint64_t sector = history->nodes[0].path->sector_bytes;
    if (history->steps_under_way > 0 && operation_sync_volume(history->nodes[0].volume) != 0 &&
        ring2_goes_on(history))
        ring2_fail(history, "sync of the volume failed");
    if (handle == NULL || handle->open == NULL || handle->file->size < sector)
        return;
    uint64_t sectors = handle->file->size / sector;
    uint64_t first = random_below(&history->random, sectors);
    uint64_t count = 1 + random_below(&history->random, 16);
    if (count > sectors - first)
        count = sectors - first;
    handle->lane_users++;
    bool is_read_only = (handle->flags & O_ACCMODE) == O_RDONLY;
    if (is_read_only || random_one_in(&history->random, 3))
        lane_read(history, lane, handle, first * sector, count * sector);
    else
        lane_write(history, handle, first * sector, count * sector);
    handle->lane_users--;
}

// --- what they read ------------------------------------------------------------------------------

static bool has_past_blocks(struct volume *volume, uint64_t number)
{
    struct inode inode;
    uint64_t behind = 0;
    LOCK_SET(set);
    lock_set_add(&set, lock_name_inode(number), LOCK_SHARED);
    if (lock_set_acquire(&set, volume) != 0)
        return false;
    if (inode_load(&inode, volume, number) == 0) {
        if (extent_map_end(&inode, FORMAT_FILE_PAST_BLOCK, FORMAT_FILE_BLOCKS_END, &behind) != 0)
            behind = 0;
        inode_unload(&inode);
    }
    lock_set_release(&set);
    return behind > FORMAT_FILE_PAST_BLOCK;
}

void ring2_return_past(struct ring2_client *client, struct ring2_handle *handle)
{
    struct ring2_history *history = client->history;
    struct volume *volume = ring2_volume_of(client);
    struct open_inode *inode = handle->open->inode;
    struct ring2_lane_read before[RING2_LANES];
    memcpy(before, history->lane_reads, sizeof(before));
    if (!has_past_blocks(volume, handle->inode))
        return;
    handle->is_busy = true;
    past_blocks_return_unlocked(inode->volume, inode->number, UINT64_MAX);
    handle->is_busy = false;
    if (!ring2_goes_on(history) || has_past_blocks(volume, handle->inode))
        return;
    ring2_did(history, RING2_ROW_return_past);
    for (unsigned i = 0; i < RING2_LANES; i++) {
        const struct ring2_lane_read *now = &history->lane_reads[i];
        if (before[i].inode == inode && now->inode == inode && now->number == before[i].number)
            ring2_fail(history, "file %u: blocks that were given up went back beside a lane's read",
                       handle->file->id);
    }
}
