// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_largest.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_walk.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/copying/left_out.h"
#include "fs/protocol/csi_folder.h"

enum kind { KIND_VM, KIND_SNAPSHOT, KIND_TRASH, KIND_FOLDER, KIND_FILE, KIND_NONE };
static const char *const kinds[] = {"vm", "snapshot", "trash", "folder", "file"};

enum { LARGE_BYTES = 1 << 20, FOLDER_DEPTH_MAX = 4, CLAIM_DEPTH_MAX = 64 };

struct search {
    struct file_walk walk; // first
    struct json_object *by_path;
    struct text *why;
};

struct sum {
    uint64_t bytes, exclusive_bytes;
    bool is_partial;
};

// --- the walk ------------------------------------------------------------------------------------

static void report(struct file_walk *walk, const char *path, int error)
{
    struct text *why = ((struct search *)walk)->why;
    if (why->length == 0)
        text_add(why, "cannot examine %s: %s", path,
                 error == -EAGAIN ? "a host cannot reach the LUN" : path_beneath_error_text(error));
}

static bool is_called(const struct walked_directory *directory, const char *name)
{
    return directory != NULL && strcmp(directory->name, name) == 0;
}

static bool is_trash(const struct walked_directory *directory)
{
    return is_called(directory, "trash") && is_called(directory->parent, ".lunvm");
}

// CSI_FOLDER/FOLDER/KEY: a claim of Kubernetes, or its snapshot.
static bool is_claim(const struct walked_directory *directory)
{
    return directory->parent != NULL && is_called(directory->parent->parent, CSI_FOLDER);
}

// What is inside a snapshot, a claim or the trash cannot be deleted by itself.
static bool is_sealed(const struct walked_directory *directory)
{
    for (; directory != NULL; directory = directory->parent) {
        if (is_trash(directory) || is_claim(directory) ||
            is_called(directory->parent, ".snapshots"))
            return true;
    }
    return false;
}

static enum kind kind_of(const struct walked_directory *directory)
{
    if (directory->parent == NULL || is_sealed(directory->parent) ||
        is_called(directory, ".snapshots") || is_called(directory, ".lunvm"))
        return KIND_NONE;
    if (is_sealed(directory))
        return is_trash(directory) ? KIND_TRASH : is_claim(directory) ? KIND_FOLDER : KIND_SNAPSHOT;
    if (directory->is_marked)
        return KIND_VM;
    return directory->depth <= FOLDER_DEPTH_MAX ? KIND_FOLDER : KIND_NONE;
}

static void add(struct search *search, enum kind kind, const struct walked_directory *directory,
                const char *name, struct sum sum)
{
    TEXT(path, PATH_MAX);
    if (kind == KIND_NONE || (sum.bytes == 0 && !sum.is_partial))
        return;
    file_walk_add_path(&path, directory, name);
    struct json_object *row = json_object_object_get(search->by_path, path.bytes);
    if (row == NULL) {
        row = json_add_object(search->by_path, path.bytes);
        json_add_text(row, "kind", kinds[kind]);
        json_add_text(row, "path", path.bytes);
    }
    json_add_number(row, "bytes", json_number(row, "bytes") + sum.bytes);
    json_add_number(row, "exclusive_bytes",
                    json_number(row, "exclusive_bytes") + sum.exclusive_bytes);
    json_add_flag(row, "partial", json_flag(row, "partial") || sum.is_partial);
}

static void add_to_all_above(struct search *search, const struct walked_directory *directory,
                             struct sum sum)
{
    for (; directory != NULL; directory = directory->parent)
        add(search, kind_of(directory), directory, NULL, sum);
}

static bool is_deep_in_claim(const struct walked_directory *directory)
{
    for (const struct walked_directory *at = directory; at != NULL; at = at->parent) {
        if (is_claim(at))
            return directory->depth - at->depth > CLAIM_DEPTH_MAX;
    }
    return false;
}

// A pod can nest directories without limit, and must not make the search fail.
static bool enters(struct file_walk *walk, struct walked_directory *directory)
{
    if (is_deep_in_claim(directory)) {
        add_to_all_above((struct search *)walk, directory, (struct sum){.is_partial = true});
        return false;
    }
    directory->is_marked =
        faccessat(directory->fd, LEFT_OUT_VM_RECORD, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
    return true;
}

// Deleting one of a file's names frees nothing.
static uint64_t read_exclusive(struct search *search, const struct walked_directory *directory,
                               const struct walked_file *file)
{
    struct lunfs_usage usage = {};
    if (file->allocated_bytes < LARGE_BYTES || file->link_count > 1)
        return 0;
    CLEANUP_CLOSE int opened = path_beneath_open(directory->fd, file->name, O_RDONLY, 0);
    int result = opened < 0 ? opened : ioctl(opened, LUNFS_IOC_USAGE, &usage) == 0 ? 0 : -errno;
    if (result != 0 && result != -ENOENT && result != -ESTALE) {
        TEXT(path, PATH_MAX);
        file_walk_add_path(&path, directory, file->name);
        report(&search->walk, path.bytes, result);
    }
    return usage.exclusive_bytes;
}

static bool add_files(struct file_walk *walk, const struct walked_directory *directory,
                      const struct walked_file *files, size_t count)
{
    struct search *search = (struct search *)walk;
    struct sum all = {};
    for (size_t i = 0; i < count; i++) {
        const struct sum one = {.bytes = files[i].allocated_bytes,
                                .exclusive_bytes = read_exclusive(search, directory, &files[i])};
        if (one.bytes >= LARGE_BYTES && !is_sealed(directory))
            add(search, KIND_FILE, directory, files[i].name, one);
        all.bytes += one.bytes / MAX(files[i].link_count, 1);
        all.exclusive_bytes += one.exclusive_bytes;
    }
    add_to_all_above(search, directory, all);
    return search->why->length == 0;
}

// --- the result ----------------------------------------------------------------------------------

// Snapshots of one VM are about equally large, and differ in what only they hold.
static uint64_t weight_of(struct json_object *row)
{
    bool is_snapshot = strcmp(json_text(row, "kind"), kinds[KIND_SNAPSHOT]) == 0;
    return json_number(row, is_snapshot ? "exclusive_bytes" : "bytes");
}

static int largest_first(const void *one, const void *other)
{
    struct json_object *a = *(struct json_object *const *)one;
    struct json_object *b = *(struct json_object *const *)other;
    if (weight_of(a) != weight_of(b))
        return weight_of(a) > weight_of(b) ? -1 : 1;
    return strcmp(json_text(a, "path"), json_text(b, "path"));
}

static void add_largest(struct json_object *result, struct json_object *by_path, enum kind kind,
                        size_t count)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    struct json_object_iter each;
    json_object_object_foreachC(by_path, each)
    {
        if (strcmp(json_text(each.val, "kind"), kinds[kind]) == 0)
            json_object_array_add(rows, json_object_get(each.val));
    }
    json_object_array_sort(rows, largest_first);
    for (size_t i = 0; i < MIN(count, json_object_array_length(rows)); i++)
        json_object_array_add(result, json_object_get(json_object_array_get_idx(rows, i)));
}

struct json_object *tool_largest_find(const char *top, size_t count, struct text *why)
{
    CLEANUP_JSON struct json_object *by_path = json_object_new_object();
    struct search search = {
        .walk = {.reads_sizes = true, .enters = enters, .visit = add_files, .report = report},
        .by_path = by_path,
        .why = why};
    file_walk_run(&search.walk, top);
    if (why->length > 0)
        return NULL;
    struct json_object *result = json_object_new_array();
    for (enum kind kind = 0; kind < KIND_NONE; kind++)
        add_largest(result, by_path, kind, count);
    return result;
}
