// SPDX-License-Identifier: Apache-2.0
// Where files have space, and what the volume says of it: fallocate, lseek, copy_file_range,
// statfs.
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/falloc.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3_part.h"

struct mode {
    int mode;
    bool zeroes, grows;
    int expected;
    const char *what;
};

void ring3_space_allocate(struct ring3_client *client, struct ring3_handle *handle)
{
    static const struct mode modes[] = {
        {0, false, true, 0, "fallocate"},
        {FALLOC_FL_KEEP_SIZE, false, false, 0, "fallocate, keep size"},
        {FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, true, false, 0, "punch"},
        {FALLOC_FL_ZERO_RANGE, true, true, 0, "zero"},
        {FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, true, false, 0, "zero, keep size"},
        {FALLOC_FL_COLLAPSE_RANGE, false, false, -EOPNOTSUPP, "collapse"},
    };
    struct ring3_content *content = handle->object->content;
    struct ring3_part part = ring3_part_draw(client);
    const struct mode *mode = &modes[ring3_choose(client, sizeof(modes) / sizeof(modes[0]))];
    uint64_t offset = (uint64_t)part.first * RING3_CELL_BYTES;
    uint64_t length = (uint64_t)part.count * RING3_CELL_BYTES;
    struct ring3_act act;
    ring3_act_say_object(&act, handle->object);
    if (ring3_content_is_busy(content, part.first, part.count) ||
        !ring3_act_begin(&act, client, mode->what, true))
        return;
    if (mode->zeroes)
        ring3_content_change(content, act.change, part.first, part.count, 0);
    if (mode->grows && offset + length > ring3_size_of(content))
        ring3_cell_change(&content->size, act.change, offset + length);
    ring3_file_modified(&act, handle->object);
    int result =
        operation_allocate(ring3_act_volume(&act), handle->open, mode->mode, offset, length);
    enum ring3_answer answer = ring3_act_end(&act, result, mode->expected);
    if (answer == RING3_REFUSED)
        ring3_file_undo(&act, handle->object);
    if (answer == RING3_DONE && mode->expected != 0)
        ring3_act_wrong(&act, "it was done");
    ring3_size_end(&act, content);
}

// --- data and holes ------------------------------------------------------------------------------

static bool may_be_zero(const struct ring3_cell *cell, ring3_tick begin)
{
    uint64_t value;
    if (begin < cell->forgotten || cell->is_blind)
        return true;
    for (unsigned i = 0; ring3_cell_candidate(cell, begin, i, &value); i++) {
        if (value == 0)
            return true;
    }
    return false;
}

static bool may_all_be_zero(const struct ring3_content *content, ring3_tick begin, uint64_t from,
                            uint64_t to)
{
    // An append that finds a truncation undone can end beyond the cells of the model.
    for (uint64_t at = from; at < to && at / RING3_CELL_BYTES < RING3_FILE_CELLS;
         at += RING3_CELL_BYTES) {
        if (!may_be_zero(&content->cells[at / RING3_CELL_BYTES], begin))
            return false;
    }
    return true;
}

// No data is passed over, and a hole is one to the end of its block.
static const char *check_found(const struct ring3_content *content, ring3_tick begin, int whence,
                               uint64_t offset, off_t found)
{
    uint64_t size = ring3_size_of(content), at = (uint64_t)found;
    if (offset >= size)
        return found == -ENXIO ? NULL : "something is found behind the end";
    if (found == -ENXIO && whence == SEEK_DATA)
        return may_all_be_zero(content, begin, offset, size) ? NULL : "data is not found";
    if (found < 0 || at < offset || at > size || (whence == SEEK_DATA && at == size))
        return "what it found is not inside the file";
    if (whence == SEEK_DATA)
        return may_all_be_zero(content, begin, offset, at) ? NULL : "data is passed over";
    uint64_t end = (at / BLOCK_BYTES + 1) * BLOCK_BYTES;
    return may_all_be_zero(content, begin, at, end < size ? end : size) ? NULL : "data is a hole";
}

void ring3_space_seek(struct ring3_client *client, struct ring3_handle *handle)
{
    const struct ring3_content *content = handle->object->content;
    int whence = ring3_choose(client, 2) == 0 ? SEEK_DATA : SEEK_HOLE;
    uint64_t offset = ring3_choose(client, RING3_FILE_CELLS) * RING3_CELL_BYTES;
    struct ring3_act act;
    ring3_act_say_object(&act, handle->object);
    if (!ring3_act_begin(&act, client, whence == SEEK_DATA ? "SEEK_DATA" : "SEEK_HOLE", false))
        return;
    off_t found = operation_seek(ring3_act_volume(&act), handle->open, (off_t)offset, whence);
    enum ring3_answer answer = ring3_act_end(&act, found, found == -ENXIO ? -ENXIO : 0);
    if ((answer != RING3_DONE && answer != RING3_REFUSED) ||
        !ring3_cell_is_certain(&content->size) || act.deaths != client->ring3->deaths)
        return;
    const char *why = check_found(content, act.begin, whence, offset, found);
    if (why != NULL)
        ring3_act_wrong(&act, why);
}

// --- copies --------------------------------------------------------------------------------------

struct copy {
    struct ring3_handle *from, *to;
    struct ring3_part part; // of the target
    unsigned from_first;
    unsigned count; // that there is to copy
};

static unsigned cells_to_copy(const struct copy *copy, uint64_t source_size)
{
    unsigned cells = (unsigned)(source_size / RING3_CELL_BYTES);
    unsigned count = copy->from_first >= cells ? 0 : cells - copy->from_first;
    return count < copy->part.count ? count : copy->part.count;
}

// Only what the source has, and never onto itself.
static bool plan_copy(struct ring3_client *client, struct copy *copy)
{
    const struct ring3_object *source = copy->from->object, *target = copy->to->object;
    copy->part = ring3_part_draw(client);
    copy->from_first = (unsigned)ring3_choose(client, RING3_FILE_CELLS - copy->part.count + 1);
    copy->count = cells_to_copy(copy, ring3_size_of(source->content));
    bool overlaps = copy->part.first < copy->from_first + copy->part.count &&
                    copy->from_first < copy->part.first + copy->part.count;
    return (source != target || !overlaps) && ring3_cell_is_certain(&source->content->size) &&
           ring3_cell_is_certain(&target->content->size) &&
           ring3_content_is_known(source->content, copy->from_first, copy->count) &&
           !ring3_content_is_busy(target->content, copy->part.first, copy->part.count);
}

static void expect_copied(struct ring3_act *act, const struct copy *copy, unsigned count)
{
    struct ring3_object *target = copy->to->object;
    uint64_t end = (uint64_t)(copy->part.first + count) * RING3_CELL_BYTES;
    ring3_content_copy(target->content, act->change, copy->part.first, count,
                       copy->from->object->content, copy->from_first);
    if (count > 0 && end > ring3_size_of(target->content))
        ring3_cell_change(&target->content->size, act->change, end);
    ring3_file_modified(act, target);
}

struct bounds {
    unsigned least, most;
};

// The cells that a copy transfers, over all sizes that the source may have.
static struct bounds copy_bounds(const struct copy *copy)
{
    const struct ring3_cell *size = &copy->from->object->content->size;
    struct bounds bounds = {.least = UINT_MAX};
    uint64_t value;
    for (unsigned i = 0; ring3_cell_candidate(size, UINT64_MAX, i, &value); i++) {
        unsigned count = cells_to_copy(copy, value);
        bounds.least = count < bounds.least ? count : bounds.least;
        bounds.most = count > bounds.most ? count : bounds.most;
    }
    return bounds;
}

static bool is_within(struct bounds bounds, long bytes)
{
    return bytes % RING3_CELL_BYTES == 0 && bytes >= (long)bounds.least * RING3_CELL_BYTES &&
           bytes <= (long)bounds.most * RING3_CELL_BYTES;
}

// A node has died with unsynced changes of the source (ring3_model.h). The target must have what
// the source has after the recovery, so the source is read to find out which changes survived.
static void look_at_source(struct ring3_client *client, struct ring3_object *source,
                           struct ring3_part part)
{
    if (!ring3_cell_is_certain(&source->content->size) ||
        !ring3_content_is_known(source->content, part.first, part.count))
        ring3_look_part(client, source, part);
}

static void check_copied(struct ring3_act *act, const struct copy *copy, unsigned count)
{
    struct ring3_object *source = copy->from->object, *target = copy->to->object;
    look_at_source(act->client, source, (struct ring3_part){copy->from_first, copy->part.count});
    ring3_content_copy(target->content, act->change, copy->part.first, count, source->content,
                       copy->from_first);
    // A copy within one file may have changed that size, and an I/O error may shorten any copy.
    if (source != target && !act->life->had_errors &&
        !is_within(copy_bounds(copy), (long)count * RING3_CELL_BYTES))
        ring3_act_wrong(act, "its length does not match the size of the source");
}

static void run_copy(struct ring3_client *client, const struct copy *copy)
{
    struct ring3_object *target = copy->to->object;
    struct ring3_act act;
    ring3_act_say_object(&act, target);
    if (!ring3_act_begin(&act, client, "copy_file_range", true))
        return;
    long result = operation_copy(ring3_act_volume(&act), copy->from->open,
                                 (uint64_t)copy->from_first * RING3_CELL_BYTES, copy->to->open,
                                 (uint64_t)copy->part.first * RING3_CELL_BYTES,
                                 (uint64_t)copy->part.count * RING3_CELL_BYTES);
    struct bounds bounds = copy_bounds(copy);
    bool is_wrong = result >= 0 && !is_within(bounds, result);
    enum ring3_answer answer = ring3_act_end(&act, is_wrong ? -EIO : result, 0);
    unsigned count = answer == RING3_DONE ? (unsigned)(result / RING3_CELL_BYTES) : bounds.most;
    if (answer != RING3_REFUSED)
        expect_copied(&act, copy, count);
    ring3_size_end(&act, target->content);
    if (answer == RING3_DONE && act.deaths != client->ring3->deaths)
        check_copied(&act, copy, count);
}

void ring3_space_copy_from(struct ring3_client *client, struct ring3_handle *from,
                           struct ring3_handle *to)
{
    struct copy copy = {.from = from, .to = to};
    if (from->life == to->life && to->open != NULL && from->open != NULL &&
        plan_copy(client, &copy))
        run_copy(client, &copy);
}

void ring3_space_copy(struct ring3_client *client, struct ring3_handle *to)
{
    struct ring3_object *source =
        ring3_choose(client, 3) == 0 ? to->object : ring3_names_choose(client, RING3_FILE);
    if (source == NULL || source->inode == 0 || to->object->content->is_shared ||
        (to->flags & O_APPEND) != 0 || // the kernel refuses that
        !ring3_size_settle(client, source))
        return;
    struct ring3_handle *from = ring3_file_open(client, source, O_RDONLY);
    if (from == NULL)
        return;
    ring3_space_copy_from(client, from, to);
    ring3_file_close(client, from);
}

// --- clones --------------------------------------------------------------------------------------

// Of a source that nobody changes; into a file that has nothing, so that there is no state between
// the two.
static bool may_clone(const struct ring3_object *source, const struct ring3_object *target)
{
    return source != target && ring3_cell_is_certain(&source->content->size) &&
           ring3_cell_is_certain(&target->content->size) && ring3_size_of(target->content) == 0 &&
           ring3_content_is_known(source->content, 0, RING3_FILE_CELLS) &&
           !ring3_content_is_busy(target->content, 0, RING3_FILE_CELLS);
}

static void run_clone(struct ring3_client *client, struct ring3_object *source,
                      struct ring3_handle *to)
{
    struct ring3_object *target = to->object;
    struct ring3_act act;
    ring3_act_say_object(&act, target);
    if (!ring3_act_begin(&act, client, "clone", true))
        return;
    int result = operation_clone(ring3_act_volume(&act), source->inode, to->open);
    enum ring3_answer answer = ring3_act_end(&act, result, 0);
    if (answer == RING3_DONE)
        look_at_source(client, source, (struct ring3_part){0, RING3_FILE_CELLS});
    if (answer != RING3_REFUSED) {
        ring3_content_copy(target->content, act.change, 0, RING3_FILE_CELLS, source->content, 0);
        ring3_cell_change(&target->content->size, act.change, ring3_size_of(source->content));
        ring3_file_modified(&act, target);
    }
    if (answer != RING3_DONE || !ring3_cell_is_certain(&source->content->size))
        ring3_size_end(&act, target->content);
}

void ring3_space_clone_from(struct ring3_client *client, struct ring3_object *source,
                            struct ring3_handle *to)
{
    if (to->open != NULL && may_clone(source, to->object))
        run_clone(client, source, to);
}

void ring3_space_clone(struct ring3_client *client, struct ring3_handle *to)
{
    struct ring3_object *source = ring3_names_choose(client, RING3_FILE);
    if (source == NULL || source->inode == 0 || to->object->content->is_shared ||
        (to->flags & O_ACCMODE) == O_RDONLY || !ring3_size_settle(client, source))
        return;
    ring3_space_clone_from(client, source, to);
}

// --- the volume ----------------------------------------------------------------------------------

void ring3_space_look(struct ring3_client *client)
{
    struct ring3 *ring3 = client->ring3;
    struct statvfs space;
    struct ring3_act act = {.where = ""};
    if (!ring3_act_begin(&act, client, "statfs", false))
        return;
    int result = operation_statfs(ring3_act_volume(&act), &space);
    if (ring3_act_end(&act, result, 0) != RING3_DONE)
        return;
    if (ring3->block_count == 0)
        ring3->block_count = space.f_blocks;
    bool may_differ = ring3_grow_rest(ring3) != 0 || ring3->options.has_removal;
    if ((space.f_blocks != ring3->block_count && !may_differ) || space.f_bfree > space.f_blocks ||
        space.f_bavail > space.f_bfree || space.f_bsize != BLOCK_BYTES)
        ring3_act_wrong(&act, "its numbers contradict each other");
}
