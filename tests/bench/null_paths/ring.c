// SPDX-License-Identifier: Apache-2.0
// The null server's engines for FUSE over io_uring. The kernel has a queue for each CPU, and each
// queue gets a thread with a ring that also carries its transfers. Without copies, the kernel
// registers the caller's pages in the ring's buffer table at the index of the entry.
#include "tests/bench/null_paths/null_paths.h"

#include <errno.h>
#include <liburing.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "fs/fuse/ring/ring_abi.h"

enum { ENTRY_COUNT = 128 };

struct entry {
    struct ring_headers headers;
    struct iovec parts[2];
    bool is_transferring;
};

struct queue {
    const struct null_server *server;
    uint16_t number;
    struct io_uring ring;
    uint8_t *pool;
    struct entry entries[ENTRY_COUNT];
};

static struct io_uring_sqe *prepare(struct queue *queue, enum ring_operation operation,
                                    struct ring_command command)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(&queue->ring);
    if (sqe == NULL)
        abort(); // each entry has one at most
    command.queue = queue->number;
    memset(sqe, 0, 2 * sizeof(*sqe));
    ring_command_prepare(sqe, queue->server->channel, operation, &command);
    return sqe;
}

static void run_command(struct queue *queue, enum ring_operation operation,
                        struct ring_command command)
{
    struct io_uring_cqe *cqe;
    prepare(queue, operation, command);
    null_require(io_uring_submit_and_wait(&queue->ring, 1), "io_uring_enter");
    null_require(io_uring_wait_cqe(&queue->ring, &cqe), "io_uring_enter");
    null_require(cqe->res, "set up a FUSE queue");
    io_uring_cqe_seen(&queue->ring, cqe);
}

static void set_up(struct queue *queue)
{
    bool is_zero_copy = queue->server->is_zero_copy;
    // Even without copies, each WRITE takes a buffer for its reply.
    uint32_t pool_bytes = ENTRY_COUNT * NULL_TRANSFER_BYTES;
    unsigned flags = IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN;
    null_require(io_uring_queue_init(ENTRY_COUNT, &queue->ring, flags), "io_uring_setup");
    null_require(io_uring_register_buffers_sparse(&queue->ring, ENTRY_COUNT), "buffer table");
    queue->pool = null_map(pool_bytes);
    run_command(queue, RING_ADD_QUEUE,
                (struct ring_command){.flags = is_zero_copy ? RING_QUEUE_ZERO_COPY : 0});
    run_command(queue, RING_ADD_POOL,
                (struct ring_command){.pool = {(uintptr_t)queue->pool, pool_bytes, 0}});
    for (unsigned i = 0; i < ENTRY_COUNT; i++) {
        struct entry *entry = &queue->entries[i];
        struct io_uring_sqe *sqe =
            prepare(queue, RING_REGISTER,
                    (struct ring_command){.buffer_index = (uint16_t)(is_zero_copy ? i : 0)});
        entry->parts[0] = (struct iovec){&entry->headers, sizeof(entry->headers)};
        sqe->addr = (uintptr_t)entry->parts;
        sqe->len = 2;
        io_uring_sqe_set_data(sqe, entry);
    }
}

// `result` is the length of the reply, or -errno.
static void commit(struct queue *queue, struct entry *entry, int result)
{
    struct ring_headers *headers = &entry->headers;
    headers->payload_bytes = result > 0 ? (uint32_t)result : 0;
    headers->out = (struct fuse_out_header){.len = sizeof(headers->out) + headers->payload_bytes,
                                            .error = result < 0 ? result : 0,
                                            .unique = headers->commit_id};
    entry->is_transferring = false;
    io_uring_sqe_set_data(prepare(queue, RING_COMMIT_AND_FETCH,
                                  (struct ring_command){.commit_id = headers->commit_id}),
                          entry);
}

static void start_transfer(struct queue *queue, struct entry *entry)
{
    const struct ring_headers *headers = &entry->headers;
    bool is_write = headers->in.opcode == FUSE_WRITE;
    struct io_uring_sqe *sqe = io_uring_get_sqe(&queue->ring);
    // A WRITE has its offset and size at the same place as a READ.
    io_uring_prep_rw(is_write ? IORING_OP_WRITE : IORING_OP_READ, sqe, queue->server->backing,
                     queue->pool + headers->pool_offset, headers->read.size, headers->read.offset);
    if ((headers->flags & RING_ENTRY_ZERO_COPY) != 0) {
        sqe->opcode = is_write ? IORING_OP_WRITE_FIXED : IORING_OP_READ_FIXED;
        sqe->addr = 0;
        sqe->buf_index = (uint16_t)(entry - queue->entries);
    }
    io_uring_sqe_set_data(sqe, entry);
    entry->is_transferring = true;
}

static void advance(struct queue *queue, struct entry *entry, int result)
{
    const struct fuse_in_header *request = &entry->headers.in;
    void *payload = queue->pool + entry->headers.pool_offset;
    if (entry->is_transferring && request->opcode == FUSE_WRITE && result >= 0) {
        *(struct fuse_write_out *)payload = (struct fuse_write_out){.size = (uint32_t)result};
        commit(queue, entry, sizeof(struct fuse_write_out));
    } else if (entry->is_transferring) {
        commit(queue, entry, result);
    } else if (result == -ENOTCONN) {
        _exit(0);
    } else if (result < 0) {
        null_require(result, "fetch a request");
    } else if (request->opcode == FUSE_READ || request->opcode == FUSE_WRITE) {
        start_transfer(queue, entry);
    } else {
        commit(queue, entry, null_answer(queue->server, request, payload, payload));
    }
}

static void *serve_queue(void *argument)
{
    struct queue *queue = argument;
    if (queue->server->pins) {
        cpu_set_t cpus = {0};
        CPU_SET(queue->number, &cpus);
        sched_setaffinity(0, sizeof(cpus), &cpus); // fails for a CPU that is offline
    }
    set_up(queue);
    for (;;) {
        struct io_uring_cqe *cqe;
        unsigned head, count = 0;
        io_uring_submit_and_wait(&queue->ring, 1);
        io_uring_for_each_cqe(&queue->ring, head, cqe)
        {
            advance(queue, io_uring_cqe_get_data(cqe), cqe->res);
            count++;
        }
        io_uring_cq_advance(&queue->ring, count);
    }
    return NULL;
}

void null_ring_start(struct null_server *server)
{
    for (int i = 0; i < get_nprocs_conf(); i++) {
        struct queue *queue = null_map(sizeof(*queue));
        pthread_t thread;
        queue->server = server;
        queue->number = (uint16_t)i;
        null_require(-pthread_create(&thread, NULL, serve_queue, queue), "start a thread");
    }
}
