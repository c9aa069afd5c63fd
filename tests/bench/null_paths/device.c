// SPDX-License-Identifier: Apache-2.0
// The null server's engines that read /dev/fuse.
#include "tests/bench/null_paths/null_paths.h"

#include <errno.h>
#include <fcntl.h>
#include <libaio.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>

enum {
    WRITE_HEADER_BYTES = sizeof(struct fuse_in_header) + sizeof(struct fuse_write_in),
    ASYNC_DEPTH = 256,
    ASYNC_BYTES_MAX = 65536,
};

struct transfer {
    struct iocb iocb;
    uint64_t unique;
    uint8_t *data;
    atomic_bool is_used;
};

struct device {
    const struct null_server *server;
    atomic_uint idle_count;
    io_context_t context;
    struct transfer transfers[ASYNC_DEPTH];
};

struct reader {
    struct device *device;
    int channel;
    int pipe[2];
    struct fuse_in_header *request;
    uint8_t *data; // aligned; where the data of a WRITE arrives
};

// `result` is the length of `body`, or -errno.
static void reply(int channel, uint64_t unique, long result, void *body)
{
    size_t bytes = result > 0 ? (size_t)result : 0;
    struct fuse_out_header header = {.len = (uint32_t)(sizeof(header) + bytes),
                                     .error = result < 0 ? (int32_t)result : 0,
                                     .unique = unique};
    struct iovec parts[] = {{&header, sizeof(header)}, {body, bytes}};
    if (writev(channel, parts, 2) < 0 && errno != ENOENT)
        null_require(-1, "reply");
}

static void reply_written(int channel, uint64_t unique, long result)
{
    struct fuse_write_out out = {.size = (uint32_t)result};
    reply(channel, unique, result < 0 ? result : (long)sizeof(out), &out);
}

static void reply_spliced(const struct reader *reader, size_t bytes)
{
    struct fuse_out_header header = {.len = (uint32_t)(sizeof(header) + bytes),
                                     .unique = reader->request->unique};
    struct iovec parts[] = {{&header, sizeof(header)}, {reader->data, bytes}};
    null_require(vmsplice(reader->pipe[1], parts, 2, 0), "vmsplice");
    null_require(splice(reader->pipe[0], NULL, reader->channel, NULL, header.len, 0), "splice");
}

static void *complete_transfers(void *argument)
{
    struct device *device = argument;
    struct io_event events[ASYNC_DEPTH];
    for (;;) {
        int count = io_getevents(device->context, 1, ASYNC_DEPTH, events, NULL);
        for (int i = 0; i < count; i++) {
            struct transfer *transfer = events[i].data;
            if (transfer->iocb.aio_lio_opcode == IO_CMD_PWRITE)
                reply_written(device->server->channel, transfer->unique, (long)events[i].res);
            else
                reply(device->server->channel, transfer->unique, (long)events[i].res,
                      transfer->data);
            atomic_store(&transfer->is_used, false);
        }
    }
    return NULL;
}

static bool submit(const struct reader *reader, const struct fuse_read_in *in)
{
    struct device *device = reader->device;
    for (unsigned i = 0; i < ASYNC_DEPTH && in->size <= ASYNC_BYTES_MAX; i++) {
        struct transfer *transfer = &device->transfers[i];
        struct iocb *iocb = &transfer->iocb;
        if (atomic_load(&transfer->is_used) || atomic_exchange(&transfer->is_used, true))
            continue;
        io_prep_pread(iocb, device->server->backing, transfer->data, in->size, (off_t)in->offset);
        if (reader->request->opcode == FUSE_WRITE) {
            iocb->aio_lio_opcode = IO_CMD_PWRITE;
            memcpy(transfer->data, reader->data, in->size);
        }
        iocb->data = transfer;
        transfer->unique = reader->request->unique;
        null_require(io_submit(device->context, 1, &iocb), "io_submit");
        return true;
    }
    return false;
}

// A WRITE has its offset and size where a READ has them.
static void move_data(const struct reader *reader, bool is_last_idle)
{
    const struct null_server *server = reader->device->server;
    const struct fuse_read_in *in = (const void *)(reader->request + 1);
    bool is_write = reader->request->opcode == FUSE_WRITE;
    if (server->is_async && is_last_idle && submit(reader, in))
        return;
    long result = is_write ? pwrite(server->backing, reader->data, in->size, (off_t)in->offset)
                           : pread(server->backing, reader->data, in->size, (off_t)in->offset);
    if (result < 0)
        result = -errno;
    if (is_write)
        reply_written(reader->channel, reader->request->unique, result);
    else if (server->splices && result > 0)
        reply_spliced(reader, (size_t)result);
    else
        reply(reader->channel, reader->request->unique, result, reader->data);
}

static void serve_request(const struct reader *reader)
{
    const struct fuse_in_header *request = reader->request;
    uint64_t out[NULL_REPLY_BYTES / sizeof(uint64_t)];
    bool is_last_idle = atomic_fetch_sub(&reader->device->idle_count, 1) == 1;
    if (request->opcode == FUSE_READ || request->opcode == FUSE_WRITE)
        move_data(reader, is_last_idle);
    else if (request->opcode != FUSE_FORGET && request->opcode != FUSE_BATCH_FORGET &&
             request->opcode != FUSE_INTERRUPT)
        reply(reader->channel, request->unique,
              null_answer(reader->device->server, request, (const char *)(request + 1), out), out);
    atomic_fetch_add(&reader->device->idle_count, 1);
}

static int clone_channel(int channel)
{
    uint32_t original = (uint32_t)channel;
    int clone = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    null_require(clone, "/dev/fuse");
    null_require(ioctl(clone, FUSE_DEV_IOC_CLONE, &original), "clone /dev/fuse");
    return clone;
}

static void *read_requests(void *argument)
{
    struct reader reader = {.device = argument};
    const struct null_server *server = reader.device->server;
    reader.channel = server->clones ? clone_channel(server->channel) : server->channel;
    reader.data = (uint8_t *)null_map(NULL_PAGE_BYTES + NULL_TRANSFER_BYTES) + NULL_PAGE_BYTES;
    reader.request = (void *)(reader.data - WRITE_HEADER_BYTES);
    if (server->splices) {
        null_require(pipe(reader.pipe), "pipe");
        null_require(fcntl(reader.pipe[0], F_SETPIPE_SZ, 2 * NULL_TRANSFER_BYTES), "pipe size");
    }
    for (;;) {
        if (read(reader.channel, reader.request, WRITE_HEADER_BYTES + NULL_TRANSFER_BYTES) > 0)
            serve_request(&reader);
        else if (errno != EINTR && errno != ENOENT)
            _exit(errno != ENODEV);
    }
}

void null_device_start(struct null_server *server)
{
    struct device *device = null_map(sizeof(*device));
    pthread_t thread;
    device->server = server;
    device->idle_count = server->thread_count;
    if (server->is_async) {
        uint8_t *buffers = null_map((size_t)ASYNC_DEPTH * ASYNC_BYTES_MAX);
        for (size_t i = 0; i < ASYNC_DEPTH; i++)
            device->transfers[i].data = buffers + i * ASYNC_BYTES_MAX;
        null_require(io_setup(ASYNC_DEPTH, &device->context), "io_setup");
        null_require(-pthread_create(&thread, NULL, complete_transfers, device), "start a thread");
    }
    for (unsigned i = 0; i < server->thread_count; i++)
        null_require(-pthread_create(&thread, NULL, read_requests, device), "start a thread");
}
