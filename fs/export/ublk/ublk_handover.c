// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_handover.h"

#include <errno.h>
#include <poll.h>
#include <sys/pidfd.h>
#include <time.h>

#include "base/cleanup.h"
#include "fs/export/ublk/ublk_queue.h"

// The wait covers a restart of the owner's daemon. Each attempt reads the inode, which interrupts
// the owner's fast path.
enum { WAIT_MS_MAX = 20000, PAUSE_MS_MIN = 10, PAUSE_MS_MAX = 1280 };

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static int tell(struct ublk_handover *handover, enum ublk_event event, bool is_final)
{
    const struct ublk_report report = {
        .event = event, .writer = handover->writer, .is_final = is_final};
    return handover->host->handle(handover->host, &report);
}

static void watch_writer(struct ublk_handover *handover)
{
    pid_t pid = handover->writer.process.pid;
    cleanup_close_descriptor(&handover->writer_exit);
    handover->writer_exit = pid > 0 ? pidfd_open(pid, 0) : -1;
    handover->must_review = pid > 0 && handover->writer_exit < 0 && errno == ESRCH;
}

static void set_writer(struct ublk_handover *handover, const struct ublk_writer *writer)
{
    if (process_is_same(&writer->process, &handover->writer.process) &&
        writer->uses_locks == handover->writer.uses_locks)
        return;
    handover->writer = *writer;
    watch_writer(handover);
    tell(handover, UBLK_SAVE_WRITER, false);
}

// The history ends before the writer is forgotten: a worker that dies in between only looks again.
static void release(struct ublk_handover *handover)
{
    tell(handover, UBLK_RELEASE_DISK, false);
    handover->is_owner = handover->can_read = false;
    set_writer(handover, &(struct ublk_writer){0});
}

// --- as the owner --------------------------------------------------------------------------------

static enum ublk_verdict judge(struct ublk_handover *handover, bool is_quick)
{
    struct ublk_users users;
    struct ublk_writer writer = handover->writer;
    if (handover->find_users(handover, &writer.process, is_quick, &users) != 0)
        return UBLK_KEEP;
    enum ublk_verdict verdict = ublk_users_judge(&users, &writer);
    set_writer(handover, &writer);
    bool yields = handover->has_no_image_lock && !writer.uses_locks;
    return verdict == UBLK_KEEP && yields ? UBLK_OFFER : verdict;
}

// The look that counts is made with the queue closed: a source that resumes after a cancelled
// migration either shows its lock, or has written nothing since. A running VM is not paused.
static void review_as_owner(struct ublk_handover *handover, bool is_wanted)
{
    if (judge(handover, true) == UBLK_KEEP)
        return;
    ublk_queue_close(handover->queue);
    enum ublk_verdict verdict = judge(handover, false);
    if (verdict == UBLK_RELEASE) {
        release(handover);
    } else if (verdict == UBLK_OFFER && is_wanted) {
        tell(handover, UBLK_OFFER_DISK, false);
        handover->is_owner = handover->can_read = false;
    } else {
        ublk_queue_open(handover->queue);
    }
}

// --- in standby ----------------------------------------------------------------------------------

static void review_in_standby(struct ublk_handover *handover)
{
    struct ublk_users users;
    if (handover->writer.process.pid == 0 ||
        handover->find_users(handover, &handover->writer.process, true, &users) != 0 ||
        users.is_open_by_known)
        return;
    ublk_queue_close(handover->queue);
    release(handover);
}

static void admit(struct ublk_handover *handover, bool serves_reads)
{
    handover->pause_ms = 0;
    if (serves_reads && !handover->can_read)
        handover->can_read = tell(handover, UBLK_PREPARE_READS, false) == 0;
    ublk_queue_admit(handover->queue, serves_reads && handover->can_read);
}

// A new process does not inherit the history of the last one. Writes that no visible process has
// made, such as the kernel's writeback, are counted to the last one while that is there.
static void meet_writer(struct ublk_handover *handover, const struct ublk_writer *writer)
{
    bool is_known = handover->writer.process.pid != 0;
    if (is_known && writer->process.pid == 0)
        return;
    if (!is_known || !process_is_same(&writer->process, &handover->writer.process))
        release(handover);
    set_writer(handover, writer);
}

static int take(struct ublk_handover *handover, const struct ublk_writer *writer)
{
    ublk_queue_close(handover->queue);
    meet_writer(handover, writer);
    if (handover->pause_ms == 0)
        handover->deadline_ms = now_ms() + handover->wait_ms_max;
    bool is_final = now_ms() >= handover->deadline_ms;
    int result = tell(handover, UBLK_TAKE_DISK, is_final);
    if (result == 0) {
        handover->pause_ms = 0;
        handover->is_owner = true;
        ublk_queue_open(handover->queue);
    } else if (result == -ESTALE || is_final) {
        admit(handover, !writer->uses_locks);
    } else {
        int last_ms = handover->pause_ms;
        handover->pause_ms = last_ms == 0             ? PAUSE_MS_MIN
                             : last_ms < PAUSE_MS_MAX ? 2 * last_ms
                                                      : last_ms;
        return handover->pause_ms;
    }
    return -1;
}

// Requests are marked before the look, so the lock of their sender is seen.
static int serve_in_standby(struct ublk_handover *handover)
{
    struct ublk_users users;
    struct ublk_writer writer;
    bool has_writes;
    if (!ublk_queue_survey(handover->queue, &has_writes))
        return -1;
    if (handover->has_no_image_lock && !has_writes) { // no lock to look for while a guest boots
        admit(handover, true);
        return -1;
    }
    const struct process_identity *known =
        handover->writer.process.pid != 0 ? &handover->writer.process : &handover->candidate;
    if (handover->find_users(handover, known, false, &users) != 0) {
        admit(handover, false);
        return -1;
    }
    handover->candidate = users.opener.pid != 0 ? users.opener : users.any;
    if (ublk_users_need_disk(&users, has_writes, &writer))
        return take(handover, &writer);
    admit(handover, true);
    return -1;
}

// True once for each writer.
static bool has_writer_exited(struct ublk_handover *handover)
{
    struct pollfd exited = {.fd = handover->writer_exit, .events = POLLIN};
    if (poll(&exited, 1, 0) <= 0)
        return false;
    close(handover->writer_exit);
    handover->writer_exit = -1;
    return true;
}

int ublk_handover_step(struct ublk_handover *handover, bool is_wanted)
{
    bool may_have_exited = has_writer_exited(handover) || handover->must_review;
    handover->must_review = false;
    if (handover->is_owner && (may_have_exited || is_wanted))
        review_as_owner(handover, is_wanted);
    else if (may_have_exited)
        review_in_standby(handover);
    int timeout_ms = handover->is_owner ? -1 : serve_in_standby(handover);
    return handover->must_review ? 0 : timeout_ms;
}

void ublk_handover_init(struct ublk_handover *handover, struct ublk_host *host,
                        struct ublk_queue *queue, const struct ublk_writer *writer)
{
    *handover = (struct ublk_handover){.host = host,
                                       .queue = queue,
                                       .writer = *writer,
                                       .writer_exit = -1,
                                       .wait_ms_max = WAIT_MS_MAX};
    watch_writer(handover);
    handover->must_review = true;
    handover->is_owner = tell(handover, UBLK_IS_OWNER, false) == 1;
    if (handover->is_owner)
        ublk_queue_open(queue);
}

void ublk_handover_deinit(struct ublk_handover *handover)
{
    cleanup_close_descriptor(&handover->writer_exit);
    handover->writer_exit = -1;
}
