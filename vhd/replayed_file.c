// SPDX-License-Identifier: Apache-2.0
#include "vhd/replayed_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

struct replayed_file {
    struct vhd_file file; // first
    struct vhd_file *below;
    struct vhdx_log_plan plan;
};

// The part of a change that falls into what is read.
static void apply(const struct vhdx_log_change *change, uint64_t offset, uint8_t *buffer,
                  size_t length)
{
    uint8_t sector[VHDX_LOG_SECTOR_BYTES];
    uint64_t begin = change->offset > offset ? change->offset : offset;
    uint64_t change_end = change->offset + change->length;
    uint64_t end = change_end < offset + length ? change_end : offset + length;
    if (begin >= end)
        return;
    if (change->data == NULL) {
        memset(buffer + (begin - offset), 0, end - begin);
        return;
    }
    vhdx_log_change_bytes(change, sector);
    memcpy(buffer + (begin - offset), sector + (begin - change->offset), end - begin);
}

static int read_replayed(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    struct replayed_file *replayed = (struct replayed_file *)file;
    uint64_t below_bytes = replayed->below->size_bytes;
    size_t there = offset >= below_bytes           ? 0
                   : length < below_bytes - offset ? length
                                                   : below_bytes - offset;
    int result = there == 0 ? 0 : vhd_file_read(replayed->below, offset, buffer, there);
    memset((uint8_t *)buffer + there, 0, length - there);
    for (size_t i = 0; result == 0 && i < replayed->plan.change_count; i++)
        apply(&replayed->plan.changes[i], offset, buffer, length);
    return result;
}

static void close_both(struct vhd_file *file)
{
    struct replayed_file *replayed = (struct replayed_file *)file;
    vhdx_log_plan_deinit(&replayed->plan);
    vhd_file_close(replayed->below);
    free(replayed);
}

struct vhd_file *replayed_file_new(struct vhd_file *below, const struct vhdx_log_plan *plan)
{
    static const struct vhd_file_operations operations = {
        .read = read_replayed,
        .close = close_both,
    };
    struct replayed_file *replayed = memory_new(sizeof(*replayed));
    replayed->file = *below;
    replayed->file.operations = &operations;
    replayed->file.size_bytes = plan->file_bytes;
    replayed->file.is_read_only = true;
    replayed->file.viewed = below;
    replayed->below = below;
    replayed->plan = *plan;
    return &replayed->file;
}
