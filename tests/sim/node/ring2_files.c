// SPDX-License-Identifier: Apache-2.0
// Content: reads, writes, truncations, allocations, through the core.
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "fs/data/file_inline.h"
#include "fs/files/open_file.h"
#include "fs/format/format.h"
#include "fs/lanes/pass.h"
#include "fs/operations/operation.h"
#include "fs/structures/extent_map.h"
#include "tests/sim/node/ring2_history.h"

enum { TRANSFER_BYTES_MAX = 96 << 10 };

static struct volume *volume_of(const struct ring2_client *client)
{
    return client->history->nodes[client->node].volume;
}

static uint64_t choose(struct ring2_client *client, uint64_t bound)
{
    return random_below(&client->history->random, bound);
}

// A multiple of 8, often of 512 or 4096.
static uint64_t choose_place(struct random *random, uint64_t bound)
{
    static const uint64_t grains[] = {8, 8, 512, 4096, 4096};
    uint64_t grain = grains[random_below(random, 5)];
    return random_below(random, bound / grain + 1) * grain;
}

bool ring2_answered(struct ring2_client *client, const struct ring2_file *file, const char *what,
                    long result, long expected, bool frees)
{
    struct ring2_history *history = client->history;
    if (!ring2_goes_on(history))
        return false;
    history->result.operations++;
    ring2_trace(history, "client %u: node %u: file %u: %s: %ld", client->number, client->node,
                file->id, what, result);
    if (result == expected && frees)
        ring2_freed(history);
    if (result == expected)
        return true;
    if (frees || result != -ENOSPC || !ring2_no_space(history, client->node))
        ring2_fail(history, "client %u: file %u: %s answered %ld (%s), expected %ld",
                   client->number, file->id, what, result, error_text((int)result), expected);
    return false;
}

// --- read and write ------------------------------------------------------------------------------

static void trace_range(struct ring2_client *client, const struct ring2_file *file,
                        const char *what, uint64_t offset, uint64_t end)
{
    ring2_trace(client->history, "client %u: node %u: file %u: %s of %llu to %llu, size %llu",
                client->number, client->node, file->id, what, (unsigned long long)offset,
                (unsigned long long)end, (unsigned long long)file->size);
}

static void read_some(struct ring2_client *client, struct ring2_handle *handle)
{
    struct ring2_file *file = handle->file;
    uint64_t offset = choose_place(&client->history->random, RING2_FILE_BYTES_MAX - 8);
    uint64_t length = 8 + choose_place(&client->history->random, TRANSFER_BYTES_MAX - 8);
    uint64_t left = file->size > offset ? file->size - offset : 0;
    uint64_t expected = length < left ? length : left;
    uint8_t *buffer = block_buffer_new(length + 2 * BLOCK_BYTES);
    char why[RING2_FAILURE_BYTES];
    uint64_t begin = ring2_read_begin(file);
    ssize_t result = operation_read(volume_of(client), handle->open, offset, buffer, length);
    ring2_read_end(file);
    if (ring2_answered(client, file, "read", result, (long)expected, false)) {
        ring2_did(client->history, RING2_ROW_read);
        if (!ring2_check_read(file, begin, offset, buffer, expected, why, sizeof(why)))
            ring2_fail(client->history, "%s", why);
    }
    free(buffer);
}

// Where the next write goes: behind the end, inside, or behind a hole.
static uint64_t choose_offset(struct ring2_client *client, const struct ring2_file *file)
{
    uint64_t dice = choose(client, 10);
    if (dice < 5)
        return file->size;
    if (dice < 9 && file->size > 0)
        return choose_place(&client->history->random, file->size);
    return choose_place(&client->history->random, RING2_FILE_BYTES_MAX / 2);
}

static uint64_t choose_length(struct ring2_client *client)
{
    uint64_t dice = choose(client, 10);
    if (dice < 3)
        return 8 + choose(client, 80) * 8;
    if (dice < 6)
        return BLOCK_BYTES * (1 + choose(client, 4));
    return 8 + choose_place(&client->history->random, TRANSFER_BYTES_MAX - 8);
}

static void count_write(struct ring2_client *client, const struct ring2_handle *handle,
                        uint64_t offset, uint64_t length, uint64_t size)
{
    struct ring2_history *history = client->history;
    uint64_t end = offset + length;
    ring2_did(history, offset > size ? RING2_ROW_write_behind
                       : end > size  ? RING2_ROW_write_growing
                                     : RING2_ROW_write_inside);
    if (offset % BLOCK_BYTES != 0 || end % BLOCK_BYTES != 0)
        ring2_did(history, RING2_ROW_write_part);
    if (size <= FILE_INLINE_BYTES_MAX && end <= FILE_INLINE_BYTES_MAX)
        ring2_did(history, RING2_ROW_write_small);
    if ((handle->flags & O_APPEND) != 0)
        ring2_did(history, RING2_ROW_write_append);
}

void ring2_write(struct ring2_client *client, struct ring2_handle *handle, uint64_t offset,
                 uint64_t length, bool copies)
{
    struct ring2_file *file = handle->file;
    if ((handle->flags & O_APPEND) != 0)
        offset = file->size;
    uint64_t size = file->size;
    if ((handle->flags & O_ACCMODE) == O_RDONLY || offset + length > RING2_FILE_BYTES_MAX ||
        !ring2_may_begin(file, RING2_WRITE, offset, offset + length))
        return;
    trace_range(client, file, "write", offset, offset + length);
    struct ring2_data_operation *operation =
        ring2_begin(file, RING2_WRITE, offset, offset + length);
    uint8_t *buffer = block_buffer_new(length + 2 * BLOCK_BYTES);
    ring2_fill(buffer, file->id, operation->sequence, offset, length);
    handle->open->holds_appends = operation->sequence % 4 != 0;
    ssize_t result = copies && (handle->flags & O_APPEND) == 0
                         ? ring2_unnamed_copy(client, handle, offset, buffer, length)
                         : operation_write(volume_of(client), handle->open, offset, buffer, length);
    free(buffer);
    if (!ring2_goes_on(client->history))
        return;
    bool is_short = result > 0 && result % RING2_WORD_BYTES == 0 && client->history->is_nearly_full;
    if (is_short || ring2_answered(client, file, "write", result, (long)length, false)) {
        ring2_end(file, operation, offset + (uint64_t)result);
        count_write(client, handle, offset, (uint64_t)result, size);
    } else {
        ring2_void(file, operation);
    }
}

static void write_range(struct ring2_client *client, struct ring2_handle *handle, uint64_t offset,
                        uint64_t length)
{
    ring2_write(client, handle, offset, length, choose(client, 30) == 0);
}

static void write_some(struct ring2_client *client, struct ring2_handle *handle)
{
    uint64_t offset = choose_offset(client, handle->file);
    write_range(client, handle, offset, choose_length(client));
}

// So many extents that they do not go in one transaction.
static void write_comb(struct ring2_client *client, struct ring2_handle *handle)
{
    uint64_t end = 30 + choose(client, 34);
    if ((handle->flags & O_APPEND) != 0)
        return;
    for (uint64_t block = choose(client, 3); block < end && ring2_goes_on(client->history);
         block += 2)
        write_range(client, handle, block * BLOCK_BYTES, BLOCK_BYTES);
}

// --- size and holes ------------------------------------------------------------------------------

static void count_truncate(struct ring2_client *client, uint64_t size, uint64_t size_before)
{
    ring2_did(client->history, size == 0            ? RING2_ROW_truncate_to_nothing
                               : size < size_before ? RING2_ROW_truncate_down
                                                    : RING2_ROW_truncate_up);
}

static bool truncate_to(struct ring2_client *client, struct ring2_handle *handle, uint64_t size)
{
    struct ring2_file *file = handle->file;
    struct attributes wanted = {0}, out;
    uint64_t size_before = file->size;
    if (size > RING2_FILE_BYTES_MAX ||
        !ring2_may_begin(file, RING2_TRUNCATE, size, RING2_FILE_BYTES_MAX))
        return false;
    trace_range(client, file, "truncate", size, RING2_FILE_BYTES_MAX);
    struct ring2_data_operation *operation =
        ring2_begin(file, RING2_TRUNCATE, size, RING2_FILE_BYTES_MAX);
    wanted.stat.st_size = (off_t)size;
    int result =
        operation_set_attributes(volume_of(client), handle->inode, &wanted, SET_SIZE, &out);
    if (!ring2_goes_on(client->history))
        return false;
    if (!ring2_answered(client, file, "truncate", result, 0, size == 0)) {
        ring2_void(file, operation);
        return false;
    }
    ring2_end(file, operation, RING2_FILE_BYTES_MAX);
    count_truncate(client, size, size_before);
    return true;
}

static void truncate_some(struct ring2_client *client, struct ring2_handle *handle)
{
    uint64_t size = choose(client, 4) == 0
                        ? 0
                        : choose_place(&client->history->random, handle->file->size + (64 << 10));
    truncate_to(client, handle, size);
}

// Meanwhile lanes sync, so that commits fall between the steps.
static void truncate_many(struct ring2_client *client, struct ring2_handle *handle)
{
    uint64_t size = choose_place(&client->history->random, 20 << 10);
    write_comb(client, handle);
    if (!ring2_goes_on(client->history))
        return;
    bool is_rolling = ring2_extents_of(client, handle->inode, false) > EXTENT_MAP_STEP_MAX + 5;
    client->history->steps_under_way++;
    if (ring2_goes_on(client->history) && truncate_to(client, handle, size) && is_rolling)
        ring2_did(client->history, RING2_ROW_truncate_rolling);
    client->history->steps_under_way--;
}

struct allocation {
    int mode;
    enum ring2_data_kind kind;
    bool grows;
    enum ring2_row row;
    const char *name;
};

static void allocate_range(struct ring2_client *client, struct ring2_handle *handle,
                           const struct allocation *how, uint64_t offset, uint64_t end)
{
    struct ring2_file *file = handle->file;
    if (!ring2_may_begin(file, how->kind, offset, end))
        return;
    trace_range(client, file, how->name, offset, end);
    struct ring2_data_operation *operation = ring2_begin(file, how->kind, offset, end);
    operation->grows = how->grows;
    int result =
        operation_allocate(volume_of(client), handle->open, how->mode, offset, end - offset);
    if (!ring2_goes_on(client->history))
        return;
    if (ring2_answered(client, file, "fallocate", result, 0, false)) {
        ring2_end(file, operation, end);
        ring2_did(client->history, how->row);
    } else {
        ring2_void(file, operation);
    }
}

void ring2_unwrite(struct ring2_client *client, struct ring2_handle *handle)
{
    static const struct allocation zero = {FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, RING2_ZERO,
                                           false, RING2_ROW_zero_keep, "zero all"};
    if (handle->file->size > 0)
        allocate_range(client, handle, &zero, 0, handle->file->size);
}

static void allocate(struct ring2_client *client, struct ring2_handle *handle)
{
    static const struct allocation ways[] = {
        {0, RING2_ALLOCATE, true, RING2_ROW_allocate, "allocate"},
        {FALLOC_FL_KEEP_SIZE, RING2_ALLOCATE, false, RING2_ROW_allocate_keep,
         "allocate, keep size"},
        {FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, RING2_ZERO, false, RING2_ROW_punch, "punch"},
        {FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, RING2_ZERO, false, RING2_ROW_punch, "punch"},
        {FALLOC_FL_ZERO_RANGE, RING2_ZERO, true, RING2_ROW_zero, "zero"},
        {FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, RING2_ZERO, false, RING2_ROW_zero_keep,
         "zero, keep size"},
    };
    uint64_t dice = choose(client, sizeof(ways) / sizeof(ways[0]));
    uint64_t offset = choose_place(&client->history->random, RING2_FILE_BYTES_MAX / 2);
    uint64_t end = offset + 8 + choose_place(&client->history->random, TRANSFER_BYTES_MAX - 8);
    allocate_range(client, handle, &ways[dice], offset, end);
}

static void allocate_strangely(struct ring2_client *client, struct ring2_handle *handle)
{
    int result =
        operation_allocate(volume_of(client), handle->open, FALLOC_FL_COLLAPSE_RANGE, 0, 4096);
    if (ring2_answered(client, handle->file, "fallocate in another mode", result, -EOPNOTSUPP,
                       false))
        ring2_did(client->history, RING2_ROW_allocate_unknown);
}

// What lies before the data is a hole.
static void check_data(struct ring2_client *client, const struct ring2_file *file, uint64_t offset,
                       off_t data)
{
    uint64_t end = data >= 0 ? (uint64_t)data : file->size;
    for (uint64_t i = offset; i < end; i += RING2_WORD_BYTES) {
        if (file->now[i / RING2_WORD_BYTES] == 0)
            continue;
        ring2_fail(client->history, "file %u: no data from %llu to %lld, but there is", file->id,
                   (unsigned long long)offset, (long long)data);
        return;
    }
}

static void check_hole(struct ring2_client *client, const struct ring2_file *file, uint64_t offset,
                       off_t hole)
{
    uint64_t end = hole / BLOCK_BYTES * BLOCK_BYTES + BLOCK_BYTES;
    if (offset >= file->size && hole == -ENXIO)
        return;
    bool is_inside = hole >= (off_t)offset && hole <= (off_t)file->size;
    for (uint64_t i = (uint64_t)hole; is_inside && i < end && i < file->size; i += RING2_WORD_BYTES)
        is_inside = file->now[i / RING2_WORD_BYTES] == 0;
    if (!is_inside)
        ring2_fail(client->history, "file %u: no hole at %lld, behind %llu of %llu", file->id,
                   (long long)hole, (unsigned long long)offset, (unsigned long long)file->size);
}

static void seek(struct ring2_client *client, struct ring2_handle *handle)
{
    struct ring2_file *file = handle->file;
    uint64_t offset = choose_place(&client->history->random, RING2_FILE_BYTES_MAX - 8);
    bool is_data = choose(client, 2) == 0;
    off_t found = operation_seek(volume_of(client), handle->open, (off_t)offset,
                                 is_data ? SEEK_DATA : SEEK_HOLE);
    if (!ring2_goes_on(client->history))
        return;
    if (is_data)
        check_data(client, file, offset, found);
    else
        check_hole(client, file, offset, found);
    ring2_did(client->history, is_data ? RING2_ROW_seek_data : RING2_ROW_seek_hole);
}

static void look_at(struct ring2_client *client, struct ring2_handle *handle)
{
    struct attributes out;
    int result = operation_get_attributes(volume_of(client), handle->inode, &out);
    if (!ring2_answered(client, handle->file, "stat", result, 0, false))
        return;
    ring2_did(client->history, RING2_ROW_stat);
    if ((uint64_t)out.stat.st_size != handle->file->size)
        ring2_fail(client->history, "file %u: size %lld, expected %llu", handle->file->id,
                   (long long)out.stat.st_size, (unsigned long long)handle->file->size);
}

static void sync_file(struct ring2_client *client, struct ring2_handle *handle)
{
    struct ring2_file *file = handle->file;
    uint64_t mark = ring2_sync_mark(file), state = file->last_state;
    bool data_only = choose(client, 2) == 0;
    int result = operation_sync_file(volume_of(client), handle->open, data_only);
    if (!ring2_answered(client, file, "fsync", result, 0, false))
        return;
    ring2_did(client->history, data_only ? RING2_ROW_fdatasync : RING2_ROW_fsync);
    ring2_synced(file, mark);
    ring2_client_durable(client, state);
}

void ring2_files_step(struct ring2_client *client, struct ring2_handle *handle, bool is_unlinked)
{
    uint64_t dice = choose(client, 100), writes = client->history->result.operations;
    handle->is_busy = true;
    if (dice < 20)
        read_some(client, handle);
    else if (dice < 57)
        write_some(client, handle);
    else if (dice < 59)
        write_comb(client, handle);
    else if (dice < 69)
        truncate_some(client, handle);
    else if (dice < 70)
        truncate_many(client, handle);
    else if (dice < 82)
        allocate(client, handle);
    else if (dice < 83)
        allocate_strangely(client, handle);
    else if (dice < 86)
        seek(client, handle);
    else if (dice < 88)
        look_at(client, handle);
    else if (dice < 90)
        ring2_file_job(client, handle);
    else
        sync_file(client, handle);
    handle->is_busy = false;
    if (is_unlinked && dice >= 20 && dice < 59 && client->history->result.operations > writes)
        ring2_did(client->history, RING2_ROW_write_unlinked);
}
