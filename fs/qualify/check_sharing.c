// SPDX-License-Identifier: Apache-2.0
// All hosts and paths see one LUN, which behaves like one disk.
#include <string.h>

#include "base/crc32c.h"
#include "fs/qualify/board.h"
#include "fs/qualify/checks.h"
#include "fs/qualify/pattern.h"
#include "fs/qualify/trial_io.h"

enum { BURST = 16 };

static void expect_same(struct trial *trial, uint64_t value, const char *what)
{
    if (!board_agrees(trial, value))
        trial_find(trial, OUTCOME_FAILED, "the hosts disagree on the LUN's %s", what);
}

static void compare_kernels(struct trial *trial)
{
    char boot_id[HOST_ATTRIBUTE_BYTES];
    bool is_shared = false;
    host_file_attribute("/proc/sys/kernel/random", "boot_id", boot_id);
    board_step(trial, crc32c(0, boot_id, strlen(boot_id)));
    for (unsigned rank = 0; rank < trial->rank; rank++)
        is_shared |= board_value(trial, rank) == board_value(trial, trial->rank);
    trial->shares_kernel = board_max(trial, is_shared) != 0;
}

void qualify_lun(struct trial *trial)
{
    const struct subject *lun = &trial->lun;
    const struct block_device_opened *whole = &lun->whole.device;
    for (unsigned i = 0; i < lun->path_count; i++) {
        const struct block_device_opened *path = &lun->paths[i].device;
        if (path->size_bytes != whole->size_bytes || path->sector_bytes != whole->sector_bytes ||
            path->has_volatile_cache != whole->has_volatile_cache)
            trial_find(trial, OUTCOME_FAILED,
                       "%s differs from its map in size, sector size or write cache",
                       lun->paths[i].label);
    }
    expect_same(trial, crc32c(0, lun->wwid, strlen(lun->wwid)), "identifier");
    expect_same(trial, whole->size_bytes, "size");
    expect_same(trial, whole->sector_bytes, "sector size");
    expect_same(trial, whole->has_volatile_cache, "write cache");
    expect_same(trial, trial->has_reservations, "support for reservations");
    compare_kernels(trial);
    trial_find(trial, OUTCOME_PASSED, "all hosts and paths report the same LUN");
}

// Every path has read the blocks before, so a cache that is not invalidated has them.
void qualify_visibility(struct trial *trial)
{
    const struct subject *lun = &trial->lun;
    unsigned round = 0;
    for (; board_repeats(trial, round); round++) {
        uint64_t version = trial_version(trial);
        bool is_early = round < lun->path_count * 4; // limits what NVMe controllers log
        trial_put(trial, is_early ? &lun->paths[round % lun->path_count] : subject_disk(lun, round),
                  BLOCK_BYTES, single_offset(trial->rank, 0), version);
        board_step(trial, 0);
        for (unsigned i = 0; i < lun->path_count; i++) {
            for (unsigned rank = 0; rank < trial->options.host_count; rank++)
                trial_expect(trial, is_early ? &lun->paths[i] : subject_disk(lun, i), BLOCK_BYTES,
                             single_offset(rank, 0), version,
                             "a read returned old data after an acknowledged write");
        }
    }
    trial_find(trial, OUTCOME_PASSED, "every path read every host's latest write (rounds: %u)",
               round);
}

// A LUN that shows writes late, but in their order, passes the check above: the steps are late too.
// But of two hosts that each write and then read, at least one must see the other's write.
static void write_then_read(struct trial *trial, const struct subject_path *path)
{
    uint32_t missed = board_step_over(trial, path);
    board_step(trial, missed);
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        if ((missed >> rank & 1) != 0 && (board_value(trial, rank) >> trial->rank & 1) != 0)
            trial_find(trial, OUTCOME_FAILED,
                       "it and host %u each missed the other's acknowledged write (read on %s)",
                       rank + 1, path->label);
    }
}

void qualify_ordering(struct trial *trial)
{
    unsigned round = 0;
    for (; board_repeats(trial, round); round++) {
        // The hosts' paths pair up differently in each turn, and either host is first.
        for (unsigned i = 0; i < BURST; i++) {
            trial_pause(trial, (i + trial->rank) % 4);
            write_then_read(trial, subject_disk(&trial->lun, round + i * trial->rank));
        }
    }
    trial_find(trial, OUTCOME_PASSED, "in %u simultaneous writes, no two hosts missed each other's",
               round * BURST);
}

// A target with larger blocks of its own reads, changes and writes them, which needs a lock.
static void write_adjacent(struct trial *trial, const struct subject_path *path)
{
    static const char undone[] = "a write was undone by another host's write to the next sector";
    size_t sector = path->device.sector_bytes, all = sector * trial->options.host_count;
    uint64_t own = ADJACENT_OFFSET + sector * trial->rank, version = trial_version(trial);
    for (unsigned i = 0; i < BURST; i++) {
        trial_put(trial, path, sector, own, ++version);
        if (trial_io(trial, path, TRANSFER_READ, all, ADJACENT_OFFSET) &&
            !pattern_is_at_least(trial->buffer, all, ADJACENT_OFFSET, 0))
            trial_find(trial, OUTCOME_WARNING,
                       "a read during a write returned a partly written sector; lunfs detects that "
                       "by its checksums");
        trial_expect(trial, path, sector, own, version, undone);
    }
    board_step(trial, 0);
    trial_expect(trial, path, all, ADJACENT_OFFSET, version, undone);
}

static void write_contested(struct trial *trial, const struct subject_path *path)
{
    size_t sector = path->device.sector_bytes;
    uint64_t version = trial_version(trial);
    for (uint64_t i = 0; i < BURST; i++)
        trial_put(trial, path, sector, CONTESTED_OFFSET,
                  version + i * QUALIFY_HOSTS_MAX + trial->rank);
    board_step(trial, 0);
    if (trial_io(trial, path, TRANSFER_READ, sector, CONTESTED_OFFSET) &&
        !pattern_is_at_least(trial->buffer, sector, CONTESTED_OFFSET, version))
        trial_find(trial, OUTCOME_FAILED,
                   "a sector that several hosts wrote holds parts of different writes");
    if (!board_agrees(trial, crc32c(0, trial->buffer, sector)))
        trial_find(trial, OUTCOME_FAILED,
                   "the hosts read different data from a sector that all of them wrote");
}

void qualify_sectors(struct trial *trial)
{
    unsigned round = 0;
    for (; board_repeats(trial, round); round++) {
        const struct subject_path *path = subject_disk(&trial->lun, round + trial->rank);
        write_contested(trial, path);
        write_adjacent(trial, path);
    }
    trial_find(trial, OUTCOME_PASSED,
               "%u competing writes of each host tore no sector and undid no neighbor",
               round * BURST * 2);
}
