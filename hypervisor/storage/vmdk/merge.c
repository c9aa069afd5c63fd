// SPDX-License-Identifier: Apache-2.0
// The work is done in rounds. In each, all threads take batches of ranges from one cursor, until
// the round's time or size is used up. Between two rounds nothing is in flight, so the cursor is
// the checkpoint.
#include "hypervisor/storage/vmdk/merge.h"

#include <pthread.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum {
    THREADS = 8,
    BATCH_BYTES = 1 << 20,
    BATCH_RUNS = 32,
    PAGE_BYTES = 4096,
    PUNCH_BYTES = 64 << 10, // a smaller hole in existing data costs more than it saves
};
#define ROUND_NS    UINT64_C(5000000000)
#define ROUND_BYTES (UINT64_C(1) << 30)

struct merging {
    const struct vmdk_merge *merge;
    uint64_t total_bytes;

    pthread_mutex_t mutex; // for all below
    struct progress progress;
    uint64_t cursor, taken_bytes;
    uint64_t round_end_ns, round_end_bytes;
    uint64_t failed_offset; // the lowest; UINT64_MAX: none
    struct text *why;
};

// --- what there is to write ----------------------------------------------------------------------

static uint64_t disk_bytes(const struct vmdk_merge *merge)
{
    return merge->chain->images[merge->end - 1].bytes;
}

// The first range from `offset` on that has to be written. False if there is none.
static bool find_next(const struct vmdk_merge *merge, uint64_t offset, struct vmdk_run *run)
{
    for (; offset < disk_bytes(merge); offset += run->bytes) {
        uint64_t region = offset / VMDK_REGION_BYTES;
        uint64_t rest = VMDK_REGION_BYTES - offset % VMDK_REGION_BYTES;
        if (merge->regions != NULL && (merge->regions[region / 8] >> region % 8 & 1) == 0) {
            run->bytes = rest;
            continue;
        }
        // What not even the base defines is zero.
        bool is_defined = vmdk_chain_find(merge->chain, merge->first, merge->end, offset, run) ||
                          merge->first == 0;
        if (merge->regions != NULL)
            run->bytes = MIN(run->bytes, rest);
        if (is_defined && (run->file != NULL || !merge->is_target_new))
            return true;
    }
    return false;
}

uint64_t vmdk_merge_measure(const struct vmdk_merge *merge)
{
    struct vmdk_run run;
    uint64_t bytes = 0;
    for (uint64_t at = merge->offset; find_next(merge, at, &run); at = run.offset + run.bytes)
        bytes += run.file != NULL ? run.bytes : 0;
    return bytes;
}

// Returns their number; 0 ends the round.
static size_t take_batch(struct merging *merging, struct vmdk_run runs[BATCH_RUNS])
{
    uint64_t now_ns = clock_now_ns(CLOCK_MONOTONIC), room = BATCH_BYTES;
    size_t count = 0;
    pthread_mutex_lock(&merging->mutex);
    progress_update(&merging->progress, now_ns, merging->taken_bytes, merging->total_bytes);
    bool is_over = merging->failed_offset != UINT64_MAX || now_ns >= merging->round_end_ns ||
                   merging->taken_bytes >= merging->round_end_bytes;
    for (; !is_over && count < BATCH_RUNS && room > 0; count++) {
        struct vmdk_run *run = &runs[count];
        if (!find_next(merging->merge, merging->cursor, run)) {
            merging->cursor = disk_bytes(merging->merge);
            break;
        }
        if (run->file != NULL) {
            run->bytes = MIN(run->bytes, room);
            room -= run->bytes;
            merging->taken_bytes += run->bytes;
        }
        merging->cursor = run->offset + run->bytes;
    }
    pthread_mutex_unlock(&merging->mutex);
    return count;
}

// --- writing -------------------------------------------------------------------------------------

static bool fail_to_write(int error, struct text *why)
{
    text_fail(why, code_of_errno(error), "cannot write the copy: %s", error_text(error));
    return false;
}

static int write_sparsely(const struct vmdk_merge *merge, uint64_t offset, const uint8_t *from,
                          size_t bytes)
{
    size_t unit = merge->is_target_new ? PAGE_BYTES : PUNCH_BYTES;
    int result = 0;
    for (size_t begin = 0, end = 0; begin < bytes && result == 0; begin = end) {
        bool is_zero = false;
        for (size_t part; end < bytes; end += part) {
            part = MIN(bytes - end, unit - (offset + end) % unit);
            bool is_hole =
                (merge->is_target_new || part == unit) && memory_is_zero(from + end, part);
            if (end > begin && is_hole != is_zero)
                break;
            is_zero = is_hole;
        }
        if (!is_zero)
            result = vhd_file_write(merge->target, offset + begin, from + begin, end - begin);
        else if (!merge->is_target_new)
            result = vhd_file_zero(merge->target, offset + begin, end - begin);
    }
    return result;
}

// Ranges that adjoin on the disk become one write, even if they are apart in the source.
static bool copy_batch(const struct vmdk_merge *merge, const struct vmdk_run *runs, size_t count,
                       uint8_t *buffer, struct text *why)
{
    size_t held = 0;
    for (const struct vmdk_run *run = runs; run < runs + count; run++) {
        uint64_t end = run->offset + run->bytes;
        int result = run->file == NULL
                         ? vhd_file_zero(merge->target, run->offset, run->bytes)
                         : vhd_file_read(run->file, run->file_offset, buffer + held, run->bytes);
        if (result < 0)
            return run->file == NULL ? fail_to_write(result, why)
                                     : vmdk_fail_to_read(run->file, result, why);
        held += run->file != NULL ? run->bytes : 0;
        if (run + 1 < runs + count && run[1].offset == end && run[1].file != NULL)
            continue;
        result = write_sparsely(merge, end - held, buffer, held);
        if (result < 0)
            return fail_to_write(result, why);
        held = 0;
    }
    return true;
}

static void *work(void *context)
{
    struct merging *merging = context;
    struct vmdk_run runs[BATCH_RUNS];
    CLEANUP_FREE uint8_t *buffer = aligned_alloc(PAGE_BYTES, BATCH_BYTES);
    TEXT(why, 2 * VMDK_NAME_BYTES);
    CHECK(buffer != NULL);
    size_t count;
    while ((count = take_batch(merging, runs)) > 0 &&
           copy_batch(merging->merge, runs, count, buffer, &why))
        continue;
    if (count == 0)
        return NULL;
    pthread_mutex_lock(&merging->mutex);
    if (merging->failed_offset == UINT64_MAX)
        text_fail(merging->why, why.code, "%s", why.bytes);
    merging->failed_offset = MIN(merging->failed_offset, runs->offset);
    pthread_mutex_unlock(&merging->mutex);
    return NULL;
}

// --- rounds --------------------------------------------------------------------------------------

static bool run_round(struct merging *merging)
{
    const struct vmdk_merge *merge = merging->merge;
    pthread_t threads[THREADS - 1];
    size_t started = 0;
    TEXT(ignored, 1); // `why` has the first failure
    bool has_rounds = merge->checkpoint != NULL;
    merging->round_end_ns = has_rounds ? clock_now_ns(CLOCK_MONOTONIC) + ROUND_NS : UINT64_MAX;
    merging->round_end_bytes = has_rounds ? merging->taken_bytes + ROUND_BYTES : UINT64_MAX;
    while (started < THREADS - 1 && pthread_create(&threads[started], NULL, work, merging) == 0)
        started++;
    work(merging);
    while (started > 0)
        pthread_join(threads[--started], NULL);
    bool has_failed = merging->failed_offset != UINT64_MAX;
    struct text *why = has_failed ? &ignored : merging->why;
    int result = vhd_file_flush(merge->target);
    if (result < 0)
        return fail_to_write(result, why);
    uint64_t done = MIN(merging->cursor, merging->failed_offset);
    bool is_noted =
        !has_rounds || done == disk_bytes(merge) || merge->checkpoint(merge->context, done, why);
    return is_noted && !has_failed;
}

bool vmdk_merge_run(const struct vmdk_merge *merge, struct text *why)
{
    struct merging merging = {.merge = merge,
                              .total_bytes = vmdk_merge_measure(merge),
                              .mutex = PTHREAD_MUTEX_INITIALIZER,
                              .cursor = merge->offset,
                              .failed_offset = UINT64_MAX,
                              .why = why};
    if (merge->target->size_bytes != disk_bytes(merge)) {
        int result = vhd_file_resize(merge->target, disk_bytes(merge));
        if (result < 0)
            return fail_to_write(result, why);
    }
    progress_init(&merging.progress);
    progress_begin(&merging.progress, merge->what, "B");
    bool is_going;
    do
        is_going = run_round(&merging);
    while (is_going && merging.cursor < disk_bytes(merge));
    progress_clear(&merging.progress);
    return is_going;
}
