// SPDX-License-Identifier: Apache-2.0
// The kernel's size of a file that another node has truncated (rule 157).
//
// The kernel fills the rest of a short page read with zeros, and takes the size from that reply
// only if no other reply about the inode has come in between:
//
//   size 10000, the kernel believes 1 MiB
//   READ 0+64K   ────────────── from the LUN ──────► 10000 bytes: ignored, the rest is zeroed
//   READ 64K+64K ─► 0 bytes: size = 64K              read(2) returns 65536 bytes
//
// No notification lowers a size, and no order of the replies is safe, because the kernel takes some
// of them only when their caller runs. So such a read waits, with the inode's lock, until the
// helper has made the kernel ask for the size and has seen it arrive (fs/guard/guard_size.h).
#include "fs/fuse/fuse_server_request.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/volume/volume.h"

static const uint64_t poll_period_ns = 200000;

// Lives in the coroutine of the read that has asked.
struct size_correction {
    LIST_ENTRY(size_correction) link;
    uint32_t id;
    fuse_ino_t node;
    const struct attributes *attributes;
    int result; // -EINPROGRESS until the helper has answered
};

// --- what the kernel may believe -----------------------------------------------------------------

// One for each open inode: a pod may have thousands of handles of a file.
struct kernel_size {
    LIST_ENTRY(kernel_size) link;
    uint64_t inode;
    size_t handle_count;
    _Atomic uint64_t max; // the largest that the kernel may have been told
};

static struct kernel_size *find(const struct fuse_server *server, uint64_t inode)
{
    struct kernel_size *each;
    LIST_FOREACH (each, &server->kernel_sizes[fuse_handle_bucket(inode)], link) {
        if (each->inode == inode)
            return each;
    }
    return NULL;
}

static void set_bound(struct kernel_size *bound, uint64_t size, bool is_exact)
{
    if (bound != NULL && (is_exact || size > atomic_load(&bound->max)))
        atomic_store(&bound->max, size);
}

void fuse_sizes_join(struct fuse_server *server, struct fuse_handle *handle)
{
    struct kernel_size *bound = find(server, handle->inode);
    if (bound == NULL) {
        bound = memory_new(sizeof(*bound));
        bound->inode = handle->inode;
        bound->max = UINT64_MAX; // an earlier worker may have told it
        LIST_INSERT_HEAD(&server->kernel_sizes[fuse_handle_bucket(handle->inode)], bound, link);
    }
    bound->handle_count++;
    handle->kernel_size = bound;
}

// The file may have shrunk between the lookup and the open.
void fuse_sizes_note_opened(const struct fuse_server *server, struct fuse_handle *handle,
                            const struct attributes *opened)
{
    const struct told_size *told = &server->told_sizes[opened->inode % FUSE_TOLD_SIZES];
    set_bound(handle->kernel_size,
              MAX((uint64_t)opened->stat.st_size, told->inode == opened->inode ? told->size : 0),
              handle->kernel_size->handle_count == 1);
}

void fuse_sizes_leave(struct fuse_handle *handle)
{
    struct kernel_size *bound = handle->kernel_size;
    if (--bound->handle_count > 0)
        return;
    LIST_REMOVE(bound, link);
    free(bound);
}

void fuse_sizes_note_told(struct fuse_server *server, const struct attributes *told, bool is_taken)
{
    if (!S_ISREG(told->stat.st_mode))
        return;
    const uint64_t size = (uint64_t)told->stat.st_size;
    server->told_sizes[told->inode % FUSE_TOLD_SIZES] = (struct told_size){told->inode, size};
    set_bound(find(server, told->inode), size, is_taken);
}

// The kernel reads no page that lies wholly behind its size.
bool fuse_sizes_is_read_too_short(const struct fuse_handle *handle, uint64_t offset, size_t length,
                                  size_t bytes)
{
    return bytes < length && (length - bytes >= (size_t)getpagesize() ||
                              offset + bytes < atomic_load(&handle->kernel_size->max));
}

// --- correcting it -------------------------------------------------------------------------------

const struct attributes *fuse_sizes_in_correction(const struct fuse_server *server, fuse_ino_t node)
{
    const struct size_correction *each;
    LIST_FOREACH (each, &server->size_corrections, link) {
        if (each->node == node)
            return each->attributes;
    }
    return NULL;
}

static void hear_helper(struct fuse_server *server)
{
    struct guard_message answer;
    struct size_correction *each;
    while (guard_message_receive(server->config.helper_socket, &answer) > 0) {
        LIST_FOREACH (each, &server->size_corrections, link) {
            if (answer.type == GUARD_CORRECT_SIZE && each->id == answer.id)
                each->result = -(int)answer.status;
        }
    }
}

// The wait is limited: the helper needs the attributes of the root, whose lock may be with a node
// that waits for this inode.
static int ask_helper(struct fuse_server *server, struct size_correction *correction)
{
    struct environment *environment = server->volume->environment;
    const uint64_t end_ns = environment_boot_ns(environment) + GUARD_SIZE_PATIENCE_MS * 1000000ULL;
    const struct guard_message question = {
        .type = GUARD_CORRECT_SIZE,
        .id = correction->id,
        .key = correction->node,
        .incarnation = correction->attributes->generation,
        .victim_key = (uint64_t)correction->attributes->stat.st_size,
    };
    int result = guard_message_send(server->config.helper_socket, &question);
    if (result != 0)
        return result;
    while (correction->result == -EINPROGRESS && !server->is_stopping &&
           environment_boot_ns(environment) < end_ns) {
        environment_sleep(environment, poll_period_ns);
        hear_helper(server);
    }
    return correction->result == -EINPROGRESS ? -ETIMEDOUT : correction->result;
}

void fuse_sizes_correct(void *context, const struct attributes *file, size_t bytes)
{
    struct fuse_request *request = context;
    struct fuse_server *server = request->server;
    if (!fuse_sizes_is_read_too_short(request->handle, request->in.data.offset,
                                      request->in.data.length, bytes))
        return;
    if (fuse_sizes_in_correction(server, request->node) != NULL) { // under the same lock
        while (fuse_sizes_in_correction(server, request->node) != NULL)
            environment_sleep(server->volume->environment, poll_period_ns);
        return;
    }
    struct size_correction mine = {.id = ++server->size_correction_count,
                                   .node = request->node,
                                   .attributes = file,
                                   .result = -EINPROGRESS};
    LIST_INSERT_HEAD(&server->size_corrections, &mine, link);
    int result = ask_helper(server, &mine);
    LIST_REMOVE(&mine, link);
    fuse_sizes_note_told(server, file, true);
    if (result != 0 && !server->is_stopping)
        log_notice(server->volume->log,
                   "inode %llu was truncated, and the kernel could not be told: %s; a concurrent "
                   "read may return zeros behind its end",
                   (unsigned long long)file->inode, error_text(result));
}
