// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/copying/snapshots_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/machine_files.h"

#define PARTIAL ".copy.partial"

// --- one snapshot --------------------------------------------------------------------------------

static int remove_copy(int snapshots, const char *name)
{
    if (strcmp(name, PARTIAL) != 0 && renameat(snapshots, name, snapshots, PARTIAL) != 0)
        return -errno;
    return path_beneath_remove_tree(snapshots, PARTIAL, PARTIAL);
}

static bool is_copied(const struct copied_pair *snapshots, const char *name)
{
    struct persistent_id own, copied;
    struct stat before, after;
    CLEANUP_CLOSE int from = path_beneath_open(snapshots->from, name, O_PATH | O_DIRECTORY, 0);
    CLEANUP_CLOSE int to = path_beneath_open(snapshots->to, name, O_PATH | O_DIRECTORY, 0);
    return from >= 0 && to >= 0 && persistent_id_read(from, &own) == 0 &&
           persistent_id_read(to, &copied) == 0 && strcmp(own.text, copied.text) == 0 &&
           fstat(from, &before) == 0 && fstat(to, &after) == 0 &&
           memcmp(&before.st_mtim, &after.st_mtim, sizeof(before.st_mtim)) == 0;
}

static bool copy_snapshot(struct directory_copy *copy, const struct copied_pair *snapshots,
                          const char *name)
{
    struct persistent_id id, now;
    TEXT(below, PATH_MAX);
    mkdirat(snapshots->to, PARTIAL, 0700);
    struct copied_pair pair = {
        path_beneath_open(snapshots->from, name, O_RDONLY | O_DIRECTORY, 0),
        path_beneath_open(snapshots->to, PARTIAL, O_RDONLY | O_DIRECTORY, 0)};
    int result = pair.from < 0 ? pair.from
                 : pair.to < 0 ? pair.to
                               : persistent_id_read(pair.from, &id);
    if (result == 0)
        result = directory_copy_snapshot(copy, &pair, &below);
    if (result == 0)
        result = persistent_id_give(pair.to, &id);
    // A snapshot loses its name before its files, so one that still has it was whole all along.
    CLEANUP_CLOSE int named = path_beneath_open(snapshots->from, name, O_PATH | O_DIRECTORY, 0);
    bool is_gone = named == -ENOENT ||
                   (named >= 0 && pair.from >= 0 && persistent_id_read(named, &now) == 0 &&
                    persistent_id_read(pair.from, &id) == 0 && strcmp(now.text, id.text) != 0);
    if (result == 0 && !is_gone &&
        (fsync(pair.to) != 0 || renameat(snapshots->to, PARTIAL, snapshots->to, name) != 0))
        result = -errno;
    copied_pair_close(&pair);
    if (result != 0 || is_gone)
        remove_copy(snapshots->to, PARTIAL);
    if (result != 0 && !is_gone)
        text_fail(copy->why, result == -ECANCELED ? CODE_CANCELLED : code_of_errno(result),
                  "cannot copy %s of snapshot %s: %s", below.length > 0 ? below.bytes : "the files",
                  name, path_beneath_error_text(result));
    return result == 0 || is_gone;
}

// --- all snapshots -------------------------------------------------------------------------------

static int by_birth(const void *one, const void *other)
{
    uint64_t a = json_number(*(struct json_object *const *)one, "born_ns");
    uint64_t b = json_number(*(struct json_object *const *)other, "born_ns");
    return (a > b) - (a < b);
}

// The oldest first.
static int list_rows(int snapshots, struct json_object *rows)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    int result = paths_add_entries(&names, snapshots, ".");
    for (size_t i = 0; i < names.count && result == 0; i++) {
        struct file_identity identity;
        if (names.each[i][0] == '.')
            continue;
        CLEANUP_CLOSE int folder =
            path_beneath_open(snapshots, names.each[i], O_PATH | O_DIRECTORY, 0);
        if (folder == -ENOENT || folder == -ENOTDIR || folder == -ELOOP)
            continue;
        result = folder < 0 ? folder : persistent_id_read_first(folder, &identity);
        if (result != 0)
            break;
        struct json_object *row = json_append_object(rows);
        json_add_text(row, "name", names.each[i]);
        json_add_number(row, "born_ns",
                        (uint64_t)identity.born.tv_sec * 1000000000 +
                            (uint64_t)identity.born.tv_nsec);
    }
    json_object_array_sort(rows, by_birth);
    return result;
}

static int remove_outdated(const struct copied_pair *snapshots)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    int result = remove_copy(snapshots->to, PARTIAL);
    if (result == 0)
        result = paths_add_entries(&names, snapshots->to, ".");
    for (size_t i = 0; i < names.count && result == 0; i++) {
        if (!is_copied(snapshots, names.each[i]))
            result = remove_copy(snapshots->to, names.each[i]);
    }
    return result;
}

static void set_bases(struct directory_copy *copy, const char *previous, const char *parent)
{
    paths_deinit(&copy->bases);
    copy->bases = (struct paths){.count = 0};
    if (*previous != '\0')
        paths_add(&copy->bases, previous);
    if (*parent != '\0' && strcmp(parent, previous) != 0)
        paths_add(&copy->bases, parent);
}

bool snapshots_copy_run(struct directory_copy *copy)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    const char *previous = "", *current = "";
    mkdirat(copy->stage, MACHINE_SNAPSHOTS, 0755);
    CLEANUP_CLOSE int from = vm_open(copy->vm, MACHINE_SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_CLOSE int to =
        path_beneath_open(copy->stage, MACHINE_SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    const struct copied_pair snapshots = {from, to};
    int result = to < 0 ? to : from < 0 && from != -ENOENT ? from : remove_outdated(&snapshots);
    if (result == 0 && from >= 0)
        result = list_rows(from, rows);
    if (result == 0 && from >= 0)
        result = file_copy_attributes(from, to);
    if (result != 0) {
        text_fail(copy->why, code_of_errno(result), "cannot copy the snapshots of %s: %s",
                  copy->vm->name, path_beneath_error_text(result));
        return false;
    }
    if (!snapshot_tree_annotate(copy->vm, rows, copy->why))
        return false;
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *name = json_text(json_at(rows, i), "name");
        set_bases(copy, previous, json_text(json_at(rows, i), "parent"));
        if (faccessat(to, name, F_OK, AT_SYMLINK_NOFOLLOW) != 0 &&
            !copy_snapshot(copy, &snapshots, name))
            return false;
        previous = name;
        current = json_flag(json_at(rows, i), "current") ? name : current;
    }
    set_bases(copy, previous, current);
    return true;
}
