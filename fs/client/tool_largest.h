// SPDX-License-Identifier: Apache-2.0
// What uses the space below a directory: the largest VMs, snapshots, folders and files, and the
// trash. Sizes come in batches, and only files of a MiB or more are opened.
#pragma once

#include <stddef.h>

struct json_object;
struct text;

// Rows of {"kind", "path", "bytes", "exclusive_bytes", "partial"}, the caller's: at most `count` of
// each kind, the largest first. "bytes" counts shared blocks for each file that has them. Deleting
// the path frees at least "exclusive_bytes". "partial": a claim has deeper directories than were
// read. NULL, with a sentence in `why`, if anything cannot be read.
struct json_object *tool_largest_find(const char *top, size_t count, struct text *why);
