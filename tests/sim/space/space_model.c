// SPDX-License-Identifier: Apache-2.0
// Operations on the disk as an export makes them, and what each may answer.
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/files/open_file.h"
#include "fs/files/past_blocks.h"
#include "fs/lanes/first_writes.h"
#include "fs/lanes/pass.h"
#include "fs/operations/operation.h"
#include "tests/sim/space/space_world.h"

enum { RUN_BLOCKS_MAX = 256, STALE_STRIDE = 61, STALE_BYTE = 0xee };

static const uint64_t second_ns = 1000000000;

static struct volume *owner(struct space_world *w)
{
    return w->nodes[0].volume;
}

// --- what may be refused -------------------------------------------------------------------------

static bool may_be_shared(const struct space_world *w)
{
    return w->snapshot_count > 0 || w->has_unfreed;
}

// Even the last margin is gone.
static bool may_lack_nodes(const struct space_world *w)
{
    return w->is_full && w->filled == ALLOCATOR_FOR_FREEING;
}

static bool has_hole(const struct space_world *w, uint64_t block, unsigned count)
{
    return memchr(&w->may_be_hole[block], true, count) != NULL;
}

// True if it was done.
static bool judge(struct space_world *w, const char *what, uint64_t block, int64_t result,
                  bool may_be_refused)
{
    w->tally.operations++;
    space_trace(w, "%s at %llu: %s", what, (unsigned long long)block,
                result < 0 ? error_text((int)result) : "done");
    if (result == -ENOSPC && may_be_refused) {
        w->tally.refusals++;
    } else if (result < 0) {
        space_fail(w, "%s at block %llu, on a volume that is %s: %s", what,
                   (unsigned long long)block, w->is_full ? "full" : "not full",
                   error_text((int)result));
    }
    return result >= 0;
}

// --- contents ------------------------------------------------------------------------------------

static uint32_t stamp_of(const uint8_t *bytes, uint64_t index)
{
    uint32_t stamp;
    memcpy(&stamp, bytes + index * BLOCK_BYTES, sizeof(stamp));
    return stamp;
}

// A refused change may have been made in part.
static void note_change(struct space_world *w, uint64_t block, unsigned count, uint32_t stamp,
                        bool is_done)
{
    uint8_t *bytes = is_done ? NULL : block_buffer_new((count + 2) * BLOCK_BYTES);
    if (!is_done)
        CHECK(operation_read(owner(w), w->open, block * BLOCK_BYTES, bytes,
                             (size_t)count * BLOCK_BYTES) == (ssize_t)count * BLOCK_BYTES);
    for (unsigned i = 0; i < count; i++) {
        if (is_done || stamp_of(bytes, i) == stamp)
            w->disk.stamps[block + i] = stamp;
    }
    free(bytes);
}

static void verify_file(struct space_world *w, struct volume *volume, const struct space_file *file)
{
    struct open_file *open;
    uint8_t *bytes = block_buffer_new((RUN_BLOCKS_MAX + 2) * BLOCK_BYTES);
    CHECK(operation_open(volume, file->inode, O_RDONLY, &open) == 0);
    for (uint64_t block = 0; block < w->block_count && space_goes_on(w); block++) {
        uint64_t index = block % RUN_BLOCKS_MAX;
        if (index == 0)
            CHECK(operation_read(volume, open, block * BLOCK_BYTES, bytes,
                                 (size_t)RUN_BLOCKS_MAX * BLOCK_BYTES) > 0);
        if (stamp_of(bytes, index) != file->stamps[block])
            space_fail(w, "block %llu of %s has %x instead of %x", (unsigned long long)block,
                       file->name, stamp_of(bytes, index), file->stamps[block]);
    }
    judge(w, "close", 0, operation_release(volume, open), false);
    free(bytes);
}

void space_verify(struct space_world *w)
{
    verify_file(w, owner(w), &w->disk);
    for (unsigned i = 0; i < w->snapshot_count; i++)
        verify_file(w, space_any_volume(w), &w->snapshots[i]);
}

// --- the disk ------------------------------------------------------------------------------------

static int create(struct space_world *w, struct volume *volume, struct space_file *file,
                  struct open_file **open)
{
    static const struct credentials root = {.uid = 0};
    struct attributes made = {0};
    snprintf(file->name, sizeof(file->name), "file-%u", ++w->stamp);
    int result = operation_create(volume, volume->geometry.root_inode, file->name, S_IFREG | 0600,
                                  0, &root, O_RDWR, &made, open);
    file->inode = made.inode;
    return result;
}

// What earlier files have left in the blocks.
static void leave_stale_bytes(void *context, const struct extent_report *extent)
{
    struct space_world *w = context;
    uint8_t stale[sizeof(uint32_t)];
    memset(stale, STALE_BYTE, sizeof(stale));
    for (uint64_t at = 0; at < extent->length; at += (uint64_t)STALE_STRIDE * BLOCK_BYTES)
        sim_disk_poke(w->lun, extent->volume_offset + at, stale, sizeof(stale));
}

void space_make_disk(struct space_world *w, bool is_thick, bool is_written)
{
    struct attributes wanted = {.stat.st_size = (off_t)(w->block_count * BLOCK_BYTES)}, out;
    w->disk.stamps = memory_new(w->block_count * sizeof(*w->disk.stamps));
    w->may_be_hole = memset(memory_new(w->block_count), !is_thick, w->block_count);
    CHECK(create(w, owner(w), &w->disk, &w->open) == 0);
    CHECK(operation_set_attributes(owner(w), w->disk.inode, &wanted, SET_SIZE, &out) == 0);
    if (is_thick) {
        uint64_t behind = space_draw(w, 2) * RUN_BLOCKS_MAX; // as a growing file has
        CHECK(operation_allocate(owner(w), w->open, FALLOC_FL_KEEP_SIZE, 0,
                                 (w->block_count + behind) * BLOCK_BYTES) == 0);
        CHECK(operation_list_extents(owner(w), w->disk.inode, leave_stale_bytes, w) == 0);
    }
    for (uint64_t block = 0; is_written && block < w->block_count; block += RUN_BLOCKS_MAX)
        space_write(w, block, RUN_BLOCKS_MAX);
    CHECK(operation_release(owner(w), w->open) == 0 && operation_sync_volume(owner(w)) == 0);
    w->open = NULL;
}

void space_open_disk(struct space_world *w, bool resumes)
{
    struct claim_wish wish = {
        .claim = {.node_id = 1, .export_id = {1}}, .resumes = resumes, .receipts = &w->receipts};
    wish.claim = resumes ? w->claim : wish.claim;
    CHECK(operation_open(owner(w), w->disk.inode, w->is_exported ? O_RDONLY : O_RDWR, &w->open) ==
          0);
    if (w->is_exported && judge(w, "export", 0, operation_claim(owner(w), w->open, &wish), false))
        w->claim = wish.claim;
}

void space_close_disk(struct space_world *w)
{
    bool has_died = volume_check(owner(w)) != 0;
    if (w->is_exported)
        operation_end_claim(w->open, has_died);
    int result = operation_release(owner(w), w->open);
    if (!has_died)
        judge(w, "close", 0, result, false);
    w->open = NULL;
}

static bool write_as_lane(struct space_world *w, uint64_t block, const uint8_t *data, size_t length)
{
    struct pass *pass = open_file_pass(w->open);
    struct first_write write;
    if (!pass_enter(pass, PASS_WRITE))
        return false;
    bool is_done = first_write_begin(pass, block * BLOCK_BYTES, length, &write);
    if (is_done) {
        CHECK(block_device_write(w->nodes[0].path, owner(w)->scheduler,
                                 write.volume_block * BLOCK_BYTES, data, length) == 0);
        is_done = first_write_end(pass, &write, crc32c(0, data, length));
    }
    pass_leave(pass);
    return is_done;
}

static int64_t write_once(struct space_world *w, uint64_t block, const uint8_t *data, size_t length)
{
    ssize_t result = (ssize_t)length;
    if (!write_as_lane(w, block, data, length))
        result = operation_write(owner(w), w->open, block * BLOCK_BYTES, data, length);
    if (result >= 0 && (size_t)result < length)
        result = -ENOSPC;
    return result >= 0 && w->is_exported ? operation_settle_file(owner(w), w->open) : result;
}

void space_write(struct space_world *w, uint64_t block, unsigned count)
{
    bool needs_space = may_be_shared(w) || has_hole(w, block, count);
    uint8_t *data = block_buffer_new((size_t)count * BLOCK_BYTES);
    uint32_t stamp = ++w->stamp;
    for (unsigned i = 0; i < count; i++)
        memcpy(data + (size_t)i * BLOCK_BYTES, &stamp, sizeof(stamp));
    int64_t result = write_once(w, block, data, (size_t)count * BLOCK_BYTES);
    bool is_done = judge(w, "write", block, result, w->is_full && needs_space);
    w->tally.full_writes += w->is_full && !needs_space;
    note_change(w, block, count, stamp, is_done);
    if (is_done)
        memset(&w->may_be_hole[block], false, count);
    free(data);
}

void space_discard(struct space_world *w, uint64_t block, unsigned count, bool keeps_blocks)
{
    int mode = FALLOC_FL_KEEP_SIZE | (keeps_blocks ? FALLOC_FL_ZERO_RANGE : FALLOC_FL_PUNCH_HOLE);
    bool may_be_refused = (may_be_shared(w) && w->is_full) ||
                          (keeps_blocks ? w->is_full && has_hole(w, block, count)
                                        : w->is_full && w->filled == ALLOCATOR_FOR_FREEING);
    int result = operation_allocate(owner(w), w->open, mode, block * BLOCK_BYTES,
                                    (uint64_t)count * BLOCK_BYTES);
    bool is_done = judge(w, keeps_blocks ? "zeroing" : "discard", block, result, may_be_refused);
    w->tally.full_frees += w->is_full && !may_be_refused && !keeps_blocks;
    if (w->is_exported) // also after a refusal, so that what is read now stays
        judge(w, "commit", block, operation_settle_file(owner(w), w->open), false);
    note_change(w, block, count, 0, is_done);
    if (!keeps_blocks || may_be_shared(w))
        memset(&w->may_be_hole[block], true, count);
}

void space_sync(struct space_world *w)
{
    judge(w, "fsync", 0, operation_sync_file(owner(w), w->open, true), false);
}

// Without this, a count that finds no node would only keep its blocks, and no request would fail.
void space_pay_debts(struct space_world *w)
{
    judge(w, "paying debts", 0, past_blocks_return_unlocked(owner(w), w->disk.inode, UINT64_MAX),
          w->is_full);
}

// --- snapshots -----------------------------------------------------------------------------------

void space_await_freeing(struct space_world *w)
{
    enum { SECONDS_MAX = 25 };
    struct ring2_node *node = &w->nodes[0];
    for (unsigned second = 0; second < (may_lack_nodes(w) ? 1 : SECONDS_MAX); second++) {
        for (unsigned i = 0; i < w->node_count; i++)
            operation_reclaim(w->nodes[i].volume);
        CHECK(ring2_count_orphans(node) == 0);
        if (node->orphan_count == 0)
            break;
        environment_sleep(owner(w)->environment, second_ns);
    }
    w->has_unfreed = node->orphan_count > 0;
    if (w->has_unfreed && !may_lack_nodes(w))
        space_fail(w, "a deleted file is not freed on a volume that is %s",
                   w->is_full ? "full" : "not full");
}

// As `lunfs snapshot delete` does it.
static void delete_file(struct space_world *w, const struct space_file *file)
{
    struct volume *volume = space_any_volume(w);
    uint64_t directory = volume->geometry.root_inode;
    judge(w, "rename", 0, operation_rename(volume, directory, file->name, directory, "x", 0),
          false);
    judge(w, "deletion", 0, operation_unlink(volume, directory, "x"), false);
    w->tally.full_frees += w->is_full;
    space_await_freeing(w);
    CHECK(operation_sync_volume(volume) == 0);
}

void space_snapshot(struct space_world *w)
{
    struct volume *volume = space_any_volume(w);
    struct space_file *file = &w->snapshots[w->snapshot_count];
    struct open_file *open;
    if (w->snapshot_count == SPACE_SNAPSHOTS_MAX ||
        !judge(w, "create", 0, create(w, volume, file, &open), w->is_full))
        return;
    bool is_done =
        judge(w, "snapshot", 0, operation_clone(volume, w->disk.inode, open), w->is_full);
    CHECK(operation_release(volume, open) == 0 && operation_sync_volume(volume) == 0);
    if (!is_done) {
        delete_file(w, file);
        return;
    }
    size_t bytes = w->block_count * sizeof(*file->stamps);
    file->stamps = memcpy(memory_new(bytes), w->disk.stamps, bytes);
    w->snapshot_count++;
}

void space_delete_snapshot(struct space_world *w)
{
    if (w->snapshot_count == 0)
        return;
    struct space_file *file = &w->snapshots[space_draw(w, w->snapshot_count)];
    delete_file(w, file);
    free(file->stamps);
    *file = w->snapshots[--w->snapshot_count];
}
