// SPDX-License-Identifier: Apache-2.0
// The kernel stores a smaller size at once, but stat(2) then waits for the pages that are being
// read. So one thread asks, and another watches.
#include "fs/guard/guard_size.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/protocol/fuse_mount.h"

enum { FILEID_INO64_GEN = 0x81, WATCH_US = 100 };

struct watched_file {
    int descriptor;
    uint64_t size, end_ms;
};

// A FUSE file handle has the node ID, high word first, and the generation.
static int open_node(const char *directory, uint64_t node, uint64_t generation)
{
    const uint32_t words[] = {(uint32_t)(node >> 32), (uint32_t)node, (uint32_t)generation};
    if (!fuse_mount_is_lunfs(directory, NULL, 0))
        return -ENOENT;
    CLEANUP_CLOSE int root = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return -errno;
    CLEANUP_FREE struct file_handle *handle = memory_new(sizeof(*handle) + sizeof(words));
    handle->handle_bytes = sizeof(words);
    handle->handle_type = FILEID_INO64_GEN;
    memcpy(handle->f_handle, words, sizeof(words));
    int file = open_by_handle_at(root, handle, O_PATH | O_CLOEXEC);
    return file < 0 ? -errno : file;
}

// -EAGAIN while the kernel's size is too large, and there is time left.
static int check(const struct watched_file *file)
{
    struct statx known;
    if (statx(file->descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &known) != 0)
        return -errno;
    if (known.stx_size <= file->size)
        return 0;
    return clock_now_ms(CLOCK_BOOTTIME) < file->end_ms ? -EAGAIN : -ETIMEDOUT;
}

// The kernel discards a reply that another one or an invalidation has overtaken.
static void *ask(void *argument)
{
    const struct watched_file *file = argument;
    struct statx asked;
    while (check(file) == -EAGAIN &&
           statx(file->descriptor, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &asked) ==
               0)
        usleep(WATCH_US);
    return NULL;
}

static void answer(int socket, const struct guard_message *question, int result)
{
    guard_message_send(socket, &(struct guard_message){.type = GUARD_CORRECT_SIZE,
                                                       .id = question->id,
                                                       .status = (uint32_t)-result});
}

void guard_size_correct(const char *directory, const struct guard_message *question, int socket)
{
    const uint64_t end_ms = clock_now_ms(CLOCK_BOOTTIME) + GUARD_SIZE_PATIENCE_MS;
    CLEANUP_CLOSE int descriptor = open_node(directory, question->key, question->incarnation);
    struct watched_file file = {descriptor, question->victim_key, end_ms};
    pthread_t asker;
    int result = descriptor < 0 ? descriptor : -pthread_create(&asker, NULL, ask, &file);
    if (result != 0) {
        answer(socket, question, result);
        return;
    }
    while ((result = check(&file)) == -EAGAIN)
        usleep(WATCH_US);
    answer(socket, question, result);
    pthread_join(asker, NULL);
}
