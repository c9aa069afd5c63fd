// SPDX-License-Identifier: Apache-2.0
// A FUSE server that does nothing but move data, with one engine for each way in which the kernel
// can deliver requests. It shows the limit of that way for any file system. The mount has one file,
// `file`, whose offset N is offset N of the backing file. Every error of the setup is fatal.
#pragma once

#include <linux/fuse.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    NULL_PAGE_BYTES = 4096,
    NULL_TRANSFER_BYTES = 1 << 20,
    NULL_REPLY_BYTES = 256, // of any reply but that to READ
};

struct null_server {
    int channel; // /dev/fuse
    int backing; // O_DIRECT
    uint64_t size;
    unsigned thread_count;
    bool clones;   // each thread has its own descriptor
    bool is_async; // the last idle thread submits with Linux AIO instead of blocking
    bool splices;  // data of reads goes through a pipe
};

// Exits with a message about `what` if `result` is negative: -1 with errno, or -errno.
void null_require(long result, const char *what);
// Zeroed, resident, and in huge pages if the host has them.
void *null_map(size_t bytes);
// Answers any request but READ and WRITE: the length of the reply in `out`, or -errno. `name` is
// the name of a LOOKUP.
int null_answer(const struct null_server *server, const struct fuse_in_header *request,
                const char *name, void *out);

// Starts its threads and returns. The process exits when the mount ends.
void null_device_start(struct null_server *server);
