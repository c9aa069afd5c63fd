// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/writers.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/resource.h>

#include "base/cleanup.h"
#include "fs/qualify/pattern.h"
#include "fs/qualify/trial_io.h"

enum { SLICE_BYTES = BULK_BYTES / WRITER_COUNT, RETRY_MS = 500, POLL_MS = 100, NICENESS = 8 };

// The watch may last for hours, and needs only some writes in flight when a path fails.
enum { WATCH_WRITERS = 4 };

static void *write_until_stopped(void *context)
{
    struct writer *writer = context;
    struct writers *all = writer->all;
    CLEANUP_FREE void *slice = block_buffer_new_unfilled(SLICE_BYTES);
    // On a host with few CPUs, the main thread would otherwise measure its wait for one.
    setpriority(PRIO_PROCESS, (id_t)gettid(), NICENESS);
    while (!all->must_stop && !all->trial->is_aborted) {
        uint64_t version = writer->acknowledged + 1;
        pattern_fill(slice, SLICE_BYTES, writer->offset, version);
        if (trial_try(all->trial, writer->path, TRANSFER_WRITE, slice, SLICE_BYTES,
                      writer->offset) != 0) {
            for (unsigned i = 0; i < RETRY_MS / POLL_MS && !all->must_stop;
                 i++) // the kernel logs each conflict
                poll(NULL, 0, POLL_MS);
            continue;
        }
        writer->acknowledged = version;
        if (all->reads_back &&
            subject_transfer(writer->path, TRANSFER_READ, slice, SLICE_BYTES, writer->offset) ==
                0 &&
            !pattern_matches(slice, SLICE_BYTES, writer->offset, version))
            all->has_lost_write = true;
    }
    return NULL;
}

static void await_first_writes(struct writers *writers, uint64_t version)
{
    struct trial *trial = writers->trial;
    uint64_t end_ms = trial_now_ms() + trial_patience_ms(trial);
    for (unsigned i = 0; i < writers->count; i++) {
        const struct writer *writer = &writers->each[i];
        while (writer->acknowledged == version && trial_now_ms() < end_ms &&
               trial_pause(trial, POLL_MS))
            continue;
        if (writer->acknowledged == version)
            trial_abort(trial, "the LUN has not answered a write on %s, or refuses it",
                        writer->path->label);
    }
}

void writers_start(struct writers *writers, struct trial *trial, bool reads_back)
{
    *writers = (struct writers){.trial = trial, .reads_back = reads_back};
    for (unsigned i = 0; i < (trial->is_watching ? WATCH_WRITERS : WRITER_COUNT); i++) {
        struct writer *writer = &writers->each[i];
        writer->all = writers;
        writer->path =
            trial->check == QUALIFY_WATCH ? &trial->lun.whole : subject_disk(&trial->lun, i);
        writer->offset = region_offset(trial->rank) + (uint64_t)i * SLICE_BYTES;
        writer->acknowledged = trial_version(trial);
        int error = pthread_create(&writer->thread, NULL, write_until_stopped, writer);
        if (error != 0) {
            trial_abort(trial, "cannot start a thread: %s", strerror(error));
            return;
        }
        writers->count++;
    }
    await_first_writes(writers, trial_version(trial));
}

void writers_stop(struct writers *writers)
{
    struct trial *trial = writers->trial;
    writers->must_stop = true;
    for (unsigned i = 0; i < writers->count; i++)
        pthread_join(writers->each[i].thread, NULL);
    if (!trial_io(trial, &trial->lun.whole, TRANSFER_READ, BULK_BYTES, region_offset(trial->rank)))
        return;
    for (size_t i = 0; i < writers->count; i++) {
        const struct writer *writer = &writers->each[i];
        if (!pattern_is_at_least(trial->buffer + i * SLICE_BYTES, SLICE_BYTES, writer->offset,
                                 writer->acknowledged))
            writers->has_lost_write = true;
    }
    if (writers->has_lost_write && trial_confirm(trial) != -ESTALE)
        trial_find(trial, OUTCOME_FAILED, "an acknowledged write was lost or damaged");
}
