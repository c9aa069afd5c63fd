// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_tree_maps.h"

#include <errno.h>
#include <fcntl.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/clone_request.h"
#include "fs/trees/tool_clone_tree.h"

// A smaller file has too few extents for a shared map, and need not be opened.
enum { PREPARED_BYTES_MIN = 1 << 20 };

struct walk {
    struct tool_maps *maps;
    int (*ask)(int file, struct tool_maps *maps); // 0 or -errno
    uint64_t allocated_bytes_min;
    const char *failure;
    struct text *why;
};

static void report(const struct walk *walk, bool is_done)
{
    if (!is_done) {
        tool_warn("%s", walk->why->bytes);
        walk->maps->failed_count++;
    }
    text_init(walk->why, walk->why->bytes, walk->why->capacity);
}

static bool is_gone(void)
{
    return errno == ENOENT || errno == ESTALE;
}

static bool visit_file(const struct walk *walk, const struct tool_directory *parent,
                       const char *name)
{
    CLEANUP_CLOSE int file = path_beneath_open(parent->fd, name, O_RDONLY, 0);
    errno = -(file < 0 ? file : walk->ask(file, walk->maps));
    walk->maps->file_count += errno == 0;
    return errno == 0 || is_gone() || tool_tree_fail(walk->why, parent, name, walk->failure);
}

static tool_tree_visitor visit;

static bool visit_entry(struct walk *walk, const struct tool_directory *parent, const char *name)
{
    struct stat status;
    TOOL_DIRECTORY(directory);
    if (fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return is_gone() || tool_tree_fail(walk->why, parent, name, "cannot examine it");
    if (status.st_dev != parent->status.st_dev)
        return true;
    if (S_ISREG(status.st_mode))
        return (uint64_t)status.st_blocks * 512 < walk->allocated_bytes_min ||
               visit_file(walk, parent, name);
    if (!S_ISDIR(status.st_mode))
        return true;
    if (!tool_tree_enter(parent, name, &directory, walk->why))
        return is_gone();
    return tool_tree_visit(&directory, visit, walk, walk->why) || is_gone();
}

static bool visit(void *context, const struct tool_directory *directory, const char *name,
                  unsigned char type)
{
    struct walk *walk = context;
    (void)type;
    if (walk->maps->has_snapshots || !left_out_is_reserved(name))
        report(walk, visit_entry(walk, directory, name));
    return true;
}

static void run(const struct tool_directory *directory, struct walk walk)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    walk.why = &why;
    report(&walk, walk.maps->only != NULL ? visit_entry(&walk, directory, walk.maps->only)
                                          : tool_tree_visit(directory, visit, &walk, &why));
}

static int prepare(int file, struct tool_maps *maps)
{
    (void)maps;
    return ioctl(file, LUNFS_IOC_CLONE_PREPARE) == 0 ? 0 : -errno;
}

void tool_maps_prepare(const struct tool_directory *directory, struct tool_maps *maps)
{
    run(directory, (struct walk){maps, prepare, PREPARED_BYTES_MIN, "cannot prepare it", NULL});
}

static int measure(int file, struct tool_maps *maps)
{
    struct lunfs_usage usage;
    if (ioctl(file, LUNFS_IOC_USAGE, &usage) != 0)
        return -errno;
    maps->exclusive_bytes += usage.exclusive_bytes;
    return 0;
}

void tool_maps_measure(const struct tool_directory *directory, struct tool_maps *maps)
{
    run(directory, (struct walk){maps, measure, 1, "cannot count its blocks", NULL});
}
