// SPDX-License-Identifier: Apache-2.0
// Clones: a file without a name gets the content of another one, while lanes write there. What it
// has then it has for good: whoever writes to either file later, and whatever a crash takes away.
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/operations/clone_group.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/ring2_attempt.h"

enum { PLACES = 4, PLACE_BYTES = 64 << 10 }; // copied apart

bool ring2_is_about_clones(const struct ring2_history *history)
{
    return history->options.seed % 7 == 3;
}

static void wait_shortly(struct ring2_history *history)
{
    environment_sleep(&history->nodes[0].world_node.environment, 100000);
}

static struct ring2_handle *choose_source(struct ring2_client *client)
{
    struct ring2_handle *handle = &client->handles[ring2_choose(client, RING2_HANDLES)];
    return handle->open != NULL && handle->node == client->node ? handle : NULL;
}

// If the file has as many bytes.
static void write_inside(struct ring2_client *client, struct ring2_handle *handle, uint64_t offset,
                         uint64_t length)
{
    if (handle->file->size >= offset + length && (handle->flags & O_APPEND) == 0)
        ring2_write(client, handle, offset, length, false);
}

// False if there was no space for it.
static bool is_done(struct ring2_client *client, const char *what, long result, long expected)
{
    struct ring2_history *history = client->history;
    if (!ring2_goes_on(history))
        return false;
    history->result.operations++;
    if (result == -ENOSPC && ring2_no_space(history, client->node))
        return false;
    if (result != expected)
        ring2_fail(history, "client %u: %s answered %ld (%s)", client->number, what, result,
                   error_text((int)result));
    return result == expected;
}

// The clone shows what the source had at some moment since `begin`.
static bool adopt(struct ring2_client *client, const struct ring2_file *source, uint64_t begin,
                  struct ring2_file *file, struct open_file *open)
{
    uint64_t size = source->size;
    char why[RING2_FAILURE_BYTES];
    uint8_t *bytes = block_buffer_new(size + 2 * BLOCK_BYTES);
    long result = operation_read(ring2_volume_of(client), open, 0, bytes, size);
    bool is_good = is_done(client, "a read of the clone", result, (long)size);
    if (is_good && !ring2_check_read(source, begin, 0, bytes, size, why, sizeof(why))) {
        ring2_fail(client->history, "a clone: %s", why);
        is_good = false;
    }
    if (is_good) {
        file->origin = source;
        ring2_adopt(file, size, bytes);
    }
    free(bytes);
    return is_good;
}

static bool clone_to(struct ring2_client *client, const struct ring2_handle *source,
                     struct ring2_file *file, struct open_file *open)
{
    struct ring2_history *history = client->history;
    uint64_t begin = ring2_read_begin(source->file);
    int result = operation_clone(ring2_volume_of(client), source->inode, open);
    bool is_cloned =
        is_done(client, "a clone", result, 0) && adopt(client, source->file, begin, file, open);
    ring2_read_end(source->file);
    ring2_trace(history, "client %u: node %u: file %u is a clone of file %u: %d", client->number,
                client->node, file->id, source->file->id, result);
    if (is_cloned)
        ring2_did(history, RING2_ROW_clone);
    return is_cloned;
}

static void commit_under_cuts(struct ring2_client *client)
{
    struct ring2_history *history = client->history;
    history->steps_under_way++;
    if (ring2_goes_on(history) && operation_sync_volume(ring2_volume_of(client)) != 0 &&
        ring2_goes_on(history))
        ring2_fail(history, "sync of the volume failed");
    history->steps_under_way--;
}

// First copies of what is shared, which one commit makes the file's own, then writes in their
// place: so the clone shares data that no flush of the disk has made durable.
static void write_in_place(struct ring2_client *client, struct ring2_handle *source)
{
    for (int round = 0; round < 2 && ring2_goes_on(client->history); round++) {
        for (uint64_t i = 0; i < PLACES && ring2_goes_on(client->history); i++)
            write_inside(client, source, i * PLACE_BYTES, BLOCK_BYTES);
        if (round == 0)
            commit_under_cuts(client);
    }
}

// With a name it is found after a crash: what the commit of both leaves is looked at.
static void show(struct ring2_client *client, struct ring2_handle *handle)
{
    ring2_unnamed_link(client, handle);
    commit_under_cuts(client);
}

void ring2_clone(struct ring2_client *client, struct ring2_handle *handle)
{
    struct credentials who = {.uid = 1000, .gid = 100 + client->number};
    struct ring2_tree_node node = {.mode = S_IFREG | 0600, .uid = who.uid, .gid = who.gid};
    struct ring2_handle *source = choose_source(client);
    struct attributes made = {0};
    struct open_file *open = NULL;
    node.file = source != NULL ? ring2_history_new_file(client->history) : NULL;
    if (node.file == NULL)
        return;
    ring2_inherit(&client->tree.nodes[RING2_TREE_TOP], &node);
    handle->is_busy = true;
    int result = operation_create_unnamed(ring2_volume_of(client), client->top_inode, node.mode,
                                          &who, O_RDWR, &made, &open);
    node.inode = node.file->inode = made.inode;
    bool is_made = is_done(client, "a file for a clone", result, 0);
    if (is_made && ring2_is_about_clones(client->history))
        write_in_place(client, source);
    if (is_made && clone_to(client, source, node.file, open)) {
        ring2_handles_take(client, handle, open, node.file, made.inode, O_RDWR);
        handle->unnamed = node;
        handle->has_no_name = true;
        if (ring2_is_about_clones(client->history))
            show(client, handle);
    } else if (result == 0) {
        operation_release(ring2_volume_of(client), open);
    }
    handle->is_busy = false;
}

// --- two at one moment ---------------------------------------------------------------------------

struct pair {
    struct ring2_handle *source;
    uint64_t begin;
    struct open_file *open;
    struct attributes made;
};

static bool make_target(struct ring2_client *client, struct pair *pair)
{
    struct credentials who = {.uid = 0, .gid = 0};
    int result = operation_create_unnamed(ring2_volume_of(client), client->top_inode, 0600, &who,
                                          O_RDWR, &pair->made, &pair->open);
    return is_done(client, "a file for a clone", result, 0);
}

// The clone must be what the source was at some moment; `moment` becomes the span of these.
static void look_at_pair(struct ring2_client *client, const struct pair *pair,
                         struct ring2_moment *moment)
{
    const struct ring2_file *source = pair->source->file;
    char why[RING2_FAILURE_BYTES];
    uint8_t *bytes = block_buffer_new(source->size + 2 * BLOCK_BYTES);
    long result = operation_read(ring2_volume_of(client), pair->open, 0, bytes, source->size);
    if (is_done(client, "a read of the clone", result, (long)source->size)) {
        if (!ring2_check_read(source, pair->begin, 0, bytes, source->size, why, sizeof(why)))
            ring2_fail(client->history, "a clone: %s", why);
        ring2_narrow(source, bytes, source->size, moment);
    }
    free(bytes);
}

// Writes to one source after the other, as a data base does to its log and its table, as long as
// these are cloned.
struct writer {
    struct ring2_client *client;
    struct pair *pairs;
    bool is_to_end, has_ended;
};

static void write_in_turns(void *argument)
{
    struct writer *writer = argument;
    struct ring2_history *history = writer->client->history;
    for (unsigned i = 0; !writer->is_to_end && ring2_goes_on(history); i++) {
        write_inside(writer->client, writer->pairs[i % 2].source, 0, RING2_WORD_BYTES);
        wait_shortly(history);
    }
    writer->has_ended = true;
}

static int clone_beside_writer(struct ring2_client *client, struct pair pairs[2],
                               const struct clone_pair wanted[2])
{
    struct writer writer = {.client = client, .pairs = pairs};
    coroutine_start(client->history->world.scheduler, "writer to both", write_in_turns, &writer);
    int result = operation_clone_group(ring2_volume_of(client), wanted, 2);
    writer.is_to_end = true;
    while (!writer.has_ended)
        wait_shortly(client->history);
    return result;
}

static void clone_pairs(struct ring2_client *client, struct pair pairs[2])
{
    struct ring2_history *history = client->history;
    struct clone_pair wanted[2];
    struct ring2_moment moment = {0, UINT64_MAX};
    for (int i = 0; i < 2; i++)
        wanted[i] = (struct clone_pair){.from = pairs[i].source->inode, .to = pairs[i].made.inode};
    int result = clone_beside_writer(client, pairs, wanted);
    if (!is_done(client, "two clones", result, 0))
        return;
    for (int i = 0; i < 2; i++)
        look_at_pair(client, &pairs[i], &moment);
    if (ring2_goes_on(history) && moment.until_ns < moment.from_ns)
        ring2_fail(history,
                   "two clones are not of one moment: one has a write of %llu, the other "
                   "lacks one that had ended at %llu",
                   (unsigned long long)moment.from_ns, (unsigned long long)moment.until_ns);
    ring2_did(history, RING2_ROW_clone_group);
}

void ring2_clone_two(struct ring2_client *client)
{
    struct pair pairs[2] = {{.source = choose_source(client)}, {.source = choose_source(client)}};
    if (pairs[0].source == NULL || pairs[1].source == NULL ||
        pairs[0].source->file == pairs[1].source->file)
        return;
    for (int i = 0; i < 2; i++)
        pairs[i].begin = ring2_read_begin(pairs[i].source->file);
    if (make_target(client, &pairs[0]) && make_target(client, &pairs[1]))
        clone_pairs(client, pairs);
    for (int i = 0; i < 2; i++) {
        ring2_read_end(pairs[i].source->file);
        if (pairs[i].open != NULL)
            operation_release(ring2_volume_of(client), pairs[i].open);
    }
}
