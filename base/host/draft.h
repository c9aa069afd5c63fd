// SPDX-License-Identifier: Apache-2.0
// A file that gets its name only when it is complete and durable, so that a reader, or the next
// start after a crash, finds the old state or the new one.
//
// `folder` is a directory descriptor, which may be O_PATH and must outlive the draft. Symbolic
// links in it are never followed. Errors are returned as -errno, and also left in errno.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct draft {
    int folder;
    char name[NAME_MAX + 1]; // its temporary name
    bool has_name;           // the folder has an entry of that name
    bool is_published;
};

// Chooses a temporary name of `prefix`, 16 random digits and `suffix`.
void draft_init(struct draft *draft, int folder, const char *prefix, const char *suffix);
// Returns a descriptor for reading and writing, which is the caller's, of an empty file with mode
// 0600. It gets the temporary name only on a file system that has no O_TMPFILE.
int draft_open(struct draft *draft);
// The same, but there it fails with -EOPNOTSUPP.
int draft_open_unnamed(const struct draft *draft);
// Instead of all three: a file that has the temporary name `name` at once. What a killed writer has
// left there is removed, so the caller must exclude other writers. With NULL it is a random name.
int draft_open_named(struct draft *draft, int folder, const char *name, mode_t mode);
// Makes the file durable, then its name. Unless it `replaces`, it fails with -EEXIST if the name is
// taken, and does not have the name after any error.
int draft_publish(struct draft *draft, int file, const char *name, bool replaces);
// Removes the temporary name if there is one. A zeroed draft has none. Keeps errno.
void draft_discard(struct draft *draft);

// Continues after a short write.
int draft_write(int file, const void *bytes, size_t length);

struct draft_content {
    // NULL with a length, as from json_record_encode when it refuses, fails with -EBADMSG.
    const void *bytes;
    size_t length;
    mode_t mode;           // less the umask
    const char *temporary; // as `name` of draft_open_named
    // For a file in /run: nothing is flushed, the umask does not count, and with AT_FDCWD as the
    // folder both names may be paths.
    bool is_volatile;
};

// All of the above, for a content that is in memory.
int draft_replace(int folder, const char *name, const struct draft_content *content);
