// SPDX-License-Identifier: Apache-2.0
// What tells a file from an earlier one with the same name and inode number (rule 74).
//
// The inode records when it was created, but FUSE passes that time to statx(2) only from Linux 6.6
// on. The daemon therefore also serves it as an extended attribute, which is not listed and cannot
// be set. Both ways give the same value, on every node.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "base/text.h"

#define FILE_IDENTITY_BIRTH_NAME "system.lunfs.birth" // "SECONDS.NANOSECONDS"

// On a snapshot's directory: its own identity. A snapshot without it is from a release that may
// have stored its identity without the birth time.
#define FILE_IDENTITY_MARK_NAME "user.lunfs.snapshot"

enum { FILE_IDENTITY_TEXT_BYTES = 64 };

struct file_identity {
    uint64_t inode;
    // Zero on another file system that does not tell it.
    struct timespec born;
};

// `file` may be an O_PATH descriptor. 0 or -errno.
int file_identity_read(int file, struct file_identity *identity);
bool file_identity_has_birth(const struct file_identity *identity);

// Adds "INODE.BIRTH". Backups and schedules store this form.
void file_identity_to_text(const struct file_identity *identity, struct text *text);
// For texts that end in that form. Whether its birth time is missing; and whether the two are
// equal, or differ only in that one of them lacks the birth time.
bool file_identity_text_lacks_birth(const char *text);
bool file_identity_texts_may_match(const char *a, const char *b);

// The mark of a snapshot. Setting it does nothing if the birth time is unknown; 0 or -errno.
int file_identity_mark(int directory);
bool file_identity_is_marked(int directory);
