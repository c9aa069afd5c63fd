// SPDX-License-Identifier: Apache-2.0
// The operations of a history. The volume has space for all of them, so any error fails it.
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/allocator/allocator.h"
#include "fs/files/live_inode.h"
#include "fs/locks/lock_set.h"
#include "fs/maps/debt_batch.h"
#include "fs/operations/operation.h"
#include "fs/structures/map_tree.h"
#include "tests/sim/maps/maps_world.h"

enum { PATTERN_EXTENTS = 100, PATTERN_BLOCKS = 3 * PATTERN_EXTENTS };
enum { BARE_BLOCKS = 3 * FORMAT_MAP_COVERED_MAX }; // at the beginning: see maps_make_first

static void judge(struct maps_world *w, const struct maps_file *file, const char *what,
                  uint64_t number, int64_t result)
{
    w->tally.operations++;
    if (w->trace != NULL)
        fprintf(w->trace, "%12llu %s (inode %llu): %s %llu\n", (unsigned long long)w->world.now_ns,
                file->name, (unsigned long long)file->inode, what, (unsigned long long)number);
    if (result < 0)
        maps_fail(w, "%s: %s %llu: %s", file->name, what, (unsigned long long)number,
                  error_text((int)result));
}

static struct ring2_node *any_node(struct maps_world *w)
{
    return &w->nodes[maps_draw(w, w->node_count)];
}

// --- a file's life -------------------------------------------------------------------------------

static void create(struct maps_world *w, struct maps_file *file, struct volume *volume)
{
    static const struct credentials root = {.uid = 0};
    struct attributes made;
    file->is_synced = false;
    file->volume = volume;
    snprintf(file->name, sizeof(file->name), "file-%c", (char)('a' + (file - w->files)));
    CHECK(operation_create(volume, volume->geometry.root_inode, file->name, S_IFREG | 0600, 0,
                           &root, O_RDWR, &made, &file->open) == 0);
    file->inode = made.inode;
    file->stamps = memory_new(w->block_count * sizeof(*file->stamps));
}

void maps_close(struct maps_world *w, struct maps_file *file)
{
    if (file->open != NULL)
        judge(w, file, "close on", file->volume->slot, operation_release(file->volume, file->open));
    file->open = NULL;
}

static void open_on(struct maps_world *w, struct maps_file *file, struct volume *volume)
{
    if (file->volume != volume)
        maps_close(w, file);
    file->volume = volume;
    if (file->open == NULL)
        CHECK(operation_open(volume, file->inode, O_RDWR, &file->open) == 0);
}

static void sync_file(struct maps_world *w, struct maps_file *file)
{
    judge(w, file, "fsync on", file->volume->slot,
          operation_sync_file(file->volume, file->open, false));
    file->is_synced = true;
}

void maps_delete(struct maps_world *w, struct maps_file *file)
{
    struct volume *volume = any_node(w)->volume;
    file->is_synced = false;
    maps_close(w, file);
    judge(w, file, "unlink on", volume->slot,
          operation_unlink(volume, volume->geometry.root_inode, file->name));
    free(file->stamps);
    file->inode = 0;
}

// --- its blocks ----------------------------------------------------------------------------------

static void set_stamps(struct maps_file *file, uint64_t block, uint64_t count, uint32_t stamp)
{
    file->is_synced = false;
    for (uint64_t i = 0; i < count; i++)
        file->stamps[block + i] = stamp;
}

static void write_blocks(struct maps_world *w, struct maps_file *file, uint64_t block,
                         uint64_t count)
{
    uint8_t *data = block_buffer_new(count * BLOCK_BYTES);
    uint32_t stamp = ++w->stamp;
    for (uint64_t i = 0; i < count; i++)
        memcpy(data + i * BLOCK_BYTES, &stamp, sizeof(stamp));
    set_stamps(file, block, count, stamp);
    judge(
        w, file, "write at", block,
        operation_write(file->volume, file->open, block * BLOCK_BYTES, data, count * BLOCK_BYTES));
    free(data);
}

static void allocate(struct maps_world *w, struct maps_file *file, int mode, uint64_t block,
                     uint64_t count)
{
    set_stamps(file, block, mode != 0 ? count : 0, 0);
    judge(w, file, mode != 0 ? "zeros at" : "allocation at", block,
          operation_allocate(file->volume, file->open, mode | FALLOC_FL_KEEP_SIZE,
                             block * BLOCK_BYTES, count * BLOCK_BYTES));
}

static void resize(struct maps_world *w, struct maps_file *file, uint64_t block_count)
{
    struct attributes wanted = {.stat.st_size = (off_t)(block_count * BLOCK_BYTES)}, out;
    set_stamps(file, block_count, w->block_count - block_count, 0);
    judge(w, file, "size", block_count,
          operation_set_attributes(file->volume, file->inode, &wanted, SET_SIZE, &out));
}

static void read_block(struct maps_world *w, struct maps_file *file, uint64_t block)
{
    uint32_t *data = block_buffer_new(BLOCK_BYTES);
    judge(w, file, "read at", block,
          operation_read(file->volume, file->open, block * BLOCK_BYTES, data, BLOCK_BYTES));
    if (*data != file->stamps[block])
        maps_fail(w, "%s: block %llu reads %u, not %u", file->name, (unsigned long long)block,
                  *data, file->stamps[block]);
    free(data);
}

// In a clone, long extents then cover the unwritten ones of its source.
static void fill_beginning(struct maps_world *w, struct maps_file *file)
{
    uint64_t count = MIN(BARE_BLOCKS, w->block_count), block = maps_draw(w, count);
    if (maps_draw(w, 2) == 0)
        allocate(w, file, 0, 0, count);
    write_blocks(w, file, block, 1 + maps_draw(w, MIN(200, count - block)));
    sync_file(w, file);
    read_block(w, file, maps_draw(w, count));
}

static void scatter(struct maps_world *w, struct maps_file *file)
{
    static const int modes[] = {0, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};
    for (uint64_t left = 1 + maps_draw(w, 12); left > 0; left--) {
        uint64_t luck = maps_draw(w, 8), block = maps_draw(w, w->block_count);
        uint64_t count = 1 + maps_draw(w, luck < 3 && maps_draw(w, 4) == 0 ? 500 : 4);
        count = MIN(count, w->block_count - block);
        if (luck < 3)
            allocate(w, file, modes[luck], block, count);
        else
            write_blocks(w, file, block, count);
    }
}

// They lie in front of the extents, in the tree from which the map is cut.
static void add_attributes(struct maps_world *w, struct maps_file *file)
{
    static const char value[3000];
    for (uint64_t left = maps_draw(w, 4); left > 0; left--) {
        char name[] = "user.a";
        name[5] = (char)('a' + left);
        judge(w, file, "attribute", left,
              operation_set_xattr(file->volume, file->inode, name, value,
                                  maps_draw(w, sizeof(value)), 0));
    }
}

// --- clones --------------------------------------------------------------------------------------

static void copy_range(struct maps_world *w, struct maps_file *from, uint64_t from_block,
                       struct maps_file *to, uint64_t to_block, uint64_t count)
{
    open_on(w, from, to->volume);
    allocate(w, to, FALLOC_FL_PUNCH_HOLE, to_block, count);
    memcpy(to->stamps + to_block, from->stamps + from_block, count * sizeof(*to->stamps));
    judge(w, to, "copy to", to_block,
          operation_copy(to->volume, from->open, from_block * BLOCK_BYTES, to->open,
                         to_block * BLOCK_BYTES, count * BLOCK_BYTES));
}

// Also pays so many steps of its debts, as background work does that is interrupted.
static void look_at_map(struct maps_world *w, const struct maps_file *file, struct volume *volume,
                        uint64_t steps)
{
    struct debt_batch batch = {.phase = DEBTS_GATHERING};
    struct format_debt debt;
    struct map_node node;
    struct inode inode;
    LOCK_SET(set);
    CHECK(live_inode_acquire(&inode, &set, volume, file->inode, LOCK_EXCLUSIVE) == 0);
    if (steps == 0 && map_tree_find(&inode, 0, MAP_CHILD_MARKS, &node) == 0 && node.marks != 0) {
        w->tally.shared_clones++;
        w->tally.deep_clones += node.level >= 2;
        w->tally.indebted_clones += map_tree_oldest_debt(&inode, &debt) == 0;
    }
    for (int result = 0; steps > 0 && result == 0; steps--) {
        struct allocator_patience patience = {.level = 0};
        inode.patience = steps % 2 == 0 ? &patience : NULL;
        result = debt_batch_step(&batch, &inode);
        result = result == -EINPROGRESS && patience.awaited.type != 0 ? 0 : result;
        judge(w, file, "payment", steps, result == -ENOENT ? 0 : result);
    }
    debt_batch_end(&batch);
    live_inode_release(&inode, &set);
}

static void clone_file(struct maps_world *w, struct maps_file *from, struct maps_file *to)
{
    if (to->inode == 0)
        create(w, to, any_node(w)->volume);
    open_on(w, to, to->volume);
    to->is_synced = false;
    memcpy(to->stamps, from->stamps, w->block_count * sizeof(*to->stamps));
    judge(w, to, "clone of", from->inode, operation_clone(to->volume, from->inode, to->open));
    look_at_map(w, from, to->volume, 0);
    sync_file(w, to);
}

// A large map in few blocks: it repeats a pattern of data and holes.
void maps_make_first(struct maps_world *w, uint64_t extent_count)
{
    struct maps_file *first = &w->files[0], *pattern = &w->files[1];
    w->block_count = (extent_count / PATTERN_EXTENTS + 1) * PATTERN_BLOCKS;
    create(w, first, w->nodes[0].volume);
    create(w, pattern, first->volume);
    resize(w, first, w->block_count);
    add_attributes(w, first);
    write_blocks(w, pattern, 0, PATTERN_BLOCKS);
    for (uint64_t block = 0; block < PATTERN_BLOCKS; block += PATTERN_BLOCKS / PATTERN_EXTENTS)
        allocate(w, pattern, FALLOC_FL_PUNCH_HOLE, block, 1);
    for (uint64_t block = PATTERN_BLOCKS; block < w->block_count; block += PATTERN_BLOCKS)
        copy_range(w, pattern, 0, first, block, PATTERN_BLOCKS);
    maps_delete(w, pattern);
    // Whole leaves of unwritten extents, in which a clone has only holes.
    uint64_t bare_count = extent_count % 4 == 0 ? MIN(BARE_BLOCKS, w->block_count) : 0;
    if (bare_count > 0)
        allocate(w, first, FALLOC_FL_PUNCH_HOLE, 0, bare_count);
    for (uint64_t block = 0; block < bare_count; block += 2)
        allocate(w, first, 0, block, 1);
    scatter(w, first);
}

// --- one step ------------------------------------------------------------------------------------

static void step_of_two(struct maps_world *w, struct maps_file *file, struct maps_file *other)
{
    uint64_t luck = maps_draw(w, 8), count = 16 + maps_draw(w, PATTERN_BLOCKS - 16);
    uint64_t from = maps_draw(w, w->block_count - count), to = maps_draw(w, w->block_count - count);
    if (other->inode == 0 || luck == 0)
        clone_file(w, file, other);
    else if (luck == 1)
        copy_range(w, other, from, file, to, count);
    else
        maps_delete(w, other);
}

static void step_of_one(struct maps_world *w, struct maps_file *file)
{
    uint64_t luck = maps_draw(w, 16);
    if (luck == 0) {
        resize(w, file, w->block_count - maps_draw(w, MIN(w->block_count + 1, 1500)));
        resize(w, file, w->block_count);
    } else if (luck == 1) {
        environment_sleep(file->volume->environment, maps_draw(w, 6000000000));
    } else if (luck == 2) {
        maps_close(w, file);
    } else if (luck < 5) {
        look_at_map(w, file, file->volume, 1 + maps_draw(w, 24));
    } else if (luck < 8) {
        sync_file(w, file);
        maps_verify(w, any_node(w), file);
    } else if (luck == 8) {
        fill_beginning(w, file);
    } else {
        scatter(w, file);
        read_block(w, file, maps_draw(w, w->block_count));
    }
}

void maps_step(struct maps_world *w)
{
    struct maps_file *file = &w->files[maps_draw(w, MAPS_FILES)];
    struct maps_file *other = &w->files[maps_draw(w, MAPS_FILES)];
    if (file->inode == 0 || file->is_busy) {
        environment_sleep(w->nodes[0].volume->environment, 1000000);
        return;
    }
    other = other->is_busy || maps_draw(w, 2) == 0 ? file : other;
    file->is_busy = other->is_busy = true;
    w->steps_left--;
    open_on(w, file, maps_draw(w, 6) == 0 ? any_node(w)->volume : file->volume);
    if (other != file)
        step_of_two(w, file, other);
    else
        step_of_one(w, file);
    file->is_busy = other->is_busy = false;
}
