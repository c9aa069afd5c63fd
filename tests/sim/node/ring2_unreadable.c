// SPDX-License-Identifier: Apache-2.0
// The medium loses a range, on a copy of the disk after a power cut (rules 132 and 133). Nothing
// may be lost but what the range holds:
//
//   in the log   The mount recovers, or else fsck does. The models must hold as after any cut,
//                unless the block began the last record or had the only copy of an image.
//   in a group   Each block of each file reads as before, or fails if the range has that block or
//                a part of the file's map. Lost data can be written again. After fsck, the files
//                whose maps were sound still read as before.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/format/format_map.h"
#include "fs/operations/operation.h"
#include "journal/header.h"
#include "journal/record.h"
#include "tests/sim/node/ring2_fsck.h"
#include "tests/sim/node/ring2_history.h"

typedef unsigned long long ull;

enum { SAMPLES_MAX = 1024, EXTENT_SAMPLES_MAX = 4, INODES_MAX = 256, RANGE_BLOCKS_MAX = 4 };

// One block of a file.
struct sample {
    uint64_t inode, offset;
    uint64_t block; // on the volume; the inode's for inline data
    ssize_t length;
    uint32_t checksum;
    bool has_lost_map;
};

struct trial {
    struct ring2_history *history;
    struct random random;
    struct world world;
    struct sim_disk *disk;
    struct ring2_node node;
    uint64_t first, end; // the lost blocks
    struct sample samples[SAMPLES_MAX];
    unsigned sample_count;
    uint64_t inodes[INODES_MAX]; // directories and regular files
    uint8_t types[INODES_MAX];
    unsigned inode_count;
    bool is_repaired;
};

// Of a single block it may be just one sector.
static void lose(struct trial *trial, uint64_t first, uint64_t count, size_t sector_bytes)
{
    size_t skipped = sector_bytes * random_below(&trial->random, BLOCK_BYTES / sector_bytes);
    trial->first = first;
    trial->end = first + count;
    ring2_trace(trial->history, "blocks %llu to %llu are unreadable", (ull)first,
                (ull)trial->end - 1);
    if (count == 1)
        sim_disk_lose(trial->disk, first * BLOCK_BYTES + skipped, sector_bytes);
    else
        sim_disk_lose(trial->disk, first * BLOCK_BYTES, count * BLOCK_BYTES);
}

static bool repair(struct trial *trial, struct ring2_losses *losses)
{
    char output[RING2_FAILURE_BYTES - 80];
    int status =
        ring2_fsck_count_losses(&trial->world, trial->disk, losses, output, sizeof(output));
    if (status > 1)
        ring2_fail(trial->history, "unreadable block %llu: fsck -y exits %d: %s", (ull)trial->first,
                   status, output);
    ring2_fsck(trial->history, &trial->world, trial->disk);
    return !trial->history->result.is_failed;
}

// --- in the log ----------------------------------------------------------------------------------

enum log_part { LOG_HEADER, LOG_LAST_HEADER, LOG_IMAGE, LOG_END };

struct log_choice {
    uint64_t position, count;
    enum log_part part;
    bool is_first; // of the records
};

static void offer(struct trial *trial, struct log_choice *choice, uint64_t position,
                  enum log_part part, bool is_first)
{
    if (random_one_in(&trial->random, (unsigned)++choice->count))
        *choice = (struct log_choice){position, choice->count, part, is_first};
}

static bool read_header(const struct trial *trial, const struct geometry *g,
                        struct journal_header *header)
{
    *header = (struct journal_header){};
    for (unsigned i = 0; i < JOURNAL_HEADER_COPIES; i++) {
        _Alignas(8) struct journal_header_disk disk;
        struct journal_header copy;
        sim_disk_peek(trial->disk, (geometry_journal_block(g, 0) + i) * BLOCK_BYTES, &disk,
                      sizeof(disk));
        if (format_block_is_whole(&disk) &&
            journal_header_decode(&disk, g->journal_block_count, &copy) &&
            copy.generation > header->generation)
            *header = copy;
    }
    return header->state == JOURNAL_STATE_IN_USE;
}

static uint64_t log_block(const struct geometry *g, uint64_t position)
{
    return geometry_journal_block(g, 0) + JOURNAL_HEADER_COPIES +
           position % (g->journal_block_count - JOURNAL_HEADER_COPIES);
}

// Records with a header of one block, which nearly all have. False if there is another.
static bool choose_in_log(struct trial *trial, const struct geometry *g, struct log_choice *choice)
{
    struct journal_identity identity = {};
    struct journal_header header;
    struct journal_record record;
    _Alignas(8) uint8_t block[BLOCK_BYTES];
    uint64_t last = UINT64_MAX;
    if (!read_header(trial, g, &header))
        return false;
    memcpy(identity.format_id, g->format_id, sizeof(identity.format_id));
    memcpy(identity.salt, header.salt, sizeof(identity.salt));
    uint64_t position = header.tail_position;
    for (uint64_t sequence = header.tail_sequence;; sequence++) {
        sim_disk_peek(trial->disk, log_block(g, position) * BLOCK_BYTES, block, sizeof(block));
        if (!journal_record_decode(block, &identity, sequence, position, UINT32_MAX, &record))
            break;
        if (record.header_block_count > 1)
            return false;
        if (!journal_record_verify(block, &record, &identity, header.tail_chain,
                                   &header.tail_chain))
            break;
        offer(trial, choice, position, LOG_HEADER, last == UINT64_MAX);
        if (record.image_count > 0 && random_one_in(&trial->random, 3))
            offer(trial, choice, position + 1 + random_below(&trial->random, record.image_count),
                  LOG_IMAGE, false);
        last = position;
        position += 1 + record.image_count;
    }
    offer(trial, choice, position, LOG_END, false);
    if (choice->position == last)
        choice->part = LOG_LAST_HEADER;
    return true;
}

// Without a record before it, the clock may not show that those behind a header are of this life.
static void lose_in_log(struct trial *trial, const struct geometry *g, size_t sector_bytes)
{
    struct log_choice choice = {};
    struct ring2_losses losses = {};
    if (!choose_in_log(trial, g, &choice))
        return;
    lose(trial, log_block(g, choice.position), 1, sector_bytes);
    int result = ring2_replay(&trial->world, trial->disk);
    if (result != 0 && (result != -ERROR_JOURNAL_RECORD || !repair(trial, &losses))) {
        ring2_fail(trial->history, "unreadable block in the log: %s", error_text(result));
        return;
    }
    bool may_lose_all = choice.part == LOG_IMAGE || choice.is_first;
    bool may_lose_some = may_lose_all || choice.part != LOG_HEADER;
    if ((losses.count > 0 && !may_lose_some) || (losses.has_journal && !may_lose_all))
        ring2_fail(trial->history, "unreadable block %llu of kind %d in the log: %u losses",
                   (ull)trial->first, (int)choice.part, losses.count);
    // What follows the end may be a torn record, whose files are listed although they lose nothing.
    if (losses.count == 0 || choice.part == LOG_END)
        ring2_look_at_disk(trial->history, &trial->world, trial->disk);
    ring2_did(trial->history, result != 0 && choice.part == LOG_HEADER && losses.count == 0
                                  ? RING2_ROW_log_salvaged
                                  : RING2_ROW_unreadable_log);
}

// --- in a group ----------------------------------------------------------------------------------

static bool take_entry(void *context, const struct directory_entry *entry)
{
    struct trial *trial = context;
    if (entry->name[0] == '.' || (entry->type != DT_DIR && entry->type != DT_REG))
        return true;
    for (unsigned i = 0; i < trial->inode_count; i++) {
        if (trial->inodes[i] == entry->inode)
            return true;
    }
    if (trial->inode_count == INODES_MAX)
        return false;
    trial->types[trial->inode_count] = entry->type;
    trial->inodes[trial->inode_count++] = entry->inode;
    return true;
}

static void take_extent(void *context, const struct extent_report *extent)
{
    struct trial *trial = context;
    for (uint64_t i = 0; i < EXTENT_SAMPLES_MAX && i * BLOCK_BYTES < extent->length &&
                         trial->sample_count < SAMPLES_MAX && !extent->is_unwritten;
         i++)
        trial->samples[trial->sample_count++] =
            (struct sample){.offset = extent->file_offset + i * BLOCK_BYTES,
                            .block = extent->volume_offset / BLOCK_BYTES + i};
}

// Reads the block, after it has written it if `writes`.
static ssize_t transfer(struct trial *trial, const struct sample *sample, bool writes,
                        uint32_t *checksum)
{
    struct volume *volume = trial->node.volume;
    CLEANUP_FREE void *bytes = memset(block_buffer_new(BLOCK_BYTES), 0, BLOCK_BYTES);
    struct open_file *file;
    ssize_t result = operation_open(volume, sample->inode, writes ? O_RDWR : O_RDONLY, &file);
    if (result != 0)
        return result;
    if (writes)
        result = operation_write(volume, file, sample->offset, bytes, BLOCK_BYTES);
    if (result >= 0)
        result = operation_read(volume, file, sample->offset, bytes, BLOCK_BYTES);
    *checksum = result > 0 ? crc32c(0, bytes, (size_t)result) : 0;
    operation_release(volume, file);
    return result;
}

static void take_samples(void *argument)
{
    struct trial *trial = argument;
    struct volume *volume = trial->node.volume;
    while (operation_reclaim(volume))
        continue;
    trial->types[0] = DT_DIR;
    trial->inodes[trial->inode_count++] = volume->geometry.root_inode;
    for (unsigned i = 0; i < trial->inode_count; i++) {
        unsigned first = trial->sample_count;
        if (trial->types[i] == DT_DIR) {
            CHECK(operation_read_directory(volume, trial->inodes[i], 0, LIST_NAMES, take_entry,
                                           trial) == 0);
            continue;
        }
        CHECK(operation_list_extents(volume, trial->inodes[i], take_extent, trial) == 0);
        if (trial->sample_count == first && first < SAMPLES_MAX)
            trial->samples[trial->sample_count++].block = trial->inodes[i];
        for (struct sample *s = trial->samples + first; s < trial->samples + trial->sample_count;
             s++) {
            s->inode = trial->inodes[i];
            s->length = transfer(trial, s, false, &s->checksum);
            CHECK(s->length >= 0);
        }
    }
}

static bool is_lost(const struct trial *trial, uint64_t block)
{
    return trial->first <= block && block < trial->end;
}

static bool has_lost_node(const struct trial *trial, const void *area, size_t bytes)
{
    struct format_node node;
    CHECK(format_node_open(&node, area, bytes, NULL) == 0);
    for (unsigned i = 0; i < node.item_count && node.level > 0; i++) {
        struct tree_block_disk child;
        uint64_t address = format_node_child(&node, i) & ~MAP_CHILD_MARKS;
        sim_disk_peek(trial->disk, address * BLOCK_BYTES, &child, sizeof(child));
        if (is_lost(trial, address) || has_lost_node(trial, child.area, sizeof(child.area)))
            return true;
    }
    return false;
}

static bool has_lost_map(const struct trial *trial, uint64_t inode)
{
    struct inode_disk disk;
    sim_disk_peek(trial->disk, inode * BLOCK_BYTES, &disk, sizeof(disk));
    return is_lost(trial, inode) || has_lost_node(trial, disk.root, sizeof(disk.root)) ||
           ((le32_get(disk.flags) & INODE_FLAG_MAP_TREE) != 0 &&
            has_lost_node(trial, disk.map_root, sizeof(disk.map_root)));
}

// A write may be refused as on a sound volume, or need a group whose metadata is in the range.
static void rewrite(struct trial *trial, struct sample *sample)
{
    static const uint8_t zeros[BLOCK_BYTES];
    uint32_t checksum;
    if (sample->length < BLOCK_BYTES)
        return;
    ssize_t result = transfer(trial, sample, true, &checksum);
    if (result == BLOCK_BYTES && checksum == crc32c(0, zeros, BLOCK_BYTES)) {
        *sample = (struct sample){sample->inode, sample->offset, 0, result, checksum, false};
        ring2_did(trial->history, RING2_ROW_unreadable_rewritten);
    } else if (result != -EPERM && result != -ENOSPC && result != -EDQUOT &&
               (result >= 0 || trial->end - trial->first == 1)) {
        ring2_fail(trial->history, "lost block %llu of inode %llu cannot be written again: %zd",
                   (ull)sample->block, (ull)sample->inode, result);
    }
}

static void compare_samples(void *argument)
{
    struct trial *trial = argument;
    struct sample *end = trial->samples + trial->sample_count;
    for (const struct sample *s = trial->samples; s < end; s++) {
        uint32_t checksum;
        bool is_hit = s->has_lost_map || is_lost(trial, s->block);
        if (is_hit && trial->is_repaired)
            continue;
        ssize_t length = transfer(trial, s, false, &checksum);
        if (length < 0 ? !is_hit : length != s->length || checksum != s->checksum)
            ring2_fail(trial->history,
                       "blocks %llu to %llu are unreadable%s: inode %llu at %llu reads %zd bytes, "
                       "which are not what it had",
                       (ull)trial->first, (ull)trial->end - 1,
                       trial->is_repaired ? " and repaired" : "", (ull)s->inode, (ull)s->offset,
                       length);
    }
    for (struct sample *s = trial->samples; s < end && !trial->is_repaired; s++) {
        if (is_lost(trial, s->block) && !s->has_lost_map)
            rewrite(trial, s);
    }
}

// The mount needs the root directory and the quotas' trees; without them it is fsck's turn.
static void mount_and_compare(struct trial *trial)
{
    int result = ring2_mount(&trial->node, 1, &trial->world, trial->disk, false);
    if (result != 0 && (trial->is_repaired || !error_is_check(result)))
        ring2_fail(trial->history, "mount with unreadable block %llu: %s", (ull)trial->first,
                   error_text(result));
    if (result != 0)
        return;
    ring2_run(&trial->world, compare_samples, trial);
    result = ring2_unmount(&trial->node, 1);
    if (result != 0)
        ring2_fail(trial->history, "unmount with unreadable block %llu: %s", (ull)trial->first,
                   error_text(result));
}

// Around a block of data, an inode, or a group's header; other metadata lies beside the latter two.
static void lose_in_group(struct trial *trial, size_t sector_bytes)
{
    struct ring2_losses losses;
    if (ring2_mount(&trial->node, 1, &trial->world, trial->disk, false) != 0)
        return; // the cut finds out
    const struct geometry g = trial->node.volume->geometry;
    ring2_run(&trial->world, take_samples, trial);
    if (ring2_unmount(&trial->node, 1) != 0 || trial->sample_count == 0)
        return;
    uint64_t block = random_one_in(&trial->random, 2)
                         ? trial->samples[random_below(&trial->random, trial->sample_count)].block
                         : trial->inodes[random_below(&trial->random, trial->inode_count)];
    uint32_t group = 0;
    CHECK(geometry_ag_of_block(&g, block, &group));
    block = random_one_in(&trial->random, 8) ? geometry_ag_first_block(&g, group) : block;
    uint64_t count =
        random_one_in(&trial->random, 2) ? 1 : 1 + random_below(&trial->random, RANGE_BLOCKS_MAX);
    trial->first = block;
    trial->end = block + (geometry_is_data_range(&g, block + count - 1, 1) ? count : 1);
    for (struct sample *s = trial->samples; s < trial->samples + trial->sample_count; s++)
        s->has_lost_map = has_lost_map(trial, s->inode);
    lose(trial, block, trial->end - block, sector_bytes);
    mount_and_compare(trial);
    trial->is_repaired = true;
    if (!trial->history->result.is_failed && repair(trial, &losses))
        mount_and_compare(trial);
    ring2_did(trial->history, RING2_ROW_unreadable_range);
}

// It draws numbers of its own, so that the history of a seed does not depend on it.
void ring2_unreadable(struct ring2_history *history, const struct sim_disk *disk)
{
    struct random random;
    random_init(&random, history->options.seed << 20 ^ history->result.cuts);
    if (!history->nodes[0].is_mounted || !random_one_in(&random, 16))
        return;
    struct trial *trial = memory_new(sizeof(*trial));
    struct scheduler *scheduler = scheduler_new();
    size_t sector_bytes = history->nodes[0].path->sector_bytes;
    trial->history = history;
    trial->random = random;
    world_init(&trial->world, random_u64(&trial->random), scheduler);
    trial->disk = sim_disk_clone(disk, &trial->world, &trial->random);
    if (random_one_in(&trial->random, 2))
        lose_in_log(trial, &history->nodes[0].volume->geometry, sector_bytes);
    else
        lose_in_group(trial, sector_bytes);
    if (history->result.is_failed)
        return; // coroutines may be left
    sim_disk_free(trial->disk);
    world_deinit(&trial->world);
    scheduler_free(scheduler);
    free(trial);
}
