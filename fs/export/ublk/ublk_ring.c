// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_ring.h"

#include <errno.h>
#include <liburing.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/export/queue/export_lane.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"

enum {
    SUBMISSIONS = 256,
    COMPLETIONS = 1024,
    BANK_COUNT = UBLK_NO_BUFFER / UBLK_QUEUE_DEPTH, // the kernel's table is no larger
    TRANSFER_MARK = 1,                              // added to the address in a user_data
};

struct ublk_ring {
    struct export_waiter waiter; // first
    struct io_uring uring;
    bool is_polling; // the epoll descriptor; that submission's user_data is NULL
    bool is_bank_used[BANK_COUNT];
    LIST_HEAD(, ublk_ring_member) members;
};

// --- before the sandbox --------------------------------------------------------------------------

// No flag of a submission is allowed either. Recent kernels restrict registrations only if the list
// names one, so it names one that has no effect on an enabled ring.
static int restrict_ring(int descriptor)
{
    static const uint8_t operations[] = {IORING_OP_URING_CMD,  IORING_OP_POLL_ADD,
                                         IORING_OP_READ,       IORING_OP_WRITE,
                                         IORING_OP_READ_FIXED, IORING_OP_WRITE_FIXED};
    struct io_uring_restriction allowed[sizeof(operations) + 1];
    memset(allowed, 0, sizeof(allowed));
    for (size_t i = 0; i < sizeof(operations); i++) {
        allowed[i].opcode = IORING_RESTRICTION_SQE_OP;
        allowed[i].sqe_op = operations[i];
    }
    allowed[sizeof(operations)].opcode = IORING_RESTRICTION_REGISTER_OP;
    allowed[sizeof(operations)].register_op = IORING_REGISTER_ENABLE_RINGS;
    const struct io_uring_rsrc_register table = {.nr = UBLK_NO_BUFFER,
                                                 .flags = IORING_RSRC_REGISTER_SPARSE};
    int result =
        io_uring_register((unsigned)descriptor, IORING_REGISTER_BUFFERS2, &table, sizeof(table));
    return result < 0 ? result
                      : io_uring_register((unsigned)descriptor, IORING_REGISTER_RESTRICTIONS,
                                          allowed, sizeof(operations) + 1);
}

void ublk_ring_make(struct ublk_spare_ring *spare)
{
    spare->parameters = (struct io_uring_params){
        .cq_entries = COMPLETIONS,
        .flags = IORING_SETUP_R_DISABLED | IORING_SETUP_CQSIZE | IORING_SETUP_SUBMIT_ALL |
                 IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN};
    spare->descriptor = io_uring_setup(SUBMISSIONS, &spare->parameters);
    int result = spare->descriptor >= 0 ? restrict_ring(spare->descriptor) : 0;
    if (result < 0) {
        close(spare->descriptor);
        spare->descriptor = result;
    }
}

static void *make_rings(void *argument)
{
    struct ublk_spare_ring *rings = argument;
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    for (int i = 0; i < UBLK_RINGS_MAX && (i == 0 || i < processors); i++)
        ublk_ring_make(&rings[i]);
    return NULL;
}

// In a thread that ends: closing a ring interrupts a system call of the thread that made it.
void ublk_rings_make(struct ublk_spare_ring rings[UBLK_RINGS_MAX])
{
    pthread_t thread;
    for (int i = 0; i < UBLK_RINGS_MAX; i++)
        rings[i].descriptor = -ENOSYS;
    if (ublk_control_is_kernel_recent() && pthread_create(&thread, NULL, make_rings, rings) == 0)
        pthread_join(thread, NULL);
}

// --- submissions ---------------------------------------------------------------------------------

void ublk_ring_submit(struct ublk_ring *ring)
{
    while (io_uring_sq_ready(&ring->uring) > 0) {
        int result = io_uring_submit(&ring->uring);
        CHECK(result >= 0 || result == -EINTR || result == -EAGAIN || result == -ENOMEM);
    }
}

static struct io_uring_sqe *next_submission(struct ublk_ring *ring)
{
    if (io_uring_sq_space_left(&ring->uring) == 0)
        ublk_ring_submit(ring);
    struct io_uring_sqe *submission = io_uring_get_sqe(&ring->uring);
    memset(submission, 0, sizeof(*submission));
    return submission;
}

void ublk_ring_command(struct ublk_ring *ring, int device, unsigned command,
                       const struct ublk_answer *answer, uint64_t address, struct ublk_fetch *fetch)
{
    struct io_uring_sqe *submission = next_submission(ring);
    submission->opcode = IORING_OP_URING_CMD;
    submission->fd = device;
    submission->cmd_op = command;
    submission->addr = address;
    memcpy((char *)submission + offsetof(struct io_uring_sqe, cmd), answer, sizeof(*answer));
    io_uring_sqe_set_data(submission, fetch);
}

// Rule 62. RWF_NOWAIT keeps the kernel from queueing the transfer and starting it later, and the
// LUN is named by its descriptor, which the write barrier can replace.
void ublk_ring_transfer(struct ublk_ring *ring, struct export_transfer *transfer, unsigned buffer,
                        const void *base)
{
    const struct iocb *iocb = &transfer->iocb;
    bool is_read = iocb->aio_lio_opcode == IO_CMD_PREAD;
    struct io_uring_sqe *submission = next_submission(ring);
    CHECK(is_read || iocb->aio_lio_opcode == IO_CMD_PWRITE);
    submission->opcode = is_read ? IORING_OP_READ : IORING_OP_WRITE;
    submission->fd = iocb->aio_fildes;
    submission->off = (uint64_t)iocb->u.c.offset;
    submission->addr = (uintptr_t)iocb->u.c.buf;
    submission->len = (uint32_t)iocb->u.c.nbytes;
    submission->rw_flags = RWF_NOWAIT;
    if (buffer != UBLK_NO_BUFFER) {
        submission->opcode = is_read ? IORING_OP_READ_FIXED : IORING_OP_WRITE_FIXED;
        submission->addr -= (uintptr_t)base;
        submission->buf_index = (uint16_t)buffer;
    }
    io_uring_sqe_set_data(submission, (char *)transfer + TRANSFER_MARK);
}

// --- waiting -------------------------------------------------------------------------------------

static void complete(struct ublk_ring *ring, void *data, int result)
{
    if (data == NULL) {
        ring->is_polling = false;
    } else if (((uintptr_t)data & TRANSFER_MARK) != 0) {
        struct export_transfer *transfer = (void *)((char *)data - TRANSFER_MARK);
        transfer->complete(transfer, result);
    } else {
        struct ublk_fetch *fetch = data;
        fetch->complete(fetch, result);
    }
}

// After an error, such as a timeout or a signal, the thread simply comes again.
static void submit_and_wait(struct ublk_ring *ring, int timeout_ms)
{
    struct io_uring_cqe *first;
    struct __kernel_timespec timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000000LL};
    if (timeout_ms == 0)
        io_uring_submit_and_get_events(&ring->uring);
    else if (timeout_ms < 0)
        io_uring_submit_and_wait(&ring->uring, 1);
    else
        io_uring_submit_and_wait_timeout(&ring->uring, &first, 1, &timeout, NULL);
}

static bool wait_in_ring(struct export_waiter *waiter, int epoll, int timeout_ms)
{
    struct ublk_ring *ring = (struct ublk_ring *)waiter;
    struct io_uring_cqe *completion;
    if (!ring->is_polling)
        io_uring_prep_poll_add(next_submission(ring), epoll, POLLIN);
    ring->is_polling = true;
    submit_and_wait(ring, timeout_ms);
    export_lane_note_time(waiter->lane);
    for (unsigned left = io_uring_cq_ready(&ring->uring);
         left > 0 && io_uring_peek_cqe(&ring->uring, &completion) == 0; left--) {
        void *data = io_uring_cqe_get_data(completion);
        int result = completion->res;
        io_uring_cqe_seen(&ring->uring, completion);
        complete(ring, data, result);
    }
    return !ring->is_polling;
}

// --- life ----------------------------------------------------------------------------------------

void ublk_ring_join(struct ublk_ring *ring, struct ublk_ring_member *member, bool wants_buffers)
{
    unsigned bank = wants_buffers ? 0 : BANK_COUNT;
    while (bank < BANK_COUNT && ring->is_bank_used[bank])
        bank++;
    if (bank < BANK_COUNT)
        ring->is_bank_used[bank] = true;
    member->first_buffer = bank * UBLK_QUEUE_DEPTH;
    LIST_INSERT_HEAD(&ring->members, member, link);
}

void ublk_ring_leave(struct ublk_ring *ring, struct ublk_ring_member *member)
{
    if (member->first_buffer != UBLK_NO_BUFFER)
        ring->is_bank_used[member->first_buffer / UBLK_QUEUE_DEPTH] = false;
    LIST_REMOVE(member, link);
}

static void free_ring(struct export_waiter *waiter)
{
    struct ublk_ring *ring = (struct ublk_ring *)waiter;
    struct ublk_ring_member *member = LIST_FIRST(&ring->members);
    io_uring_queue_exit(&ring->uring);
    while (member != NULL) {
        struct ublk_ring_member *next = LIST_NEXT(member, link);
        member->free(member);
        member = next;
    }
    free(ring);
}

struct ublk_ring *ublk_ring_of(struct export_lane *lane)
{
    return (struct ublk_ring *)export_lane_waiter(lane);
}

int ublk_ring_enable(struct ublk_spare_ring *spare, struct io_uring *uring)
{
    struct io_uring_params *parameters = &spare->parameters;
    int descriptor = spare->descriptor;
    if (descriptor < 0)
        return descriptor;
    int result = io_uring_register((unsigned)descriptor, IORING_REGISTER_ENABLE_RINGS, NULL, 0);
    if (result == 0)
        result = io_uring_queue_mmap(descriptor, parameters, uring);
    if (result != 0)
        return result;
    // io_uring_queue_init would do this; io_uring_queue_mmap of liburing 2.3 does not.
    uring->flags = parameters->flags;
    uring->features = parameters->features;
    uring->ring_fd = uring->enter_ring_fd = descriptor;
    for (unsigned i = 0; i < parameters->sq_entries; i++)
        uring->sq.array[i] = i;
    return 0;
}

int ublk_ring_adopt(struct export_lane *lane, struct ublk_spare_ring *spare)
{
    struct ublk_ring *ring = memory_new(sizeof(*ring));
    int result = ublk_ring_enable(spare, &ring->uring);
    if (result != 0) {
        free(ring);
        return result;
    }
    ring->waiter = (struct export_waiter){.wait = wait_in_ring, .free = free_ring};
    export_lane_set_waiter(lane, &ring->waiter);
    return 0;
}
