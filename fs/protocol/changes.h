// SPDX-License-Identifier: Apache-2.0
// Where two files of a volume differ, without reading either: what they share is the same, and so
// is where neither has anything. Nobody writes to them meanwhile.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct text;

struct file_extent {
    uint64_t offset, end; // in the file, bytes
    uint64_t place;       // on the volume
    bool is_shared;
    bool is_common; // no extent, but a range of extents and holes that is the same in both files
};

struct file_extents {
    struct file_extent *each; // the written ones, in their order
    size_t count;
    uint64_t size;       // of the file
    uint64_t begin, end; // of a window: the bytes that it tells of
};

struct changes {
    struct file_extents before, after;
};

enum change { CHANGE_NONE, CHANGE_TO_DATA, CHANGE_TO_ZEROES };

// `before` NULL: as from an empty file. False with one sentence in `why`; deinit in any case.
bool changes_init(struct changes *changes, const char *before, const char *after, struct text *why);
// The same for open files; `before` may be -1. Where both share their maps, those are not read. 0
// or -errno.
int changes_read(struct changes *changes, int before, int after);
// For random access: `changes` is a window, all zero at first. Moves it to `offset` if need be, and
// cuts `*length` to its end. Results as above.
int changes_move_window(struct changes *changes, int before, int after, uint64_t offset,
                        uint64_t *length);
// What such an error means.
const char *changes_error_text(int error);
// From nothing to an open file of any file system.
void changes_init_foreign(struct changes *changes, int file);
void changes_deinit(struct changes *changes); // of zeroes: nothing
// At `offset`; `*length`, 1 or more, is cut to how far that holds.
enum change changes_find(const struct changes *changes, uint64_t offset, uint64_t *length);
