// SPDX-License-Identifier: Apache-2.0
// The order of answers to page reads at the end of a file that another node has truncated.
//
// The kernel learns the new size from a short read, but only from the first one that is answered:
// that changes the inode's attribute version, and reads that were sent before no longer count.
//
//   size 10000, the kernel believes 1 MiB and reads ahead
//   READ 0+64K   ────────────── from the LUN ──────► 10000 bytes: ignored, the rest is zeroed
//   READ 64K+64K ─► 0 bytes: size = 64K              read(2) returns 65536 bytes
//
// So a page read that gets no data is answered after the reads in front of it. An invalidation
// changes that version too, so it is sent after the answers:
//
//   READ 64K+64K ─► gets the lock, finds no data ──────────────► 0 bytes: ignored, all is zeroed
//                   the other node stores its times ─► INVAL_INODE
#include "fs/fuse/fuse_server_request.h"

#include "base/runtime/environment.h"
#include "fs/volume/volume.h"

static const uint64_t poll_period_ns = 1000000;

static bool has_read_in_front(const struct fuse_request *request)
{
    const struct fuse_request *other;
    LIST_FOREACH (other, &request->server->alive, alive) {
        if (other->type == request->type && other->node == request->node &&
            other->in.data.is_page && other->in.data.offset < request->in.data.offset)
            return true;
    }
    return false;
}

static bool must_give_up(const struct fuse_request *request)
{
    return request->is_killed || request->server->is_stopping;
}

// The kernel hands out requests in order, so the earlier reads are with the readers or the core.
void fuse_request_wait_for_earlier_reads(struct fuse_request *request)
{
    struct fuse_server *server = request->server;
    struct fuse_reader_rounds rounds;
    fuse_server_note_rounds(server, &rounds);
    while (!fuse_server_rounds_have_ended(server, &rounds) && !must_give_up(request))
        environment_sleep(server->volume->environment, poll_period_ns);
    fuse_request_drain(server);
    while (has_read_in_front(request) && !must_give_up(request))
        environment_sleep(server->volume->environment, poll_period_ns);
}

static bool is_recall_delayed(const struct fuse_server *server, fuse_ino_t node)
{
    const struct fuse_request *request;
    LIST_FOREACH (request, &server->alive, alive) {
        if (request->delays_recall && request->node == node)
            return true;
    }
    return false;
}

void fuse_server_wait_for_page_reads(struct fuse_server *server, fuse_ino_t node)
{
    struct fuse_request *request;
    LIST_FOREACH (request, &server->alive, alive)
        request->delays_recall |= request->is_page_read && request->node == node;
    while (is_recall_delayed(server, node))
        wait_queue_wait(server->volume->scheduler, &server->recall_waiters);
}
