// SPDX-License-Identifier: Apache-2.0
// Configuration files of the host. Errors are printed.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct setup;

struct setup_file {
    char *bytes; // malloc'ed and terminated; empty if the file does not exist
    size_t length;
    bool exists;
};

// Refuses a file of more than 1 MiB. The caller frees `file->bytes`, also after an error.
bool setup_file_read(const char *path, struct setup_file *file);
// Replaces the file atomically and durably, following a symbolic link and creating the file's
// directory if it is missing. A file that exists keeps its attributes, unless `mode` is private.
bool setup_file_write(const char *path, const void *bytes, size_t length, mode_t mode);
// Copies a file that exists to PATH.before-lunfs, or to a numbered name if that has other content.
bool setup_file_back_up(struct setup *setup, const char *path, mode_t mode);
// Creates a directory and its parents.
bool setup_directory_make(const char *path);
// Locks that name on this host until the descriptor is closed. -EAGAIN, without a message, if
// another process has it; or another -errno.
int setup_lock_take(const char *name);
