// SPDX-License-Identifier: Apache-2.0
// Finds the paths of inodes. An inode does not record its names, so directories are searched,
// breadth first, until all are found. A child process does that, because a request to a suspended
// volume cannot be interrupted. It sees what the calling user may see.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct json_object;

// Zeroed: nothing is known.
struct file_names {
    struct json_object *paths;       // by inode number
    struct json_object *generations; // their low 32 bits, where a row has asked
    pid_t child;                     // that was told to end and has not yet; 0: none
};

// Searches `root`, a directory or a file, for the "inode" of each object in the array `rows`, and
// forgets earlier results. False if the search did not end within `patience_ms`; what it had found
// by then is kept.
bool file_names_search(struct file_names *names, const char *root, struct json_object *rows,
                       int patience_ms);
// Whether the row has an "inode_generation", and the file that was found has another one.
bool file_names_is_reused(const struct file_names *names, struct json_object *row);
// NULL if it was not found.
const char *file_names_get(const struct file_names *names, uint64_t inode);
void file_names_deinit(struct file_names *names);
