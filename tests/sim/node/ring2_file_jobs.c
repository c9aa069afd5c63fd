// SPDX-License-Identifier: Apache-2.0
// What administrators have done to a file while it is in use: pieces joined, zeroes written where
// nothing was.
#include "base/block/block_device.h"
#include "base/runtime/coroutine.h"
#include "fs/operations/defragment.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/ring2_history.h"

static struct volume *volume_of(const struct ring2_client *client)
{
    return client->history->nodes[client->node].volume;
}

struct extent_count {
    unsigned all, unwritten;
};

static void count_extent(void *context, const struct extent_report *extent)
{
    struct extent_count *count = context;
    count->all++;
    count->unwritten += extent->is_unwritten;
}

unsigned ring2_extents_of(struct ring2_client *client, uint64_t inode, bool unwritten)
{
    struct extent_count count = {0, 0};
    int result = operation_list_extents(volume_of(client), inode, count_extent, &count);
    if (!ring2_goes_on(client->history))
        return 0;
    if (result != 0)
        ring2_fail(client->history, "a list of extents answered %d", result);
    ring2_did(client->history, RING2_ROW_list_extents);
    return unwritten ? count.unwritten : count.all;
}

static bool work(struct ring2_client *client, struct ring2_handle *handle, const char *name,
                 int (*step)(struct volume *volume, uint64_t inode, uint64_t *offset))
{
    struct ring2_history *history = client->history;
    uint64_t offset = 0;
    int result = 0;
    history->steps_under_way++;
    while (result == 0 && offset < OPERATION_FILE_END && ring2_goes_on(history))
        result = step(volume_of(client), handle->inode, &offset);
    history->steps_under_way--;
    return ring2_answered(client, handle->file, name, result, 0, false);
}

static int join(struct volume *volume, uint64_t inode, uint64_t *offset)
{
    struct defragment job = {.moves_shared = inode % 2 == 0};
    return operation_defragment(volume, inode, &job, offset);
}

static void defragment(struct ring2_client *client, struct ring2_handle *handle)
{
    unsigned before = ring2_extents_of(client, handle->inode, false);
    if (work(client, handle, "defragment", join) &&
        ring2_extents_of(client, handle->inode, false) < before)
        ring2_did(client->history, RING2_ROW_defragment);
}

// --- zeroes --------------------------------------------------------------------------------------

struct writer {
    struct ring2_client *client;
    struct ring2_handle *handle;
    bool has_ended;
};

// Whole blocks, one after the other: first writes, which go to the device without the file's lock.
static void write_first(void *argument)
{
    struct writer *writer = argument;
    uint64_t end = writer->handle->file->size / BLOCK_BYTES * BLOCK_BYTES;
    for (uint64_t at = 0; at < end && ring2_goes_on(writer->client->history); at += BLOCK_BYTES)
        ring2_write(writer->client, writer->handle, at, BLOCK_BYTES, false);
    writer->has_ended = true;
}

static void zero_unwritten(struct ring2_client *client, struct ring2_handle *handle)
{
    struct ring2_history *history = client->history;
    struct writer writer = {.client = client, .handle = handle};
    ring2_unwrite(client, handle);
    unsigned before = ring2_goes_on(history) ? ring2_extents_of(client, handle->inode, true) : 0;
    coroutine_start(history->world.scheduler, "first writer", write_first, &writer);
    environment_sleep(&history->nodes[0].world_node.environment, 1); // it is on its way
    bool is_done = work(client, handle, "zero what is unwritten", operation_zero);
    while (!writer.has_ended)
        environment_sleep(&history->nodes[0].world_node.environment, 100000);
    if (is_done && before > 0 && ring2_goes_on(history))
        ring2_did(history, RING2_ROW_zero_unwritten);
}

void ring2_file_job(struct ring2_client *client, struct ring2_handle *handle)
{
    if (random_one_in(&client->history->random, 2))
        defragment(client, handle);
    else
        zero_unwritten(client, handle);
}
