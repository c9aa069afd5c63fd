// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/changes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/map_request.h"

enum { BLOCK_BYTES = 4096, INODE_BYTES = BLOCK_BYTES };

// A small file's bytes are stored in its inode. There is room for one more extent.
static void add_inline_bytes(struct file_extents *extents)
{
    if (extents->count == 0)
        extents->each[extents->count++] = (struct file_extent){.end = INODE_BYTES};
}

// --- from open files -----------------------------------------------------------------------------

// A restart of the daemon ends a token. The answer without one is longer, but says the same.
static int ask_page(int file, int other, struct lunfs_map_page *page)
{
    if (other >= 0 && ioctl(other, LUNFS_IOC_CLONE_SOURCE, &page->other) == 0 &&
        ioctl(file, LUNFS_IOC_MAP, page) == 0)
        return 0;
    page->other = 0;
    return ioctl(file, LUNFS_IOC_MAP, page) == 0 ? 0 : -errno;
}

static int add_page(struct file_extents *extents, int file, int other)
{
    struct lunfs_map_page page = {.offset = extents->end};
    int result = ask_page(file, other, &page);
    if (result != 0)
        return result;
    if (page.count > LUNFS_MAP_EXTENTS_MAX || page.offset <= extents->end)
        return -EPROTO;
    extents->each =
        memory_resize(extents->each, extents->count + page.count + 1, sizeof(*extents->each));
    for (const struct lunfs_extent *row = page.extents; row < page.extents + page.count; row++) {
        extents->each[extents->count++] = (struct file_extent){
            row->offset, row->end, row->place, (row->flags & LUNFS_EXTENT_SHARED) != 0,
            (row->flags & LUNFS_EXTENT_COMMON) != 0};
    }
    if (extents->end == 0 && page.offset == LUNFS_MAP_END)
        add_inline_bytes(extents);
    extents->size = page.size;
    extents->end = page.offset;
    return 0;
}

static int add_all_pages(struct file_extents *extents, int file, int other)
{
    int result = 0;
    while (file >= 0 && result == 0 && extents->end != LUNFS_MAP_END)
        result = add_page(extents, file, other);
    return result;
}

int changes_read(struct changes *changes, int before, int after)
{
    *changes = (struct changes){.before.count = 0};
    int result = add_all_pages(&changes->before, before, after);
    if (result == 0)
        result = add_all_pages(&changes->after, after, before);
    if (result != 0)
        changes->before.count = changes->after.count = 0;
    return result;
}

int changes_move_window(struct changes *changes, int before, int after, uint64_t offset,
                        uint64_t *length)
{
    struct file_extents *was = &changes->before, *is = &changes->after;
    if (offset < is->begin || offset >= is->end) {
        was->count = is->count = 0;
        was->begin = was->end = is->begin = is->end = offset - offset % BLOCK_BYTES;
        int result = before >= 0 ? add_page(was, before, after) : 0;
        if (result == 0)
            result = add_page(is, after, before);
        if (result != 0)
            return result;
        if (before >= 0 && was->end < is->end)
            is->end = was->end;
    }
    if (*length > is->end - offset)
        *length = is->end - offset;
    return 0;
}

// --- the comparison ------------------------------------------------------------------------------

const char *changes_error_text(int error)
{
    return error == -ENOTTY
               ? "the file is not on a lunfs mount, or its daemon is of lunfs 0.3.0 or "
                 "older and must be upgraded to 0.4.0 first"
               : path_beneath_error_text(error);
}

static bool fail(struct text *why, const char *path, int error)
{
    text_add(why, "%s: cannot read the file's extent map: %s", path, changes_error_text(error));
    return false;
}

bool changes_init(struct changes *changes, const char *before, const char *after, struct text *why)
{
    *changes = (struct changes){.before.count = 0};
    CLEANUP_CLOSE int old = before != NULL ? path_named_open(before, O_RDONLY, 0) : -1;
    CLEANUP_CLOSE int new = path_named_open(after, O_RDONLY, 0);
    if (before != NULL && old < 0)
        return fail(why, before, old);
    int result = new < 0 ? new : changes_read(changes, old, new);
    return result == 0 || fail(why, after, result);
}

void changes_init_foreign(struct changes *changes, int file)
{
    struct file_extents *extents = &changes->after;
    *changes = (struct changes){.before.count = 0};
    for (off_t first, end = 0;
         end < INT64_MAX && ((first = lseek(file, end, SEEK_DATA)) >= 0 || errno != ENXIO);) {
        first = first >= 0 ? first : end;
        end = lseek(file, first, SEEK_HOLE);
        end = end > first ? end : INT64_MAX; // it does not say: all the rest
        extents->each = memory_resize(extents->each, extents->count + 1, sizeof(*extents->each));
        extents->each[extents->count++] =
            (struct file_extent){.offset = (uint64_t)first, .end = (uint64_t)end};
    }
}

void changes_deinit(struct changes *changes)
{
    free(changes->before.each);
    free(changes->after.each);
}

// NULL: a hole. `*length` is cut at the end of either.
static const struct file_extent *find(const struct file_extents *extents, uint64_t offset,
                                      uint64_t *length)
{
    size_t low = 0, high = extents->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (extents->each[middle].end <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == extents->count)
        return NULL;
    const struct file_extent *next = &extents->each[low];
    uint64_t end = next->offset <= offset ? next->end : next->offset;
    if (*length > end - offset)
        *length = end - offset;
    return next->offset <= offset ? next : NULL;
}

// What is not shared may have been moved, and its place used again, between our looks at both.
enum change changes_find(const struct changes *changes, uint64_t offset, uint64_t *length)
{
    const struct file_extent *before = find(&changes->before, offset, length);
    const struct file_extent *after = find(&changes->after, offset, length);
    if ((before != NULL && before->is_common) || (after != NULL && after->is_common))
        return CHANGE_NONE;
    if (after == NULL)
        return before == NULL ? CHANGE_NONE : CHANGE_TO_ZEROES;
    bool is_same = before != NULL && before->is_shared && after->is_shared &&
                   before->place - before->offset == after->place - after->offset;
    if (!is_same || changes->after.size <= changes->before.size)
        return is_same ? CHANGE_NONE : CHANGE_TO_DATA;
    // A file that was cut inside a block still shares that block, but lacks its last bytes.
    uint64_t whole_bytes = changes->before.size / BLOCK_BYTES * BLOCK_BYTES;
    if (offset >= whole_bytes)
        return CHANGE_TO_DATA;
    if (*length > whole_bytes - offset)
        *length = whole_bytes - offset;
    return CHANGE_NONE;
}
