// SPDX-License-Identifier: Apache-2.0
// What replication learns about the contents of files: their extents, their digests, and whether
// they are in use. Functions that return false have put the reason into `replicated->why`.
#pragma once

#include <openssl/sha.h>

#include "fs/replicate/replicated.h"

struct changes;

enum { CONTENTS_CHUNK_BYTES = 256 << 10, CONTENTS_CHUNKS = 1024 };

// Of consecutive chunks. That of a chunk of zeroes, or beyond the end of the file, is all zero.
struct contents_digests {
    uint8_t each[CONTENTS_CHUNKS][SHA256_DIGEST_LENGTH];
};

// Where two open files differ; `before` may be -1. The caller calls changes_deinit in any case.
bool contents_changes(const struct replicated *replicated, int before, int after,
                      struct changes *changes);
// Exactly so many bytes. False with errno.
bool contents_read(int file, void *bytes, size_t length, uint64_t offset);
// Holes are not read. Adds to `*read_bytes`. False with errno.
bool contents_digest(int file, uint64_t size, uint64_t offset, struct contents_digests *digests,
                     uint64_t *read_bytes);
// Refuses a tree in which a file is a VM's disk or is locked, on any node.
bool contents_check_idle(const struct replicated *replicated, const struct tool_directory *tree);
// Refuses a tree that differs from the state that was cloned from it.
bool contents_check_same(const struct replicated *replicated, const struct tool_directory *state,
                         const struct tool_directory *tree);
// Refuses two open files that differ in mode, owner or the extended attributes that are replicated.
bool contents_check_same_attributes(const struct replicated *replicated, int before, int after,
                                    const char *name);
// Whether an extended attribute is replicated.
bool contents_is_carried(const char *attribute);
