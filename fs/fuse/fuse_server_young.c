// SPDX-License-Identifier: Apache-2.0
// Descriptors that have just created or emptied their file (rule 55).
//
// A descriptor can continue only if the file's creation is committed. A commit for each would make
// tar and cp -r several times slower, and they close a small file within a millisecond. So such a
// descriptor is *young* at first: its changes are only flagged as volatile. If it is still open
// after 10 ms, they are committed, and every later one outlives the worker before it is answered.
#include "fs/fuse/fuse_server_request.h"

#include "base/runtime/environment.h"
#include "fs/volume/volume.h"

static const uint64_t youth_ns = 10000000;

void fuse_handle_end_youth(struct fuse_server *server, struct fuse_handle *handle)
{
    if (handle->young_until_ns != 0)
        TAILQ_REMOVE(&server->young_handles, handle, young_link);
    handle->young_until_ns = 0;
}

// An error leaves the descriptor flagged, and shows at its next change.
static void mature_handles(void *argument)
{
    struct fuse_server *server = argument;
    struct environment *environment = server->volume->environment;
    struct fuse_handle *handle;
    while (!server->is_stopping && (handle = TAILQ_FIRST(&server->young_handles)) != NULL) {
        uint64_t now_ns = environment_boot_ns(environment);
        if (now_ns < handle->young_until_ns) {
            environment_sleep(environment, handle->young_until_ns - now_ns);
            continue;
        }
        server->maturing_handle = handle;
        fuse_handle_begin_settling(server, handle);
        server->maturing_handle = NULL;
        wait_queue_wake_all(server->volume->scheduler, &server->idle_waiters);
    }
    server->is_maturing = false;
    wait_queue_wake_all(server->volume->scheduler, &server->idle_waiters);
}

void fuse_handle_begin_youth(struct fuse_server *server, struct fuse_handle *handle)
{
    atomic_store(&handle->settles_changes, false);
    handle->young_until_ns = environment_boot_ns(server->volume->environment) + youth_ns;
    TAILQ_INSERT_TAIL(&server->young_handles, handle, young_link);
    if (server->is_maturing || server->is_stopping)
        return;
    server->is_maturing = true;
    coroutine_start(server->volume->scheduler, "commit of new files", mature_handles, server);
}
