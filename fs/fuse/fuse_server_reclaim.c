// SPDX-License-Identifier: Apache-2.0
// Makes the space of files that were removed before a request available to that request.
//
// close(2) does not wait for its RELEASE, and a removed file is freed only after it:
//
//   close ─► RELEASE ──── commits ──────────────► the reaper frees the file
//            rm ─► UNLINK: still open    create ─► ENOSPC
#include "fs/fuse/fuse_server_request.h"

#include "base/runtime/environment.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

static const uint64_t poll_period_ns = 1000000;
// A RELEASE may need a lock whose invalidation waits for a page of the waiting request.
static const uint64_t wait_ns_max = 2000000000;

static bool has_release_until(const struct fuse_request *request, uint64_t until_ns)
{
    const struct fuse_request *other;
    LIST_FOREACH (other, &request->server->alive, alive) {
        if (other != request && other->type->is_cleanup && other->mark.since_ns <= until_ns)
            return true;
    }
    return false;
}

// Sleeps for a moment, unless the wait is over.
static bool poll_until(const struct fuse_request *request, uint64_t end_ns)
{
    struct environment *environment = request->server->volume->environment;
    if (request->is_killed || request->server->is_stopping ||
        environment_boot_ns(environment) >= end_ns)
        return false;
    environment_sleep(environment, poll_period_ns);
    return true;
}

static void wait_for_earlier_releases(struct fuse_request *request)
{
    struct fuse_server *server = request->server;
    struct environment *environment = server->volume->environment;
    uint64_t end_ns = environment_boot_ns(environment) + wait_ns_max;
    struct fuse_reader_rounds rounds;
    fuse_server_note_rounds(server, &rounds);
    while (!fuse_server_rounds_have_ended(server, &rounds) && poll_until(request, end_ns))
        continue;
    fuse_request_drain(server);
    uint64_t drained_ns = environment_boot_ns(environment);
    while (has_release_until(request, drained_ns) && poll_until(request, end_ns))
        continue;
}

bool fuse_request_reclaim(struct fuse_request *request, struct reclaim *reclaim)
{
    if (!reclaim->has_failed)
        wait_for_earlier_releases(request);
    else if (request->is_killed)
        return false;
    return operation_reclaim_some(request->server->volume, reclaim);
}
