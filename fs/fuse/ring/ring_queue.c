// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/ring/ring_queue.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/fuse/ring/ring_setup.h"

enum {
    LOCK_WAITS_MAX = 1024,
    RESERVED_ENTRIES = 256,
    POOL_KEPT_BYTES = 32 << 20, // by an idle queue
    DROP_LOCKED_PAGES = 24,     // MADV_DONTNEED_LOCKED
};

static const size_t pool_bytes = (size_t)RING_ENTRY_COUNT * RING_PAYLOAD_BYTES;

struct ring_queue {
    struct ring_parts *parts;
    struct ring_owner owner;
    int channel, wakeup;
    uint16_t number;
    pthread_t thread;
    sem_t started;
    int start_result;
    uint8_t *pool; // takes memory only where it is used; the kernel picks the lowest free buffer

    _Atomic(struct ring_entry *) answered; // last in, first out
    _Atomic uint64_t barrier, passed_barrier;
    atomic_bool is_stopping;

    // The thread's:
    struct io_uring uring;
    uint64_t wakeup_count;
    uint32_t held_count, lock_wait_count, transfer_count, highest_offset;
    struct ring_entry entries[RING_ENTRY_COUNT];
};

static _Thread_local const struct ring_queue *own_queue;

// --- submissions ---------------------------------------------------------------------------------

static void submit(struct ring_queue *queue)
{
    while (io_uring_sq_ready(&queue->uring) > 0) {
        int result = io_uring_submit(&queue->uring);
        CHECK(result >= 0 || result == -EINTR || result == -EAGAIN || result == -ENOMEM);
    }
}

// `data` is an entry, the queue for its wake-up, or NULL if the completion does not matter.
static struct io_uring_sqe *next_submission(struct ring_queue *queue, void *data)
{
    if (io_uring_sq_space_left(&queue->uring) == 0)
        submit(queue);
    struct io_uring_sqe *submission = io_uring_get_sqe(&queue->uring);
    memset(submission, 0, 2 * sizeof(*submission));
    io_uring_sqe_set_data(submission, data);
    return submission;
}

static uint16_t index_of(const struct ring_entry *entry)
{
    return (uint16_t)(entry - entry->queue->entries);
}

static uint8_t *payload_of(const struct ring_entry *entry)
{
    return entry->queue->pool + entry->headers.pool_offset;
}

// Between the caller's pages and a descriptor.
static void prepare_fixed(struct io_uring_sqe *submission, const struct ring_entry *entry,
                          bool is_write, int descriptor, uint64_t offset, uint32_t bytes)
{
    submission->opcode = is_write ? IORING_OP_WRITE_FIXED : IORING_OP_READ_FIXED;
    submission->fd = descriptor;
    submission->off = offset;
    submission->len = bytes;
    submission->rw_flags = RWF_NOWAIT;
    submission->buf_index = index_of(entry);
}

static void watch_wakeup(struct ring_queue *queue)
{
    struct io_uring_sqe *submission = next_submission(queue, queue);
    submission->opcode = IORING_OP_READ;
    submission->fd = queue->wakeup;
    submission->addr = (uintptr_t)&queue->wakeup_count;
    submission->len = sizeof(queue->wakeup_count);
}

// --- the caller's pages --------------------------------------------------------------------------

// With RWF_NOWAIT, an operation on the pipe has ended when the submission returns. The pipe is
// empty between two calls, so its content tells the result.
static void move_through_pipe(struct ring_entry *entry, bool is_write, uint32_t bytes)
{
    struct ring_queue *queue = entry->queue;
    prepare_fixed(next_submission(queue, NULL), entry, is_write, queue->parts->pipe[is_write],
                  UINT64_MAX, bytes);
    submit(queue);
}

static bool deliver_data(struct ring_entry *entry)
{
    const int *ends = entry->queue->parts->pipe;
    uint32_t bytes = entry->headers.payload_bytes;
    bool is_whole = write(ends[1], entry->read_data, bytes) == (ssize_t)bytes;
    if (is_whole)
        move_through_pipe(entry, false, bytes);
    return read(ends[0], entry->read_data, bytes) < 0 && is_whole;
}

// Every WRITE has a buffer of the pool, for its answer.
bool ring_entry_fetch_data(struct ring_entry *entry)
{
    uint32_t bytes = entry->headers.write.size;
    move_through_pipe(entry, true, bytes);
    if (read(entry->queue->parts->pipe[0], payload_of(entry), bytes) == (ssize_t)bytes)
        return true;
    ring_entry_answer(entry, -EIO, NULL, 0);
    return false;
}

// A WRITE has its offset and size where a READ has them.
void ring_entry_transfer(struct ring_entry *entry, int lun, uint64_t offset)
{
    prepare_fixed(next_submission(entry->queue, entry), entry,
                  entry->headers.in.opcode == FUSE_WRITE, lun, offset, entry->headers.read.size);
    entry->is_transferring = true;
    entry->queue->transfer_count++;
}

// --- answers -------------------------------------------------------------------------------------

static void set_answer(struct ring_entry *entry, int error, size_t bytes)
{
    struct ring_headers *headers = &entry->headers;
    headers->payload_bytes = (uint32_t)bytes;
    headers->out = (struct fuse_out_header){.len = (uint32_t)(sizeof(headers->out) + bytes),
                                            .error = error,
                                            .unique = headers->commit_id};
}

static void commit(struct ring_entry *entry)
{
    struct ring_queue *queue = entry->queue;
    if (entry->read_data != NULL) {
        if (!deliver_data(entry))
            set_answer(entry, -EIO, 0);
        free(entry->read_data);
        entry->read_data = NULL;
    }
    queue->held_count--;
    queue->lock_wait_count -= entry->is_lock_wait;
    struct ring_command command = {.commit_id = entry->headers.commit_id, .queue = queue->number};
    ring_command_prepare(next_submission(queue, entry), queue->channel, RING_COMMIT_AND_FETCH,
                         &command);
}

void ring_entry_answer_transfer(struct ring_entry *entry)
{
    size_t bytes = entry->headers.read.size;
    if (entry->headers.in.opcode == FUSE_WRITE) {
        struct fuse_write_out written = {.size = entry->headers.write.size};
        bytes = sizeof(written);
        memcpy(payload_of(entry), &written, bytes);
    }
    set_answer(entry, 0, bytes);
    commit(entry);
}

static void wake(struct ring_queue *queue)
{
    eventfd_write(queue->wakeup, 1);
}

void ring_entry_answer(struct ring_entry *entry, int error, const struct iovec *body, int count)
{
    struct ring_queue *queue = entry->queue;
    size_t bytes = 0;
    for (int i = 0; i < count; i++)
        bytes += body[i].iov_len;
    CHECK(bytes <= RING_PAYLOAD_BYTES);
    uint8_t *to = payload_of(entry);
    if (bytes > 0 && ring_entry_is_zero_copy(entry) && entry->headers.in.opcode == FUSE_READ)
        to = entry->read_data = memory_new(bytes);
    for (int i = 0; i < count; i++) {
        if (body[i].iov_len > 0)
            to = mempcpy(to, body[i].iov_base, body[i].iov_len);
    }
    set_answer(entry, error, bytes);
    struct ring_entry *first = atomic_load(&queue->answered);
    do {
        entry->next_answered = first;
    } while (!atomic_compare_exchange_weak(&queue->answered, &first, entry));
    // The queue's own thread looks at the list before it sleeps.
    if (first == NULL && own_queue != queue)
        wake(queue);
}

static void commit_answers(struct ring_queue *queue)
{
    struct ring_entry *oldest = NULL, *next;
    for (struct ring_entry *entry = atomic_exchange(&queue->answered, NULL); entry != NULL;
         entry = next) {
        next = entry->next_answered;
        entry->next_answered = oldest;
        oldest = entry;
    }
    for (; oldest != NULL; oldest = oldest->next_answered)
        commit(oldest);
}

// --- requests ------------------------------------------------------------------------------------

void ring_entry_assemble(const struct ring_entry *entry, void *request)
{
    const struct ring_headers *headers = &entry->headers;
    size_t argument_bytes = headers->in.len - sizeof(headers->in) - headers->payload_bytes;
    CHECK(argument_bytes <= sizeof(headers->argument));
    uint8_t *to = mempcpy(request, &headers->in, sizeof(headers->in));
    to = mempcpy(to, headers->argument, argument_bytes);
    memcpy(to, payload_of(entry), headers->payload_bytes);
}

// Whether requests that wait may depend on this one (rule 21).
static bool may_use_reserve(const struct ring_headers *headers)
{
    switch (headers->in.opcode) {
    case FUSE_READ:
        return headers->read.lock_owner == 0; // into pages
    case FUSE_WRITE:
        return (headers->write.write_flags & FUSE_WRITE_CACHE) != 0;
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return headers->lock.lk.type == F_UNLCK;
    case FUSE_FLUSH:
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
        return true;
    default:
        return false;
    }
}

// The kernel sends nothing while all entries are occupied, so they must never all wait (rule 64).
static void admit(struct ring_queue *queue, struct ring_entry *entry)
{
    const struct ring_headers *headers = &entry->headers;
    entry->is_lock_wait = headers->in.opcode == FUSE_SETLKW && headers->lock.lk.type != F_UNLCK;
    queue->lock_wait_count += entry->is_lock_wait;
    queue->held_count++;
    if (headers->pool_offset > queue->highest_offset)
        queue->highest_offset = headers->pool_offset;
    if (entry->is_lock_wait && queue->lock_wait_count > LOCK_WAITS_MAX)
        ring_entry_answer(entry, -ENOLCK, NULL, 0);
    else if (queue->held_count > RING_ENTRY_COUNT - RESERVED_ENTRIES && !may_use_reserve(headers))
        ring_entry_answer(entry, -ENOBUFS, NULL, 0);
    else
        queue->owner.serve(queue->owner.context, entry);
}

// A command fails when the connection has ended, which the readers of /dev/fuse notice as well.
static void complete(struct ring_queue *queue, void *data, int result)
{
    struct ring_entry *entry = data;
    if (data == queue) {
        watch_wakeup(queue);
    } else if (entry != NULL && entry->is_transferring) {
        entry->is_transferring = false;
        queue->transfer_count--;
        queue->owner.transferred(queue->owner.context, entry, result);
    } else if (entry != NULL && result == 0 && !atomic_load(&queue->is_stopping)) {
        admit(queue, entry);
    }
}

// The kernel uses the pool only inside this thread's system calls.
static void trim_pool(struct ring_queue *queue)
{
    if (queue->highest_offset < POOL_KEPT_BYTES || queue->held_count > 0 ||
        io_uring_sq_ready(&queue->uring) > 0 || io_uring_cq_ready(&queue->uring) > 0)
        return;
    madvise(queue->pool + POOL_KEPT_BYTES, pool_bytes - POOL_KEPT_BYTES, DROP_LOCKED_PAGES);
    queue->highest_offset = 0;
}

// Returns the number of completions. After an error, such as a signal, the thread comes again.
static unsigned turn(struct ring_queue *queue, bool may_sleep)
{
    struct io_uring_cqe *completion;
    unsigned count = 0;
    commit_answers(queue);
    if (queue->held_count == 0 && queue->highest_offset >= POOL_KEPT_BYTES) {
        submit(queue);
        trim_pool(queue);
    }
    if (may_sleep)
        io_uring_submit_and_wait(&queue->uring, 1);
    else
        io_uring_submit_and_get_events(&queue->uring);
    for (unsigned ready = io_uring_cq_ready(&queue->uring);
         count < ready && io_uring_peek_cqe(&queue->uring, &completion) == 0; count++) {
        void *data = io_uring_cqe_get_data(completion);
        int result = completion->res;
        io_uring_cqe_seen(&queue->uring, completion);
        complete(queue, data, result);
    }
    return count;
}

// The kernel posts only some of its pending completions in one call, and each entry has one at
// most.
static void pass_barrier(struct ring_queue *queue, uint64_t barrier)
{
    for (unsigned total = 0, count = 1; count > 0 && total < 2 * RING_ENTRY_COUNT; total += count)
        count = turn(queue, false);
    atomic_store(&queue->passed_barrier, barrier);
}

// --- the thread ----------------------------------------------------------------------------------

static void register_entry(struct ring_queue *queue, struct ring_entry *entry)
{
    entry->queue = queue;
    entry->parts[0] = (struct iovec){&entry->headers, sizeof(entry->headers)};
    struct io_uring_sqe *submission = next_submission(queue, entry);
    struct ring_command command = {.queue = queue->number, .buffer_index = index_of(entry)};
    ring_command_prepare(submission, queue->channel, RING_REGISTER, &command);
    submission->addr = (uintptr_t)entry->parts;
    submission->len = 2;
}

// The first error among the completions, which stay in the ring.
static int find_refusal(struct ring_queue *queue)
{
    struct io_uring_cqe *completion;
    unsigned head;
    io_uring_for_each_cqe(&queue->uring, head, completion)
    {
        if (completion->res < 0)
            return completion->res;
    }
    return 0;
}

static int set_up(struct ring_queue *queue)
{
    struct ring_command command = {
        .queue = queue->number,
        .pool = {.address = (uintptr_t)queue->pool, .bytes = (uint32_t)pool_bytes}};
    int result = ublk_ring_enable(&queue->parts->ring, &queue->uring);
    if (result == 0)
        result = ring_run_command(&queue->uring, queue->channel, RING_ADD_POOL, &command);
    if (result != 0)
        return result;
    for (uint32_t i = 0; i < RING_ENTRY_COUNT; i++)
        register_entry(queue, &queue->entries[i]);
    watch_wakeup(queue);
    submit(queue);
    return find_refusal(queue);
}

static void *queue_body(void *argument)
{
    struct ring_queue *queue = argument;
    char name[16];
    snprintf(name, sizeof(name), "lunfs-ring%u", queue->number);
    pthread_setname_np(pthread_self(), name);
    own_queue = queue;
    queue->start_result = set_up(queue);
    sem_post(&queue->started);
    while (queue->start_result == 0 &&
           (!atomic_load(&queue->is_stopping) || queue->transfer_count > 0)) {
        uint64_t barrier = atomic_load(&queue->barrier);
        if (barrier != atomic_load(&queue->passed_barrier))
            pass_barrier(queue, barrier);
        else
            turn(queue, true);
    }
    atomic_store(&queue->passed_barrier, UINT64_MAX);
    return NULL;
}

static int start_thread(struct ring_queue *queue)
{
    queue->wakeup = eventfd(0, EFD_CLOEXEC);
    if (queue->wakeup < 0)
        return -errno;
    void *pool = mmap(NULL, pool_bytes, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (pool == MAP_FAILED)
        return -errno;
    queue->pool = pool;
    madvise(pool, pool_bytes, MADV_NOHUGEPAGE); // most requests use one page of their buffer
    int error = pthread_create(&queue->thread, NULL, queue_body, queue);
    if (error != 0)
        return -error;
    while (sem_wait(&queue->started) != 0)
        continue;
    if (queue->start_result != 0)
        pthread_join(queue->thread, NULL);
    return queue->start_result;
}

int ring_queue_start(struct ring_parts *parts, int channel, uint16_t number,
                     struct ring_owner owner, struct ring_queue **out)
{
    struct ring_queue *queue = memory_new(sizeof(*queue));
    queue->parts = parts;
    queue->owner = owner;
    queue->channel = channel;
    queue->number = number;
    sem_init(&queue->started, 0, 0);
    int result = start_thread(queue);
    if (result == 0)
        *out = queue;
    else
        ring_queue_free(queue);
    return result;
}

void ring_queue_stop(struct ring_queue *queue)
{
    atomic_store(&queue->is_stopping, true);
    wake(queue);
    pthread_join(queue->thread, NULL);
}

void ring_queue_free(struct ring_queue *queue)
{
    if (queue->uring.sq.ring_ptr != NULL)
        io_uring_queue_exit(&queue->uring);
    for (uint32_t i = 0; i < RING_ENTRY_COUNT; i++)
        free(queue->entries[i].read_data);
    if (queue->pool != NULL)
        munmap(queue->pool, pool_bytes);
    if (queue->wakeup >= 0)
        close(queue->wakeup);
    sem_destroy(&queue->started);
    free(queue);
}

void ring_queue_set_barrier(struct ring_queue *queue, uint64_t barrier)
{
    atomic_store(&queue->barrier, barrier);
    wake(queue);
}

uint64_t ring_queue_passed_barrier(const struct ring_queue *queue)
{
    return atomic_load(&queue->passed_barrier);
}

struct ring_entry *ring_queue_entry(struct ring_queue *queue, uint32_t index)
{
    return &queue->entries[index];
}
