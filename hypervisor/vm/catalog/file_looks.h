// SPDX-License-Identifier: Apache-2.0
// The inodes and stamps (PEEK_STAMP) of many files and of their directories, in few requests. Each
// file is looked at once.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct file_stamp {
    uint64_t inode, stamp;
};

struct file_look {
    char *path, *top; // the path without its last two parts
    // It is a regular file, neither of those parts is a link, and the daemon has answered. Only
    // then is the rest set.
    bool is_plain;
    char *real_top;
    struct file_stamp folder, file;
};

// Begins zeroed.
struct file_looks {
    void *tree;
    struct file_look **unasked;
    size_t unasked_count;
};

// The result belongs to `looks`. That of a new path is filled in by the next file_looks_ask.
const struct file_look *file_looks_add(struct file_looks *looks, const char *path);
void file_looks_ask(struct file_looks *looks);
void file_looks_deinit(struct file_looks *looks);
