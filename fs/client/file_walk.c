// SPDX-License-Identifier: Apache-2.0
#include "fs/client/file_walk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/peek.h"

enum { DEPTH_MAX = PATH_MAX / 2 };

// One batch serves all levels: it is emptied before a subdirectory is entered.
struct walking {
    struct file_walk *walk;
    dev_t device;
    struct walked_file files[FILE_WALK_BATCH_MAX];
    size_t count;
    struct peek peek;
    bool is_peek_refused; // to an ordinary user, or by an older daemon
    bool has_ended;
    int error;
};

void file_walk_add_path(struct text *path, const struct walked_directory *directory,
                        const char *name)
{
    if (directory->parent != NULL)
        file_walk_add_path(path, directory->parent, directory->name);
    else
        text_add(path, "%s", directory->name);
    if (name != NULL)
        text_add(path, "%s%s", path->length > 0 && path->bytes[path->length - 1] == '/' ? "" : "/",
                 name);
}

// Not inlined: its path would take stack for each level of the tree.
__attribute__((noinline)) static void
fail(struct walking *walking, const struct walked_directory *directory, const char *name, int error)
{
    TEXT(path, PATH_MAX);
    if ((error == -ENOENT || error == -ESTALE) && (directory->parent != NULL || name != NULL))
        return;
    walking->error = walking->error != 0 ? walking->error : error;
    file_walk_add_path(&path, directory, name);
    if (walking->walk->report != NULL)
        walking->walk->report(walking->walk, path.bytes, error);
}

// --- a batch -------------------------------------------------------------------------------------

// Asks for as many files from `first` on as a message holds. Returns the index behind them.
static size_t ask_for_sizes(struct walking *walking, int directory, size_t first)
{
    struct peek *peek = &walking->peek;
    size_t end = first;
    *peek = (struct peek){};
    while (end < walking->count && peek_add(peek, PEEK_SPACE, ".", walking->files[end].name, ""))
        end++;
    if (!walking->is_peek_refused && !peek_ask(peek, directory))
        walking->is_peek_refused = errno == EPERM || errno == EINVAL;
    return end;
}

// -ENOENT also if it is no regular file any more.
static int read_size(const struct peek *peek, int directory, struct walked_file *file)
{
    const struct peek_answer *answer = peek_find(peek, PEEK_SPACE, ".", file->name, "");
    struct stat status;
    if (answer != NULL && answer->length == sizeof(file->allocated_bytes)) {
        memcpy(&file->allocated_bytes, answer->bytes, sizeof(file->allocated_bytes));
        file->size = answer->size;
        file->link_count = answer->link_count;
        return S_ISREG(answer->mode) ? 0 : -ENOENT;
    }
    if (fstatat(directory, file->name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    file->allocated_bytes = (uint64_t)status.st_blocks * 512;
    file->size = (uint64_t)status.st_size;
    file->link_count = status.st_nlink;
    return S_ISREG(status.st_mode) ? 0 : -ENOENT;
}

static void read_sizes(struct walking *walking, const struct walked_directory *directory)
{
    size_t kept = 0;
    for (size_t i = 0, asked_end = 0; i < walking->count; i++) {
        if (i == asked_end)
            asked_end = ask_for_sizes(walking, directory->fd, i);
        int result = read_size(&walking->peek, directory->fd, &walking->files[i]);
        if (result == 0)
            walking->files[kept++] = walking->files[i];
        else
            fail(walking, directory, walking->files[i].name, result);
    }
    walking->count = kept;
}

static void finish_batch(struct walking *walking, const struct walked_directory *directory)
{
    struct file_walk *walk = walking->walk;
    if (!walking->has_ended && walk->deadline_ms != 0 &&
        clock_now_ms(CLOCK_MONOTONIC) > walk->deadline_ms) {
        walking->has_ended = true;
        walking->error = -ETIMEDOUT;
    }
    if (!walking->has_ended && walk->reads_sizes)
        read_sizes(walking, directory);
    if (!walking->has_ended && walking->count > 0)
        walking->has_ended = !walk->visit(walk, directory, walking->files, walking->count);
    walking->count = 0;
}

// --- directories ---------------------------------------------------------------------------------

static void walk_directory(struct walking *walking, struct walked_directory *directory);

static void enter(struct walking *walking, const struct walked_directory *parent, const char *name)
{
    finish_batch(walking, parent);
    if (walking->has_ended)
        return;
    struct walked_directory below = {parent, name, parent->depth + 1, .fd = -ENAMETOOLONG};
    if (below.depth <= DEPTH_MAX)
        below.fd = path_beneath_open(parent->fd, name, O_RDONLY | O_DIRECTORY, 0);
    walk_directory(walking, &below);
}

static void take_entry(struct walking *walking, const struct walked_directory *directory,
                       const struct dirent *entry)
{
    const char *name = entry->d_name;
    if (entry->d_type == DT_DIR && strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
        enter(walking, directory, name);
    if (entry->d_type == DT_UNKNOWN) // never on lunfs
        fail(walking, directory, name, -ENOTTY);
    if (entry->d_type != DT_REG)
        return;
    struct walked_file *file = &walking->files[walking->count++];
    text_copy(file->name, sizeof(file->name), name);
    file->inode = entry->d_ino;
    if (walking->count == FILE_WALK_BATCH_MAX)
        finish_batch(walking, directory);
}

static int list(struct walking *walking, struct walked_directory *directory, DIR *listing)
{
    struct file_walk *walk = walking->walk;
    const struct dirent *entry;
    struct stat status;
    if (fstat(directory->fd, &status) != 0)
        return -errno;
    if (directory->parent == NULL)
        walking->device = status.st_dev;
    if ((status.st_dev != walking->device && !walk->crosses_mounts) ||
        (walk->enters != NULL && !walk->enters(walk, directory)))
        return 0;
    while ((errno = 0, !walking->has_ended) && (entry = readdir(listing)) != NULL)
        take_entry(walking, directory, entry);
    int result = -errno;
    finish_batch(walking, directory);
    return result;
}

// Closes the descriptor, which may be the error of its open.
static void walk_directory(struct walking *walking, struct walked_directory *directory)
{
    DIR *listing = directory->fd >= 0 ? fdopendir(directory->fd) : NULL;
    int result = listing != NULL      ? list(walking, directory, listing)
                 : directory->fd >= 0 ? -errno
                                      : directory->fd;
    if (result != 0)
        fail(walking, directory, NULL, result);
    if (listing != NULL)
        closedir(listing);
    else
        cleanup_close_descriptor(&directory->fd);
}

int file_walk_run(struct file_walk *walk, const char *top)
{
    CLEANUP_FREE struct walking *walking = memory_new(sizeof(*walking));
    struct walked_directory directory = {.name = top,
                                         .fd = path_named_open(top, O_RDONLY | O_DIRECTORY, 0)};
    walking->walk = walk;
    walk_directory(walking, &directory);
    return walking->error;
}
