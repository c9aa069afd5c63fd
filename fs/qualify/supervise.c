// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/supervise.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/host/child.h"
#include "base/host/stop_request.h"
#include "fs/qualify/blank.h"
#include "fs/qualify/board.h"
#include "fs/qualify/checks.h"
#include "fs/qualify/meeting.h"

enum { POLL_MS = 100 };

// --- the worker ----------------------------------------------------------------------------------

static void announce_wait(const struct trial *trial)
{
    TEXT(read, 64);
    text_add_size(&read, trial->scanned_bytes);
    text_add(&read, " of ");
    text_add_size(&read, trial->lun.whole.device.size_bytes);
    fprintf(stderr, "found no data in %s\nwaiting until %u hosts run this command on the LUN %s\n",
            read.bytes, trial->options.host_count, trial->lun.wwid);
}

static void test(struct trial *trial)
{
    fprintf(stderr, "checking that %s is blank\n", trial->options.device);
    subject_drop_unusable_paths(&trial->lun);
    if (!blank_verify(trial) || !blank_search(trial, trial->options.duration_ms / 10))
        return;
    announce_wait(trial);
    if (meeting_join(trial)) {
        fprintf(stderr, "this is host %u\n", trial->rank + 1);
        if (blank_verify(trial) && board_step(trial, 0)) // the wait may have been long
            qualify_run_checks(trial);
    }
    meeting_leave(trial);
}

static void clean(struct trial *trial)
{
    subject_drop_unusable_paths(&trial->lun);
    if (blank_verify(trial))
        meeting_clean(trial);
}

// --- the command ---------------------------------------------------------------------------------

static void await_worker(struct trial *trial, struct child *worker, struct stop_request *stop)
{
    while (!child_wait(worker, POLL_MS)) {
        if (!stop->has_come && stop_request_has_come(stop))
            trial->is_interrupted = true;
        uint64_t now_ms = trial_now_ms(), patience_ms = trial_patience_ms(trial);
        if (now_ms > trial->progress_ms + patience_ms) {
            trial_abort(trial, "the LUN has not answered for %llu s",
                        (unsigned long long)patience_ms / 1000);
            child_detach(worker); // it cleans up if the LUN returns
            return;
        }
    }
}

// False if the worker was killed.
static bool run_worker(struct trial *trial, void (*work)(struct trial *trial),
                       struct stop_request *stop)
{
    CLEANUP_CHILD struct child worker = {0};
    trial->progress_ms = trial_now_ms();
    int result =
        child_fork(&worker, &(struct child_options){.output = CHILD_NOTHING, .has_session = true});
    if (result != 0)
        return trial_abort(trial, "cannot start a process: %s", strerror(-result));
    if (worker.pid == 0) {
        sigset_t all;
        sigfillset(&all);
        sigprocmask(SIG_BLOCK, &all, NULL);
        work(trial);
        _exit(0);
    }
    await_worker(trial, &worker, stop);
    return worker.signal == 0 ||
           trial_abort(trial, "the test's process was killed by signal %d", worker.signal);
}

struct trial *qualify_run(const struct trial_options *options)
{
    struct stop_request stop;
    le64_t id;
    TEXT(why, 512);
    if (getrandom(&id, sizeof(id), 0) != sizeof(id))
        return NULL;
    struct trial *trial =
        mmap(NULL, sizeof(*trial), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (trial == MAP_FAILED)
        return NULL;
    trial->options = *options;
    trial->buffer = block_buffer_new(BULK_BYTES);
    trial->command = getpid();
    trial->seat.id = id;
    if (!subject_open(&trial->lun, options->device, &why)) {
        trial_abort(trial, "%s", why.bytes);
        return trial;
    }
    stop_request_init(&stop);
    if (!run_worker(trial, options->only_cleans ? clean : test, &stop))
        run_worker(trial, meeting_leave, &stop);
    return trial;
}

void qualify_release(struct trial *trial)
{
    subject_close(&trial->lun);
    free(trial->buffer);
    munmap(trial, sizeof(*trial));
}
