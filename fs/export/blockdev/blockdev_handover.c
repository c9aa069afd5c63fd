// SPDX-License-Identifier: Apache-2.0
#include "fs/export/blockdev/blockdev_handover.h"

#include <errno.h>
#include <poll.h>
#include <sys/pidfd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "fs/export/blockdev/blockdev_queue.h"

// The wait covers a restart of the owner's daemon. Each attempt reads the inode, which interrupts
// the owner's fast path.
enum { WAIT_MS_MAX = 20000, PAUSE_MS_MIN = 10, PAUSE_MS_MAX = 1280 };

enum { OTHER_COUNT_MAX = 8 };

static int tell(struct blockdev_handover *handover, enum blockdev_event event, bool is_final)
{
    const struct blockdev_report report = {
        .event = event, .writer = handover->writer, .is_final = is_final};
    return handover->host->handle(handover->host, &report);
}

static void watch_writer(struct blockdev_handover *handover)
{
    pid_t pid = handover->writer.process.pid;
    cleanup_close_descriptor(&handover->writer_exit);
    handover->writer_exit = pid > 0 ? pidfd_open(pid, 0) : -1;
    handover->must_review = pid > 0 && handover->writer_exit < 0 && errno == ESRCH;
}

static void set_writer(struct blockdev_handover *handover, const struct blockdev_writer *writer)
{
    if (process_is_same(&writer->process, &handover->writer.process) &&
        writer->uses_locks == handover->writer.uses_locks)
        return;
    handover->writer = *writer;
    handover->other_count = 0;
    watch_writer(handover);
    tell(handover, BLOCKDEV_SAVE_WRITER, false);
}

// The history ends before the writer is forgotten: a worker that dies in between only looks again.
static void release(struct blockdev_handover *handover)
{
    tell(handover, BLOCKDEV_RELEASE_DISK, false);
    handover->is_owner = handover->can_read = false;
    set_writer(handover, &(struct blockdev_writer){0});
}

// --- as the owner --------------------------------------------------------------------------------

static void open_queue(struct blockdev_handover *handover)
{
    bool is_alone = handover->writer.uses_locks && handover->other_count < OTHER_COUNT_MAX;
    blockdev_queue_open(handover->queue, is_alone ? handover->writer.process.pid : 0);
}

static enum blockdev_verdict judge(struct blockdev_handover *handover, enum blockdev_search extent)
{
    struct blockdev_users users;
    struct blockdev_writer writer = handover->writer;
    if (handover->find_users(handover, &writer.process, extent, &users) != 0)
        return BLOCKDEV_KEEP;
    enum blockdev_verdict verdict = blockdev_users_judge(&users, &writer);
    set_writer(handover, &writer);
    bool yields = handover->has_no_image_lock && !writer.uses_locks;
    return verdict == BLOCKDEV_KEEP && yields ? BLOCKDEV_OFFER : verdict;
}

// The look that counts is made with the queue closed: a source that resumes after a cancelled
// migration either shows its lock, or has written nothing since. A running VM is not paused.
static void review_as_owner(struct blockdev_handover *handover, bool is_wanted)
{
    enum blockdev_verdict verdict = judge(handover, BLOCKDEV_SEARCH_KNOWN);
    if (verdict == BLOCKDEV_KEEP)
        return;
    // Only the last close writes the cache back. A page that came later would take the disk again.
    if (verdict == BLOCKDEV_RELEASE && !handover->tend_cache(handover, false)) {
        handover->must_review = true;
        return;
    }
    blockdev_queue_close(handover->queue);
    verdict = judge(handover, BLOCKDEV_SEARCH_LOCKER);
    if (verdict == BLOCKDEV_RELEASE) {
        release(handover);
    } else if (verdict == BLOCKDEV_OFFER && is_wanted) {
        tell(handover, BLOCKDEV_OFFER_DISK, false);
        handover->is_owner = handover->can_read = false;
    } else {
        open_queue(handover);
        return;
    }
    handover->tend_cache(handover, true);
}

// An open queue holds only the writes of other processes. One that is no rival may write often, or
// share the writer's descriptor, so after a few of them senders are no longer told apart.
static void review_other_writers(struct blockdev_handover *handover)
{
    const struct process_identity known = handover->writer.process;
    struct blockdev_users users;
    bool has_writes;
    if (!blockdev_queue_survey(handover->queue, &has_writes))
        return;
    int result = handover->find_users(handover, &known, BLOCKDEV_SEARCH_ALL, &users);
    if (result == 0 && users.rival.pid != 0) {
        const struct blockdev_report report = {.event = BLOCKDEV_RIVAL_REFUSED,
                                               .writer = {users.rival, true}};
        if (!process_is_same(&users.rival, &handover->rival))
            handover->host->handle(handover->host, &report);
        handover->rival = users.rival;
        blockdev_queue_admit(handover->queue, BLOCKDEV_ADMIT_NONE);
    } else if (result == 0 && users.locker.pid != 0 && !process_is_same(&users.locker, &known)) {
        set_writer(handover, &(struct blockdev_writer){users.locker, true});
        open_queue(handover);
    } else {
        handover->other_count += result == 0;
        open_queue(handover);
    }
}

// --- in standby ----------------------------------------------------------------------------------

static void review_in_standby(struct blockdev_handover *handover)
{
    struct blockdev_users users;
    if (handover->writer.process.pid == 0 ||
        handover->find_users(handover, &handover->writer.process, BLOCKDEV_SEARCH_KNOWN, &users) !=
            0 ||
        users.is_open_by_known)
        return;
    blockdev_queue_close(handover->queue);
    release(handover);
}

// `may_be_locked`: some of the marked reads may be those of a process with the write lock.
static void admit(struct blockdev_handover *handover, bool may_be_locked)
{
    handover->pause_ms = 0;
    if (!handover->can_read)
        handover->can_read = tell(handover, BLOCKDEV_PREPARE_READS, false) == 0;
    blockdev_queue_admit(handover->queue, !handover->can_read ? BLOCKDEV_ADMIT_NONE
                                          : may_be_locked     ? BLOCKDEV_ADMIT_UNLOCKED_READS
                                          : handover->has_no_image_lock ? BLOCKDEV_ADMIT_ALL_READS
                                                                        : BLOCKDEV_ADMIT_READS);
}

// A new process does not inherit the history of the last one. Writes that no visible process has
// made, such as the kernel's writeback, are counted to the last one while that is there.
static void meet_writer(struct blockdev_handover *handover, const struct blockdev_writer *writer)
{
    bool is_known = handover->writer.process.pid != 0;
    if (is_known && writer->process.pid == 0)
        return;
    if (!is_known || !process_is_same(&writer->process, &handover->writer.process))
        release(handover);
    set_writer(handover, writer);
}

static int take(struct blockdev_handover *handover, const struct blockdev_writer *writer)
{
    blockdev_queue_close(handover->queue);
    meet_writer(handover, writer);
    if (handover->pause_ms == 0)
        handover->deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + handover->wait_ms_max;
    bool is_final = clock_now_ms(CLOCK_MONOTONIC) >= handover->deadline_ms;
    int result = tell(handover, BLOCKDEV_TAKE_DISK, is_final);
    if (result == 0) {
        handover->pause_ms = 0;
        handover->is_owner = true;
        handover->tend_cache(handover, true); // what was read in standby may be stale
        open_queue(handover);
    } else if (result == -ESTALE || is_final) {
        admit(handover, writer->uses_locks);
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
static int serve_in_standby(struct blockdev_handover *handover)
{
    struct blockdev_users users;
    struct blockdev_writer writer;
    bool has_writes;
    if (!blockdev_queue_survey(handover->queue, &has_writes))
        return -1;
    if (handover->has_no_image_lock && !has_writes) { // no lock to look for while a guest boots
        admit(handover, false);
        return -1;
    }
    const struct process_identity *known =
        handover->writer.process.pid != 0 ? &handover->writer.process : &handover->candidate;
    if (handover->find_users(handover, known, BLOCKDEV_SEARCH_LOCKER, &users) != 0) {
        admit(handover, true);
        return -1;
    }
    handover->candidate = users.opener.pid != 0 ? users.opener : users.any;
    if (blockdev_users_need_disk(&users, has_writes, &writer))
        return take(handover, &writer);
    admit(handover, false);
    return -1;
}

// True once for each writer.
static bool has_writer_exited(struct blockdev_handover *handover)
{
    struct pollfd exited = {.fd = handover->writer_exit, .events = POLLIN};
    if (poll(&exited, 1, 0) <= 0)
        return false;
    close(handover->writer_exit);
    handover->writer_exit = -1;
    return true;
}

int blockdev_handover_step(struct blockdev_handover *handover, bool is_wanted)
{
    bool may_have_exited = has_writer_exited(handover) || handover->must_review;
    handover->must_review = false;
    if (handover->is_owner && (may_have_exited || is_wanted))
        review_as_owner(handover, is_wanted);
    else if (may_have_exited)
        review_in_standby(handover);
    if (handover->is_owner)
        review_other_writers(handover);
    int timeout_ms = handover->is_owner ? -1 : serve_in_standby(handover);
    return handover->must_review ? 0 : timeout_ms;
}

void blockdev_handover_init(struct blockdev_handover *handover, struct blockdev_host *host,
                            struct blockdev_queue *queue, const struct blockdev_writer *writer)
{
    *handover = (struct blockdev_handover){.host = host,
                                           .queue = queue,
                                           .writer = *writer,
                                           .writer_exit = -1,
                                           .wait_ms_max = WAIT_MS_MAX};
    watch_writer(handover);
    handover->must_review = true;
    handover->is_owner = tell(handover, BLOCKDEV_IS_OWNER, false) == 1;
    if (handover->is_owner)
        open_queue(handover);
}

void blockdev_handover_deinit(struct blockdev_handover *handover)
{
    cleanup_close_descriptor(&handover->writer_exit);
    handover->writer_exit = -1;
}
