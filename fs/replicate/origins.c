// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/origins.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/changes.h"
#include "fs/replicate/contents.h"

// Sending a smaller file costs less than reading the base's extents.
enum { WORTH_BYTES = 256 << 10 };

struct origin_extent {
    uint64_t place, offset, length;
    size_t file;
};

#define CLEANUP_CHANGES __attribute__((cleanup(changes_deinit)))

static bool read_extents(const struct origins *origins, int file, struct changes *changes)
{
    struct replicated quiet = *origins->replicated;
    TEXT(ignored, 1); // a file without extents is sent whole
    quiet.why = &ignored;
    return contents_changes(&quiet, -1, file, changes);
}

// --- the base ------------------------------------------------------------------------------------

struct walk {
    struct origins *origins;
    const char *prefix;
};

static void add_file(struct origins *origins, const struct tool_directory *parent, const char *name,
                     const char *path)
{
    CLEANUP_CHANGES struct changes changes = {0};
    CLEANUP_CLOSE int file = path_beneath_open(parent->fd, name, O_RDONLY, 0);
    struct stat status;
    if (file < 0 || fstat(file, &status) != 0 || status.st_size < WORTH_BYTES ||
        !read_extents(origins, file, &changes))
        return;
    origins->extents = memory_resize(origins->extents, origins->count + changes.after.count + 1,
                                     sizeof(*origins->extents));
    for (size_t i = 0; i < changes.after.count; i++) {
        const struct file_extent *extent = &changes.after.each[i];
        uint64_t length = extent->end - extent->offset;
        origins->longest = MAX(origins->longest, length);
        origins->extents[origins->count++] =
            (struct origin_extent){extent->place, extent->offset, length, origins->files.count};
    }
    paths_add(&origins->files, path);
}

static bool add_entry(void *context, const struct tool_directory *parent, const char *name,
                      unsigned char type)
{
    const struct walk *walk = context;
    CLEANUP_FREE char *bytes = memory_new(PATH_MAX);
    struct text path;
    TEXT(ignored, 1); // a file that is missed is no origin, so more is sent
    TOOL_DIRECTORY(directory);
    text_init(&path, bytes, PATH_MAX);
    text_add(&path, "%s%s%s", walk->prefix, name, type == DT_DIR ? "/" : "");
    if (type == DT_REG && !path.truncated)
        add_file(walk->origins, parent, name, path.bytes);
    if (type == DT_DIR && !path.truncated && tool_tree_enter(parent, name, &directory, &ignored))
        tool_tree_visit(&directory, add_entry, &(struct walk){walk->origins, path.bytes}, &ignored);
    return true;
}

static int by_place(const void *one, const void *other)
{
    uint64_t a = ((const struct origin_extent *)one)->place,
             b = ((const struct origin_extent *)other)->place;
    return (a > b) - (a < b);
}

static void read_base(struct origins *origins)
{
    TEXT(ignored, 1); // a file that is missed is no origin, so more is sent
    origins->is_read = true;
    tool_tree_visit(origins->base, add_entry, &(struct walk){origins, ""}, &ignored);
    if (origins->count > 0)
        qsort(origins->extents, origins->count, sizeof(*origins->extents), by_place);
}

// --- searching -----------------------------------------------------------------------------------

static size_t first_from(const struct origins *origins, uint64_t place)
{
    size_t low = 0, high = origins->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (origins->extents[middle].place < place)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void count_shared(const struct origins *origins, const struct file_extent *extent,
                         uint64_t *shared)
{
    uint64_t end = extent->place + (extent->end - extent->offset);
    for (size_t i = first_from(origins, extent->place - MIN(extent->place, origins->longest));
         i < origins->count && origins->extents[i].place < end; i++) {
        const struct origin_extent *old = &origins->extents[i];
        uint64_t from = MAX(old->place, extent->place), to = MIN(old->place + old->length, end);
        if (from < to && old->place - old->offset == extent->place - extent->offset)
            shared[old->file] += to - from;
    }
}

// The bytes that would be sent as changes from the namesake, and all that the file has.
static void measure(const struct changes *changes, uint64_t *changed, uint64_t *all)
{
    for (size_t i = 0; i < changes->after.count; i++) {
        const struct file_extent *extent = &changes->after.each[i];
        *all += extent->end - extent->offset;
        for (uint64_t offset = extent->offset, length; offset < extent->end; offset += length) {
            length = extent->end - offset;
            *changed += changes_find(changes, offset, &length) == CHANGE_TO_DATA ? length : 0;
        }
    }
}

const char *origins_find(struct origins *origins, const struct changes *changes)
{
    uint64_t changed = 0, all = 0;
    measure(changes, &changed, &all);
    // A file that mostly equals its namesake is the usual case, and must not cost a search.
    if (origins->base->fd < 0 || changed < WORTH_BYTES || changed <= all / 2)
        return NULL;
    if (!origins->is_read)
        read_base(origins);
    CLEANUP_FREE uint64_t *shared = memory_new((origins->files.count + 1) * sizeof(*shared));
    size_t best = 0;
    for (size_t i = 0; i < changes->after.count; i++) {
        if (!changes->after.each[i].is_common)
            count_shared(origins, &changes->after.each[i], shared);
    }
    for (size_t i = 0; i < origins->files.count; i++)
        best = shared[i] > shared[best] ? i : best;
    return shared[best] >= all - changed + WORTH_BYTES ? origins->files.each[best] : NULL;
}

void origins_deinit(struct origins *origins)
{
    paths_deinit(&origins->files);
    free(origins->extents);
}
