// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/pruned.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/storage/restic/restic_snapshots.h"

enum step { STEP_LINK, STEP_TRIM };

struct walk {
    enum step step;
    uint64_t before_ns; // of the files that are linked
    size_t count;       // of the files that were linked, or are left
};

// A client can put rubbish under the name of a file that has been pruned.
static bool is_same(const struct json_folder *one, const struct json_folder *other,
                    const char *name)
{
    struct stat a, b;
    return fstatat(one->descriptor, name, &a, AT_SYMLINK_NOFOLLOW) == 0 &&
           fstatat(other->descriptor, name, &b, AT_SYMLINK_NOFOLLOW) == 0 && a.st_ino == b.st_ino;
}

// The name is the hash of the contents, so of two files the earlier is as good as the later.
static bool link_file(const struct json_folder *from, const struct json_folder *to,
                      const char *name, struct walk *walk, struct text *why)
{
    if (is_same(from, to, name))
        return true;
    walk->count++;
    return json_folder_remove(to, name, why) &&
           (linkat(from->descriptor, name, to->descriptor, name, 0) == 0 ||
            json_folder_fail(to, name, why));
}

// `from` is the directory of the links.
static bool trim_file(const struct json_folder *from, const struct json_folder *to,
                      const char *name, struct walk *walk, struct text *why)
{
    if (is_same(from, to, name))
        return json_folder_remove(from, name, why);
    walk->count++;
    return true;
}

// The directory `name` of both, with `depth` levels of directories below it.
static bool visit(const struct json_folder *from_parent, const struct json_folder *to_parent,
                  const char *name, unsigned depth, struct walk *walk, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(from);
    JSON_FOLDER(to);
    if (faccessat(from_parent->descriptor, name, F_OK, 0) != 0 && errno == ENOENT)
        return true;
    bool is_done = arrivals_open_folder(from_parent, name, &from, &names, why) &&
                   (names.count == 0 || json_folder_open(&to, to_parent, name, true, why));
    for (size_t i = 0; is_done && i < names.count; i++) {
        struct arrival_time found;
        if (!arrivals_read_time(&from, names.each[i], &found, why))
            return false;
        if (found.type == S_IFDIR && depth > 0)
            is_done = visit(&from, &to, names.each[i], depth - 1, walk, why);
        else if (found.type == S_IFREG && walk->step == STEP_TRIM)
            is_done = trim_file(&from, &to, names.each[i], walk, why);
        else if (found.type == S_IFREG && found.linked_ns < walk->before_ns)
            is_done = link_file(&from, &to, names.each[i], walk, why);
    }
    return is_done;
}

// No index may come without its data.
static bool visit_both(const struct json_folder *from, const struct json_folder *to,
                       struct walk *walk, struct text *why)
{
    return visit(from, to, "data", 1, walk, why) && visit(from, to, "index", 0, walk, why);
}

bool pruned_make(const struct json_folder *place, const struct restic *restic, size_t *count,
                 struct text *why)
{
    struct walk linking = {STEP_LINK, UINT64_MAX, 0}, trimming = {.step = STEP_TRIM};
    char id[PLACE_ID_BYTES];
    JSON_FOLDER(folder);
    TEXT(name, NAME_MAX);
    place_make_id(id);
    text_add(&name, PRUNED_PREFIX "%s", id);
    if (!json_folder_open(&folder, place, name.bytes, true, why) ||
        !visit_both(place, &folder, &linking, why))
        return false;
    if (syncfs(place->descriptor) != 0)
        return json_folder_fail(place, "", why);
    bool is_pruned = restic_snapshots_prune(restic, why);
    TEXT(later, 1);
    bool is_trimmed = visit_both(&folder, place, &trimming, is_pruned ? why : &later);
    *count = trimming.count;
    return is_trimmed &&
           (*count > 0 || arrivals_remove_tree(place, name.bytes, is_pruned ? why : &later)) &&
           is_pruned;
}

bool pruned_put_back(const struct json_folder *place, const char *name, uint64_t time_ns,
                     size_t *count, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct walk walk = {STEP_LINK, time_ns, 0};
    JSON_FOLDER(folder);
    bool is_done = arrivals_open_folder(place, name, &folder, &names, why) &&
                   (names.count == 0 || visit_both(&folder, place, &walk, why));
    *count += walk.count;
    return is_done;
}
