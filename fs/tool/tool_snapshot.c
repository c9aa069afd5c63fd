// SPDX-License-Identifier: Apache-2.0
// lunfs snapshot: what a directory holds, as clones of one moment that nobody writes to, in
// DIRECTORY/.snapshots/NAME. A snapshot of one file holds that alone.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/base/cleanup.h"
#include "fs/base/escape.h"
#include "fs/base/text.h"
#include "fs/control/control_client.h"
#include "fs/control/status_volume.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_clone_tree.h"
#include "vhd/file_locks.h"

enum { PATH_BYTES = 4096, CHOSEN_NAME_BYTES = 40 };

struct snapshot {
    const struct tool_options *options;
    char directory[PATH_BYTES]; // that the snapshots are of
    const char *only;           // the file, if it is one
    const char *name;
};

static int fail(const char *path, const char *what)
{
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s: %s", path, what, strerror(errno));
}

static void place_of(const struct snapshot *snapshot, const char *name, struct text *path)
{
    text_add(path, "%s/" CLONE_SNAPSHOTS "/%s", snapshot->directory, name);
}

// --- create, delete ------------------------------------------------------------------------------

static int is_no_dots(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

// The time; further ones of the same second have a number behind it.
static void choose_name(const struct snapshot *snapshot, char name[CHOSEN_NAME_BYTES])
{
    time_t seconds = time(NULL);
    struct tm utc;
    size_t length =
        strftime(name, CHOSEN_NAME_BYTES, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &utc));
    for (unsigned number = 2;; number++) {
        TEXT(place, 2 * PATH_BYTES);
        place_of(snapshot, name, &place);
        if (access(place.bytes, F_OK) != 0)
            return;
        snprintf(name + length, CHOSEN_NAME_BYTES - length, "-%u", number);
    }
}

static int create(const struct snapshot *snapshot)
{
    TEXT(folder, 2 * PATH_BYTES);
    TEXT(place, 2 * PATH_BYTES);
    TEXT(why, 2 * PATH_BYTES);
    char chosen[CHOSEN_NAME_BYTES];
    if (snapshot->name == NULL)
        choose_name(snapshot, chosen);
    const char *name = snapshot->name != NULL ? snapshot->name : chosen;
    text_add(&folder, "%s/" CLONE_SNAPSHOTS, snapshot->directory);
    place_of(snapshot, name, &place);
    if (mkdir(folder.bytes, 0755) != 0 && errno != EEXIST)
        return fail(folder.bytes, "cannot be made");
    if (!tool_clone_tree(snapshot->directory, snapshot->only, place.bytes, CLONE_READ_ONLY, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    escape_printf("%s\n", name);
    return TOOL_EXIT_OK;
}

static bool holds_others(const char *place, const char *only)
{
    DIR *folder = opendir(place);
    const struct dirent *entry;
    bool has_other = false;
    while (folder != NULL && !has_other && (entry = readdir(folder)) != NULL)
        has_other = is_no_dots(entry) && strcmp(entry->d_name, only) != 0;
    if (folder != NULL)
        closedir(folder);
    return has_other;
}

// It has lost its name before anything of it goes.
static int delete (const struct snapshot *snapshot)
{
    TEXT(place, 2 * PATH_BYTES);
    TEXT(doomed, 2 * PATH_BYTES);
    TEXT(why, 2 * PATH_BYTES);
    place_of(snapshot, snapshot->name, &place);
    if (snapshot->only != NULL && holds_others(place.bytes, snapshot->only))
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s holds other files than %s: to delete all of it, name the directory %s",
                         place.bytes, snapshot->only, snapshot->directory);
    text_add(&doomed, "%s/" CLONE_SNAPSHOTS "/.%s.partial", snapshot->directory, snapshot->name);
    if (!tool_clone_remove(doomed.bytes, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (rename(place.bytes, doomed.bytes) != 0)
        return fail(place.bytes, "there is no such snapshot");
    if (!tool_clone_remove(doomed.bytes, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    return TOOL_EXIT_OK;
}

// --- list ----------------------------------------------------------------------------------------

// When the snapshot was made; false if it is none of this file.
static bool look_at(const struct snapshot *snapshot, const char *name, time_t *made)
{
    struct statx found;
    struct stat file;
    TEXT(place, 2 * PATH_BYTES);
    TEXT(inside, 2 * PATH_BYTES);
    if (name[0] == '.')
        return false;
    place_of(snapshot, name, &place);
    text_add(&inside, "%s/%s", place.bytes, snapshot->only != NULL ? snapshot->only : "");
    if (lstat(inside.bytes, &file) != 0 ||
        statx(AT_FDCWD, place.bytes, 0, STATX_BTIME, &found) != 0)
        return false;
    *made = (time_t)found.stx_btime.tv_sec;
    return true;
}

static void show(const struct snapshot *snapshot, const char *name, time_t made,
                 struct json_object *rows)
{
    char text[32];
    struct tm utc;
    strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&made, &utc));
    if (!snapshot->options->json) {
        escape_printf("%s  %s\n", text, name);
        return;
    }
    struct json_object *row = json_object_new_object();
    json_object_object_add(row, "name", json_object_new_string(name));
    json_object_object_add(row, "made", json_object_new_string(text));
    json_object_array_add(rows, row);
}

static int list(const struct snapshot *snapshot)
{
    struct dirent **entries;
    TEXT(folder, 2 * PATH_BYTES);
    place_of(snapshot, "", &folder);
    int count = scandir(folder.bytes, &entries, NULL, alphasort);
    if (count < 0 && errno != ENOENT)
        return fail(folder.bytes, "cannot be listed");
    struct json_object *rows = json_object_new_array();
    for (int i = 0; i < count; i++) {
        time_t made;
        if (look_at(snapshot, entries[i]->d_name, &made))
            show(snapshot, entries[i]->d_name, made, rows);
        free(entries[i]);
    }
    if (count >= 0)
        free(entries);
    if (snapshot->options->json)
        return tool_print_json(rows);
    json_object_put(rows);
    return TOOL_EXIT_OK;
}

// --- revert --------------------------------------------------------------------------------------

static bool is_back(const struct tool_target *mount, int from, int to);

static bool bring_directory_back(const struct tool_target *mount, int from, int to,
                                 const char *name, const struct stat *found)
{
    if (mkdirat(to, name, found->st_mode & 07777) != 0 && errno != EEXIST)
        return false;
    int from_below = openat(from, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int to_below = openat(to, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    bool is_good = from_below >= 0 && to_below >= 0 && is_back(mount, from_below, to_below);
    if (from_below >= 0)
        close(from_below);
    if (to_below >= 0)
        close(to_below);
    return is_good;
}

// A file gets the mode of the one that is there; a snapshot's own says that nobody writes.
static bool prepare(int from, int to, const char *name)
{
    struct stat found, there;
    if (fstatat(from, name, &found, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    if (S_ISDIR(found.st_mode) || S_ISLNK(found.st_mode))
        return true;
    bool is_there = fstatat(to, name, &there, AT_SYMLINK_NOFOLLOW) == 0;
    mode_t mode = is_there ? there.st_mode : found.st_mode | 0200;
    return fchmodat(from, name, mode & 07777, 0) == 0;
}

// All files of the directory in one step, which only the daemon can do, and for root. What it does
// not take (more than it does at once, or two names of one file) is left to renames.
static void replace_at_once(const struct tool_target *mount, int from, int to)
{
    struct stat from_found, to_found;
    struct json_object *answer = NULL;
    TEXT(why, 512);
    if (fstat(from, &from_found) != 0 || fstat(to, &to_found) != 0)
        return;
    struct json_object *arguments = json_object_new_object();
    status_add_number(arguments, "from", from_found.st_ino);
    status_add_number(arguments, "to", to_found.st_ino);
    control_client_call(mount->socket, "replace", arguments, &answer, &why);
    json_object_put(arguments);
    json_object_put(answer);
}

// Comes into the place of what is there. Who has that one open keeps it.
static bool bring_back(const struct tool_target *mount, int from, int to, const char *name)
{
    struct stat found;
    if (fstatat(from, name, &found, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT; // it is back
    if (S_ISDIR(found.st_mode))
        return bring_directory_back(mount, from, to, name, &found);
    return renameat(from, name, to, name) == 0;
}

// Whether all that stands in the one directory is in the other now.
static bool is_back(const struct tool_target *mount, int from, int to)
{
    struct dirent **entries;
    int count = scandirat(from, ".", &entries, is_no_dots, NULL);
    bool is_good = count >= 0;
    for (int i = 0; i < count && is_good; i++)
        is_good = prepare(from, to, entries[i]->d_name);
    if (is_good)
        replace_at_once(mount, from, to);
    for (int i = 0; i < count; i++) {
        is_good = is_good && bring_back(mount, from, to, entries[i]->d_name);
        free(entries[i]);
    }
    if (count >= 0)
        free(entries);
    return is_good;
}

static bool bring_all_back(const char *from, const char *to)
{
    struct tool_target mount;
    TEXT(why, 512);
    if (!tool_target_of_file(to, &mount, &why))
        return false;
    int from_directory = open(from, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int to_directory = open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_good =
        from_directory >= 0 && to_directory >= 0 && is_back(&mount, from_directory, to_directory);
    if (to_directory >= 0)
        is_good = fsync(to_directory) == 0 && is_good;
    close(from_directory);
    close(to_directory);
    return is_good;
}

// As a machine's disk, on any node: by an export, or by whoever takes QEMU's lock for writing.
static bool is_in_use(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = VHD_LOCK_DOES + VHD_LOCK_WRITE, .l_len = 1};
    CLEANUP_CLOSE int file = open(path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (file < 0)
        return errno == EBUSY;
    return fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

// Whether a file in use would be replaced by one of `copy`; `path` is that one's then, and else as
// it was: the directory that `copy` is of.
static bool meets_one_in_use(int copy, struct text *path)
{
    struct dirent **entries;
    size_t length = path->length;
    int count = scandirat(copy, ".", &entries, is_no_dots, NULL);
    bool is_met = false;
    for (int i = 0; i < count; i++) {
        if (!is_met) {
            CLEANUP_CLOSE int below =
                openat(copy, entries[i]->d_name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
            text_add(path, "/%s", entries[i]->d_name);
            is_met = below >= 0 ? meets_one_in_use(below, path)
                                : entries[i]->d_type == DT_REG && is_in_use(path->bytes);
        }
        if (!is_met)
            path->bytes[path->length = length] = '\0';
        free(entries[i]);
    }
    if (count >= 0)
        free(entries);
    return is_met;
}

// Its machine would go on with a file that has no name any more, and lose all that it writes.
static int refuse_if_in_use(const struct snapshot *snapshot, const char *copy)
{
    TEXT(path, 2 * PATH_BYTES);
    TEXT(ignored, 2 * PATH_BYTES);
    CLEANUP_CLOSE int directory = open(copy, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    text_add(&path, "%s", snapshot->directory);
    if (!meets_one_in_use(directory, &path))
        return TOOL_EXIT_OK;
    tool_clone_remove(copy, &ignored);
    return tool_fail(TOOL_EXIT_FAILURE,
                     "%s is a machine's disk (`lunfs stat` says where): stop that first",
                     path.bytes);
}

static int revert(const struct snapshot *snapshot)
{
    TEXT(place, 2 * PATH_BYTES);
    TEXT(copy, 2 * PATH_BYTES);
    TEXT(why, 2 * PATH_BYTES);
    place_of(snapshot, snapshot->name, &place);
    place_of(snapshot, ".revert.partial", &copy);
    if (!tool_clone_remove(copy.bytes, &why) ||
        !tool_clone_tree(place.bytes, snapshot->only, copy.bytes, 0, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (refuse_if_in_use(snapshot, copy.bytes) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    if (!bring_all_back(copy.bytes, snapshot->directory))
        return fail(snapshot->directory, "not all files could be brought back; try again");
    if (!tool_clone_remove(copy.bytes, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    return TOOL_EXIT_OK;
}

// --- the verb ------------------------------------------------------------------------------------

static const struct {
    const char *name;
    int (*run)(const struct snapshot *snapshot);
    bool needs_name, takes_name;
} verbs[] = {
    {"create", create, false, true},
    {"list", list, false, false},
    {"revert", revert, true, true},
    {"delete", delete, true, true},
};

// A file is looked for in the directory that it stands in.
static bool find_target(const char *target, struct snapshot *snapshot)
{
    struct stat found;
    bool is_there = lstat(target, &found) == 0;
    if (is_there && S_ISDIR(found.st_mode))
        return snprintf(snapshot->directory, PATH_BYTES, "%s", target) < PATH_BYTES;
    TEXT(parent, PATH_BYTES);
    tool_clone_parent_of(target, &parent);
    const char *slash = strrchr(target, '/');
    snapshot->only = slash != NULL ? slash + 1 : target;
    text_copy(snapshot->directory, sizeof(snapshot->directory), parent.bytes);
    return *snapshot->only != '\0' && stat(parent.bytes, &found) == 0;
}

static bool is_name(const char *name)
{
    return name[0] != '\0' && name[0] != '.' && strchr(name, '/') == NULL && strlen(name) <= 200;
}

int tool_snapshot(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct snapshot snapshot = {.options = &options};
    int exit_code = tool_parse(verb, argc, argv, 2, 3, &options);
    if (exit_code >= 0)
        return exit_code;
    snapshot.name = options.argument_count == 3 ? options.arguments[2] : NULL;
    if (snapshot.name != NULL && !is_name(snapshot.name))
        return tool_fail(TOOL_EXIT_USAGE,
                         "%s: a name has no '/', does not begin with '.' and has at "
                         "most 200 bytes",
                         snapshot.name);
    for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
        bool has_name = snapshot.name != NULL;
        if (strcmp(verbs[i].name, options.arguments[0]) != 0 || has_name > verbs[i].takes_name ||
            has_name < verbs[i].needs_name)
            continue;
        if (!find_target(options.arguments[1], &snapshot))
            return fail(options.arguments[1], "cannot be found");
        return verbs[i].run(&snapshot);
    }
    return tool_usage(verb, false);
}
