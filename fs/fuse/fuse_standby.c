// SPDX-License-Identifier: Apache-2.0
// The state was written by a worker, which has fewer rights than this process: every index and
// length in it is checked before use.
#include "fs/fuse/fuse_standby.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "fs/fuse/fuse_caller.h"
#include "fs/fuse/fuse_dialect.h"
#include "fs/fuse/fuse_state.h"

enum {
    SHORT_WAIT_MS = 1000,
    READS_AT_ONCE = 256,
    NOTIFY_INC_EPOCH = 8, // Linux 6.16
    INVALIDATION_THREADS_MAX = 1024,
    INVALIDATION_BLOCKED_NS = 5000000,
};

static uint32_t slot_count(const struct fuse_state *state)
{
    return fuse_state_count(&state->slot_count, FUSE_STATE_SLOTS);
}

static void set_blocking(int channel, bool blocks)
{
    int flags = fcntl(channel, F_GETFL);
    fcntl(channel, F_SETFL, blocks ? flags & ~O_NONBLOCK : flags | O_NONBLOCK);
}

// --- taking over ---------------------------------------------------------------------------------

static bool is_stored(const struct fuse_state *state, uint64_t unique)
{
    for (uint32_t i = 0; i < slot_count(state); i++) {
        if (state->slots[i].state == FUSE_SLOT_WAITING && state->slots[i].unique == unique)
            return true;
    }
    return false;
}

static void collect_lane(const struct fuse_standby *standby, uint32_t lane, bool is_final)
{
    struct fuse_state *state = standby->map->state;
    struct fuse_in_header *header = fuse_state_lane_request(state, lane);
    uint64_t unique = header->unique;
    if (fuse_channel_is_waiting(standby->channel, unique) && !is_stored(state, unique)) {
        uint32_t bytes = header->len;
        if (bytes > FUSE_STATE_READ_BYTES || fuse_slot_store(state, header, bytes) == NULL)
            fuse_channel_answer(standby->channel, unique, EIO, NULL, 0);
    }
    if (is_final)
        header->unique = 0;
}

// Repeating a write that was answered could undo a later one, so only what the kernel still waits
// for is kept. A file whose OPEN was not answered will never get a RELEASE.
static void collect_slot(const struct fuse_standby *standby, struct fuse_slot *slot)
{
    uint32_t state = atomic_load(&slot->state);
    if (state == FUSE_SLOT_FREE || state == FUSE_SLOT_ANSWERED)
        return;
    if (state != FUSE_SLOT_WAITING || !fuse_channel_is_waiting(standby->channel, slot->unique)) {
        fuse_slot_free(standby->map, slot);
        return;
    }
    struct fuse_file_record *opened = fuse_state_file(standby->map->state, slot->opened_id);
    if (opened != NULL)
        atomic_store(&opened->state, FUSE_FILE_FREE);
    slot->opened_id = 0;
}

void fuse_standby_begin(const struct fuse_standby *standby, bool is_final)
{
    struct fuse_state *state = standby->map->state;
    set_blocking(standby->channel, false);
    for (uint32_t i = 0; i < slot_count(state); i++)
        collect_slot(standby, &state->slots[i]);
    for (uint32_t i = 0; i < fuse_state_count(&state->lane_count, FUSE_STATE_LANES); i++)
        collect_lane(standby, i, is_final);
}

void fuse_standby_end(const struct fuse_standby *standby)
{
    set_blocking(standby->channel, true);
}

// --- answering -----------------------------------------------------------------------------------

static void answer(const struct fuse_standby *standby, struct fuse_slot *slot, int error,
                   const void *body, size_t bytes)
{
    fuse_channel_answer(standby->channel, slot->unique, error, body, bytes);
    fuse_slot_free(standby->map, slot);
}

static bool has_locks(const struct fuse_state *state, uint64_t owner)
{
    for (uint32_t i = 0; i < fuse_state_count(&state->lock_count, FUSE_STATE_LOCKS); i++) {
        if (state->locks[i].is_used && state->locks[i].owner == owner)
            return true;
    }
    return false;
}

// An exiting process sends one for each descriptor, and no signal ends that wait.
static void answer_flush(const struct fuse_standby *standby, struct fuse_slot *slot,
                         const struct fuse_flush_in *in)
{
    struct fuse_state *state = standby->map->state;
    const struct fuse_file_record *file = fuse_state_file(state, in->fh);
    bool is_lost =
        file == NULL || file->state == FUSE_FILE_LOST || file->resume.has_volatile_changes != 0;
    if (is_lost && standby->is_worker_leaving && !standby->is_failing)
        return;
    fuse_channel_answer(standby->channel, slot->unique, is_lost ? EIO : 0, NULL, 0);
    if (has_locks(state, in->lock_owner))
        atomic_store(&slot->state, FUSE_SLOT_ANSWERED);
    else
        fuse_slot_free(standby->map, slot);
}

// Only for root, whom the stale mode grants nothing. The kernel keeps neither answer.
static bool answer_about_root(const struct fuse_standby *standby, struct fuse_slot *slot,
                              const struct fuse_in_header *header)
{
    const struct fuse_state *state = standby->map->state;
    struct fuse_attr_out attributes = {.attr = state->root};
    struct fuse_statfs_out space = {.st = state->space};
    struct fuse_dialect_statx_out extended;
    if (header->nodeid != FUSE_ROOT_ID || header->uid != 0)
        return false;
    fuse_dialect_fill_basic_statx(&state->root, &extended);
    if (fuse_dialect_is_statx(header))
        answer(standby, slot, 0, &extended, sizeof(extended));
    else if (header->opcode == FUSE_GETATTR)
        answer(standby, slot, 0, &attributes, sizeof(attributes));
    else if (header->opcode == FUSE_STATFS)
        answer(standby, slot, 0, &space, sizeof(space));
    else
        return false;
    return true;
}

static bool is_for_pages(const struct fuse_in_header *header)
{
    const struct fuse_read_in *read_in = (const void *)(header + 1);
    const struct fuse_write_in *write_in = (const void *)(header + 1);
    return (header->opcode == FUSE_READ && read_in->lock_owner == 0) ||
           (header->opcode == FUSE_WRITE && (write_in->write_flags & FUSE_WRITE_CACHE) != 0);
}

// A lock wait ends for any signal, unless a worker may have granted the lock already.
static bool is_given_up(const struct fuse_standby *standby, const struct fuse_slot *slot,
                        const struct fuse_in_header *header)
{
    if (!fuse_channel_repeat_interrupt(standby->channel, slot->unique))
        return false;
    return (header->opcode == FUSE_SETLKW && !slot->progress.has_changed) ||
           fuse_caller_is_dying((pid_t)header->pid);
}

static void look_after(const struct fuse_standby *standby, struct fuse_slot *slot, uint64_t now_ms)
{
    const struct fuse_in_header *header = fuse_slot_request(standby->map->state, slot);
    if (slot->since_ms == 0)
        slot->since_ms = now_ms;
    bool is_late = now_ms >= slot->since_ms + SHORT_WAIT_MS;
    if (header->opcode == FUSE_RELEASE) // no process waits for it
        return;
    if ((is_late || standby->is_failing) && answer_about_root(standby, slot, header))
        return;
    if (header->opcode == FUSE_FLUSH)
        answer_flush(standby, slot, (const void *)(header + 1));
    else if (header->opcode == FUSE_RELEASEDIR)
        answer(standby, slot, 0, NULL, 0);
    else if (standby->is_failing || (standby->is_worker_stuck && is_late && is_for_pages(header)))
        answer(standby, slot, EIO, NULL, 0);
    else if (now_ms > slot->since_ms && is_given_up(standby, slot, header))
        answer(standby, slot, EINTR, NULL, 0);
}

void fuse_standby_patrol(const struct fuse_standby *standby, uint64_t now_ms)
{
    struct fuse_state *state = standby->map->state;
    for (uint32_t i = 0; i < slot_count(state); i++) {
        if (atomic_load(&state->slots[i].state) == FUSE_SLOT_WAITING)
            look_after(standby, &state->slots[i], now_ms);
    }
}

static bool needs_answer(uint32_t opcode)
{
    return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT &&
           opcode != FUSE_NOTIFY_REPLY;
}

bool fuse_standby_read(const struct fuse_standby *standby, uint64_t now_ms)
{
    // The last lane's buffer: a worker that lingers has no thread left that reads into it.
    struct fuse_state *state = standby->map->state;
    struct fuse_in_header *header = (void *)state->lane_buffers[FUSE_STATE_LANES - 1];
    for (unsigned i = 0; i < READS_AT_ONCE; i++) {
        ssize_t bytes = read(standby->channel, header, FUSE_STATE_REQUEST_BYTES);
        if (bytes < (ssize_t)sizeof(*header))
            return errno == EAGAIN || errno == EINTR || errno == ENOENT;
        if (!needs_answer(header->opcode))
            continue;
        struct fuse_slot *slot = fuse_slot_store(state, header, (size_t)bytes);
        if (slot != NULL)
            look_after(standby, slot, now_ms);
        else
            fuse_channel_answer(standby->channel, header->unique, EIO, NULL, 0);
    }
    return true;
}

// --- the kernel's caches -------------------------------------------------------------------------

static void notify(int channel, int code, const void *body, size_t bytes)
{
    fuse_channel_answer(channel, 0, -code, body, bytes);
}

struct invalidation {
    const struct fuse_standby *standby;
    uint32_t count;
    _Atomic uint32_t next; // index of a file record
};

static void *invalidate_files(void *argument)
{
    struct invalidation *work = argument;
    const struct fuse_state *state = work->standby->map->state;
    for (uint32_t i; (i = atomic_fetch_add(&work->next, 1)) < work->count;) {
        struct fuse_notify_inval_inode_out all = {.ino = state->files[i].node};
        if (state->files[i].state != FUSE_FILE_FREE)
            notify(work->standby->channel, FUSE_NOTIFY_INVAL_INODE, &all, sizeof(all));
    }
    return NULL;
}

// A file blocks its thread until the next worker answers, so another thread starts whenever all
// are blocked.
void fuse_standby_invalidate(const struct fuse_standby *standby)
{
    const struct fuse_state *state = standby->map->state;
    struct invalidation work = {standby, fuse_state_count(&state->file_count, FUSE_STATE_FILES), 0};
    pthread_t threads[INVALIDATION_THREADS_MAX];
    unsigned thread_count = 0;
    if (standby->keeps_names)
        notify(standby->channel, NOTIFY_INC_EPOCH, NULL, 0);
    for (uint32_t seen = 0; seen < work.count; seen = atomic_load(&work.next)) {
        if (thread_count > 0)
            nanosleep(&(struct timespec){.tv_nsec = INVALIDATION_BLOCKED_NS}, NULL);
        if (atomic_load(&work.next) != seen)
            continue;
        if (thread_count == INVALIDATION_THREADS_MAX ||
            pthread_create(&threads[thread_count], NULL, invalidate_files, &work) != 0)
            break;
        thread_count++;
    }
    invalidate_files(&work);
    while (thread_count > 0)
        pthread_join(threads[--thread_count], NULL);
}
