// SPDX-License-Identifier: Apache-2.0
// A walk over the regular files below a directory, in few requests. Each step is relative to an
// open directory, because the kernel asks the daemon for every part of a path. The files come in
// batches, so that the daemon can be asked about all of one at once. No symbolic link is followed,
// and what is removed meanwhile is passed over.
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

struct text;

enum { FILE_WALK_BATCH_MAX = 64 };

struct walked_directory {
    const struct walked_directory *parent; // NULL at the top, whose name is its path
    const char *name;
    unsigned depth;
    int fd;
    bool is_marked; // the caller's
};

struct walked_file {
    char name[NAME_MAX + 1];
    uint64_t inode;
    uint64_t size, allocated_bytes, link_count; // only with `reads_sizes`
};

struct file_walk {
    bool reads_sizes; // without it only directories are opened or locked
    bool crosses_mounts;
    uint64_t deadline_ms; // of CLOCK_MONOTONIC; 0: none
    // Whether to list a directory, also the top one. NULL: all.
    bool (*enters)(struct file_walk *walk, struct walked_directory *directory);
    // False ends the walk.
    bool (*visit)(struct file_walk *walk, const struct walked_directory *directory,
                  const struct walked_file *files, size_t count);
    // For each entry that cannot be read; the walk continues. May be NULL.
    void (*report)(struct file_walk *walk, const char *path, int error);
};

// 0, -ETIMEDOUT at the deadline, or else the first error that was reported.
int file_walk_run(struct file_walk *walk, const char *top);
// Adds the path of an entry, or with `name` NULL of the directory.
void file_walk_add_path(struct text *path, const struct walked_directory *directory,
                        const char *name);
