// SPDX-License-Identifier: Apache-2.0
// The least that a ublk server can do: each request goes to the same offset of a LUN.
//
//   null_ublk LUN LINK [copy]
//
// LINK becomes a link to the device. It ends on SIGTERM. With `copy` it does not use the program's
// pages, also if the kernel offers them.
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"

enum { IS_TRANSFER = 1 << 16 }; // in a user_data, beside the tag

struct server {
    struct io_uring ring;
    int lun, device;
    bool registers_pages, copies;
    uint32_t number;
    const struct ublk_request *requests;
    char *buffers;
};

static void fetch(struct server *server, unsigned command, uint16_t tag, int result)
{
    const struct ublk_answer answer = {.tag = tag, .result = result};
    struct io_uring_sqe *submission = io_uring_get_sqe(&server->ring);
    io_uring_prep_rw(IORING_OP_URING_CMD, submission, server->device, NULL, 0, 0);
    submission->cmd_op = command;
    submission->addr = server->registers_pages ? tag : 0;
    memcpy((char *)submission + offsetof(struct io_uring_sqe, cmd), &answer, sizeof(answer));
    submission->user_data = tag;
}

static unsigned operation_of(const struct server *server, uint16_t tag)
{
    return server->requests[tag].operation_and_flags & UBLK_OPERATION_MASK;
}

static void begin(struct server *server, uint16_t tag)
{
    unsigned operation = operation_of(server, tag);
    unsigned length = server->requests[tag].sectors << UBLK_SECTOR_SHIFT;
    uint64_t offset = server->requests[tag].first_sector << UBLK_SECTOR_SHIFT;
    char *buffer = server->buffers + (size_t)tag * UBLK_REQUEST_BYTES_MAX;
    struct io_uring_sqe *submission = io_uring_get_sqe(&server->ring);
    if (operation == UBLK_OPERATION_READ && server->copies) {
        io_uring_prep_read(submission, server->lun, buffer, length, offset);
    } else if (operation == UBLK_OPERATION_READ) {
        io_uring_prep_read_fixed(submission, server->lun, NULL, length, offset, tag);
    } else if (operation == UBLK_OPERATION_WRITE && server->copies) {
        CHECK(pread(server->device, buffer, length, ublk_data_offset(tag)) == length);
        io_uring_prep_write(submission, server->lun, buffer, length, offset);
    } else if (operation == UBLK_OPERATION_WRITE) {
        io_uring_prep_write_fixed(submission, server->lun, NULL, length, offset, tag);
    } else {
        io_uring_prep_fsync(submission, server->lun, IORING_FSYNC_DATASYNC);
    }
    submission->user_data = tag | IS_TRANSFER;
}

static void end(struct server *server, uint16_t tag, int result)
{
    const char *buffer = server->buffers + (size_t)tag * UBLK_REQUEST_BYTES_MAX;
    if (result > 0 && server->copies && operation_of(server, tag) == UBLK_OPERATION_READ)
        CHECK(pwrite(server->device, buffer, (size_t)result, ublk_data_offset(tag)) == result);
    fetch(server, UBLK_COMMIT_AND_FETCH, tag, result);
}

// Until the device is stopped.
static void *serve(void *argument)
{
    struct server *server = argument;
    struct io_uring_cqe *completion;
    CHECK(io_uring_queue_init(2 * UBLK_QUEUE_DEPTH, &server->ring,
                              IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN) == 0);
    CHECK(io_uring_register_buffers_sparse(&server->ring, UBLK_QUEUE_DEPTH) == 0);
    for (unsigned tag = 0; tag < UBLK_QUEUE_DEPTH; tag++)
        fetch(server, UBLK_FETCH, (uint16_t)tag, 0);
    for (;;) {
        io_uring_submit_and_wait(&server->ring, 1);
        while (io_uring_peek_cqe(&server->ring, &completion) == 0) {
            uint16_t tag = (uint16_t)completion->user_data;
            if ((completion->user_data & IS_TRANSFER) != 0)
                end(server, tag, completion->res);
            else if (completion->res == 0)
                begin(server, tag);
            else
                return NULL;
            io_uring_cqe_seen(&server->ring, completion);
        }
    }
}

static void open_device(struct server *server, bool wants_copies)
{
    struct ublk_info info;
    char path[32];
    const struct ublk_disk disk = {.size_bytes = (uint64_t)lseek(server->lun, 0, SEEK_END)};
    CHECK(ublk_control_add(&disk, &info) == 0);
    server->number = info.number;
    server->registers_pages = (info.features & UBLK_FEATURE_AUTO_BUFFER) != 0;
    server->copies = wants_copies || !server->registers_pages;
    snprintf(path, sizeof(path), UBLK_QUEUE_PREFIX "%u", info.number);
    server->device = open(path, O_RDWR);
    server->requests = mmap(NULL, UBLK_QUEUE_DEPTH * sizeof(*server->requests), PROT_READ,
                            MAP_SHARED, server->device, 0);
    server->buffers = aligned_alloc(4096, (size_t)UBLK_QUEUE_DEPTH * UBLK_REQUEST_BYTES_MAX);
    CHECK(server->requests != MAP_FAILED && server->buffers != NULL);
}

int main(int count, char **arguments)
{
    static struct server server;
    char node[32];
    pthread_t thread;
    sigset_t ending;
    int signal;
    if (count < 3) {
        fprintf(stderr, "usage: null_ublk LUN LINK [copy]\n");
        return 2;
    }
    sigemptyset(&ending);
    sigaddset(&ending, SIGTERM);
    sigprocmask(SIG_BLOCK, &ending, NULL);
    server.lun = open(arguments[1], O_RDWR | O_DIRECT);
    CHECK(server.lun >= 0);
    open_device(&server, count > 3);
    CHECK(pthread_create(&thread, NULL, serve, &server) == 0);
    CHECK(ublk_control_send(UBLK_START, server.number, NULL, 0, (uint64_t)getpid()) == 0);
    snprintf(node, sizeof(node), UBLK_BLOCK_PREFIX "%u", server.number);
    CHECK(symlink(node, arguments[2]) == 0);
    sigwait(&ending, &signal);
    unlink(arguments[2]);
    return ublk_control_remove(server.number) == 0 ? 0 : 1;
}
