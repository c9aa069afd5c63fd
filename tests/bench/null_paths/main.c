// SPDX-License-Identifier: Apache-2.0
// null_paths ENGINE THREADS BACKING DIRECTORY
//
// Mounts the null file system (null_paths.h) and serves it in the foreground until it is unmounted.
// THREADS is the number of threads that read /dev/fuse.
#include "tests/bench/null_paths/null_paths.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    FILE_NODE = 2,
    HUGE_PAGE_BYTES = 2 << 20,
    THREADS_MAX = 256,
    BACKGROUND_REQUESTS = 4096,
};

static const struct {
    const char *name;
    struct null_server server;
} engines[] = {
    {"threads", {.clones = false}},
    {"cloned", {.clones = true}},
    {"splice", {.splices = true}},
    {"aio", {.is_async = true}},
};

void null_require(long result, const char *what)
{
    if (result >= 0)
        return;
    fprintf(stderr, "null_paths: %s: %s\n", what, strerror(result == -1 ? errno : (int)-result));
    _exit(1);
}

void *null_map(size_t bytes)
{
    bytes += -bytes % HUGE_PAGE_BYTES;
    void *memory = aligned_alloc(HUGE_PAGE_BYTES, bytes);
    if (memory == NULL)
        abort();
    madvise(memory, bytes, MADV_HUGEPAGE);
    return memset(memory, 0, bytes);
}

static struct fuse_attr attributes_of(const struct null_server *server, uint64_t node)
{
    if (node == FUSE_ROOT_ID)
        return (struct fuse_attr){.ino = node, .mode = S_IFDIR | 0755, .nlink = 2};
    return (struct fuse_attr){.ino = node,
                              .size = server->size,
                              .blocks = server->size / 512,
                              .mode = S_IFREG | 0600,
                              .nlink = 1,
                              .blksize = NULL_PAGE_BYTES};
}

int null_answer(const struct null_server *server, const struct fuse_in_header *request,
                const char *name, void *out)
{
    switch (request->opcode) {
    case FUSE_LOOKUP:
        if (strcmp(name, "file") != 0)
            return -ENOENT;
        *(struct fuse_entry_out *)out =
            (struct fuse_entry_out){.nodeid = FILE_NODE, .attr = attributes_of(server, FILE_NODE)};
        return sizeof(struct fuse_entry_out);
    case FUSE_GETATTR:
        *(struct fuse_attr_out *)out =
            (struct fuse_attr_out){.attr = attributes_of(server, request->nodeid)};
        return sizeof(struct fuse_attr_out);
    case FUSE_OPEN:
        *(struct fuse_open_out *)out =
            (struct fuse_open_out){.open_flags = FOPEN_DIRECT_IO | FOPEN_PARALLEL_DIRECT_WRITES};
        return sizeof(struct fuse_open_out);
    case FUSE_FSYNC:
        return fdatasync(server->backing) == 0 ? 0 : -errno;
    case FUSE_RELEASE:
        return 0;
    default:
        return -ENOSYS;
    }
}

static void answer_init(const struct null_server *server)
{
    struct fuse_in_header *request = null_map(NULL_TRANSFER_BYTES);
    null_require(read(server->channel, request, NULL_TRANSFER_BYTES), "read INIT");
    struct {
        struct fuse_out_header header;
        struct fuse_init_out init;
    } reply = {
        {.len = sizeof(reply), .unique = request->unique},
        {.major = FUSE_KERNEL_VERSION,
         .minor = FUSE_KERNEL_MINOR_VERSION,
         .flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_MAX_PAGES | FUSE_INIT_EXT,
         .max_background = BACKGROUND_REQUESTS,
         .congestion_threshold = BACKGROUND_REQUESTS,
         .max_write = NULL_TRANSFER_BYTES,
         .max_pages = NULL_TRANSFER_BYTES / NULL_PAGE_BYTES},
    };
    null_require(write(server->channel, &reply, sizeof(reply)), "answer INIT");
    free(request);
}

static void serve(struct null_server *server, const char *backing, const char *directory)
{
    char options[128];
    server->backing = open(backing, O_RDWR | O_DIRECT | O_CLOEXEC);
    null_require(server->backing, backing);
    server->size = (uint64_t)lseek(server->backing, 0, SEEK_END);
    server->channel = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    null_require(server->channel, "/dev/fuse");
    snprintf(options, sizeof(options), "fd=%d,rootmode=40000,user_id=0,group_id=0",
             server->channel);
    null_require(mount("null_paths", directory, "fuse", MS_NOSUID | MS_NODEV, options), directory);
    answer_init(server);
    null_device_start(server);
    for (;;)
        pause();
}

int main(int argc, char **argv)
{
    unsigned long thread_count = argc == 5 ? strtoul(argv[2], NULL, 10) : 0;
    for (size_t i = 0; i < sizeof(engines) / sizeof(engines[0]); i++) {
        struct null_server server = engines[i].server;
        server.thread_count = (unsigned)thread_count;
        if (thread_count > 0 && thread_count <= THREADS_MAX &&
            strcmp(argv[1], engines[i].name) == 0)
            serve(&server, argv[3], argv[4]);
    }
    fputs("usage: null_paths threads|cloned|splice|aio THREADS BACKING DIRECTORY\n", stderr);
    return 2;
}
