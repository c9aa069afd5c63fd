// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_members.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/trees/tool_attributes.h"

enum { MEMBERS_MAX = 256, TEXT_BYTES_MAX = 1 << 20 };

const struct cli_option tool_members_options[] = {
    {.name = "with",
     .value = "NAME=FILE",
     .repeats = true,
     .help = "Add a file from elsewhere, also from another volume, under this name"},
    {.name = "without", .value = "NAME", .repeats = true, .help = "Leave this file out"},
    {.name = "replace",
     .value = "NAME=TEXT",
     .repeats = true,
     .help = "Give the snapshot's file this text"},
    {0},
};

struct member {
    char name[NAME_MAX + 1];
    const char *value;
    int file; // -1: it is in the snapshot
    dev_t device;
};

struct members {
    struct tool_clone *clone;
    const struct tool_directory *staged;
    struct json_object *record;
    struct member each[MEMBERS_MAX];
    size_t count;
};

// NAME ends at the first '='.
static bool split(const struct tool_clone *clone, const char *given, struct member *member)
{
    size_t length = strcspn(given, "=/");
    *member = (struct member){.value = given + length + 1, .file = -1};
    text_copy(member->name, length <= NAME_MAX ? length + 1 : 1, given);
    if (given[length] == '=' && *member->name != '\0' && *member->name != '.')
        return true;
    text_add(clone->why, "invalid value '%.200s': expected a plain file name and '='", given);
    return false;
}

// --- files from elsewhere ------------------------------------------------------------------------

static bool open_member(struct members *members, const char *given)
{
    struct tool_clone *clone = members->clone;
    struct member *member = &members->each[members->count];
    struct stat status;
    if (members->count == MEMBERS_MAX)
        return tool_tree_refuse(clone->why, clone->source, NULL,
                                "at most %d files can come from elsewhere", MEMBERS_MAX);
    if (!split(clone, given, member))
        return false;
    members->count++;
    member->file = path_named_open(member->value, O_RDONLY, 0);
    if (member->file < 0 || fstat(member->file, &status) != 0) {
        text_add(clone->why, "%s: %s", member->value, path_beneath_error_text(-errno));
        return false;
    }
    member->device = status.st_dev;
    json_add_text(json_object_object_get(members->record, "with"), member->name, member->value);
    return true;
}

// Clones the members of one volume, together with the files of `clone`.
static bool fill_from(struct members *members, dev_t device, struct tool_clone clone,
                      const struct tool_directory *target)
{
    struct tool_clone_extra extras[MEMBERS_MAX];
    clone.extras = extras;
    for (size_t i = 0; i < members->count; i++) {
        if (members->each[i].device == device)
            extras[clone.extra_count++] =
                (struct tool_clone_extra){members->each[i].file, members->each[i].name};
    }
    return tool_clone_fill(&clone, target);
}

static bool link_member(const struct members *members, const struct tool_directory *annex,
                        const char *name)
{
    TEXT(target, PATH_MAX);
    text_add(&target, "%s/%s", annex->name, name);
    CLEANUP_CLOSE int file = path_beneath_open(annex->fd, name, O_RDONLY, 0);
    return (file >= 0 && tool_attributes_protect(file) == 0 &&
            symlinkat(target.bytes, members->staged->fd, name) == 0) ||
           tool_tree_fail(members->clone->why, annex, name, "cannot add it to the snapshot");
}

static bool fill_annex(struct members *members, const struct member *first)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    struct tool_clone clone = *members->clone;
    char path[PATH_MAX];
    TOOL_DIRECTORY(annex);
    if (path_of_found(first->file, path) == 0)
        mount_type_find_volume(path, &volume);
    annex.name = path;
    annex.fd = volume.count == 0
                   ? -ENODEV
                   : annex_create(clone.source->fd, members->staged->fd, volume.each[0], path);
    if (annex.fd < 0) {
        text_add(clone.why, "%s: cannot keep a snapshot of it: %s", first->value,
                 volume.count == 0 ? "it is not on a lunfs volume" : strerror(-annex.fd));
        return false;
    }
    clone.has_only_extras = true;
    bool is_done = fill_from(members, first->device, clone, &annex);
    for (size_t i = 0; i < members->count && is_done; i++)
        is_done = members->each[i].device != first->device ||
                  link_member(members, &annex, members->each[i].name);
    return is_done && tool_tree_sync(&annex, clone.why);
}

static bool fill_all(struct members *members)
{
    dev_t own = members->clone->source->status.st_dev;
    bool is_done = fill_from(members, own, *members->clone, members->staged);
    for (size_t i = 0; i < members->count && is_done; i++) {
        bool is_first = members->each[i].device != own;
        for (size_t k = 0; k < i; k++)
            is_first &= members->each[k].device != members->each[i].device;
        is_done = !is_first || fill_annex(members, &members->each[i]);
    }
    return is_done;
}

// --- changes -------------------------------------------------------------------------------------

static bool leave_out(const struct members *members, const char *name)
{
    char parent[PATH_MAX];
    text_copy(parent, sizeof(parent), name);
    CLEANUP_CLOSE int folder =
        path_beneath_open(members->staged->fd, dirname(parent), O_PATH | O_DIRECTORY, 0);
    const char *last = strrchr(name, '/');
    return (folder >= 0 && unlinkat(folder, last != NULL ? last + 1 : name, 0) == 0) ||
           errno == ENOENT ||
           tool_tree_fail(members->clone->why, members->clone->source, name, "cannot leave it out");
}

// -1 if there is no such file.
static int64_t sum_of(int directory, const char *name)
{
    CLEANUP_FREE char *bytes = memory_resize(NULL, TEXT_BYTES_MAX, 1);
    CLEANUP_CLOSE int file = path_beneath_open(directory, name, O_RDONLY, 0);
    ssize_t length = file >= 0 ? read(file, bytes, TEXT_BYTES_MAX) : -1;
    return length >= 0 ? (int64_t)crc32c(0, bytes, (size_t)length) : -1;
}

// In place, so that the file keeps its owner and its permissions.
static bool write_text(const struct members *members, const char *name, const char *text)
{
    CLEANUP_CLOSE int file =
        path_beneath_open(members->staged->fd, name, O_WRONLY | O_CREAT | O_TRUNC, 0644);
    return (file >= 0 && draft_write(file, text, strlen(text)) == 0 && fsync(file) == 0) ||
           tool_tree_fail(members->clone->why, members->staged, name, "cannot write it");
}

static bool replace(const struct members *members, const char *given)
{
    struct member member;
    if (!split(members->clone, given, &member))
        return false;
    json_add_signed(json_object_object_get(members->record, "replaced"), member.name,
                    sum_of(members->staged->fd, member.name));
    return write_text(members, member.name, member.value);
}

// --- all of it -----------------------------------------------------------------------------------

static bool is_option(const struct cli_given *given, const char *name)
{
    return strcmp(given->option->name, name) == 0;
}

bool tool_members_fill(const struct cli_call *call, struct tool_clone *clone,
                       const struct tool_directory *staged)
{
    CLEANUP_FREE struct members *members = memory_new(sizeof(*members));
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    const struct cli_given *end = call->given + call->given_count;
    bool is_done = true;
    members->clone = clone;
    members->staged = staged;
    members->record = record;
    json_add_object(record, "with");
    json_add_object(record, "replaced");
    for (const struct cli_given *given = call->given; given < end && is_done; given++)
        is_done = !is_option(given, "with") || open_member(members, given->value);
    is_done = is_done && fill_all(members);
    for (size_t i = 0; i < members->count; i++)
        cleanup_close_descriptor(&members->each[i].file);
    for (const struct cli_given *given = call->given; given < end && is_done; given++)
        is_done = is_option(given, "without")   ? leave_out(members, given->value)
                  : is_option(given, "replace") ? replace(members, given->value)
                                                : true;
    if (!is_done || !(cli_has(call, "with") || cli_has(call, "replace")))
        return is_done;
    const char *text = json_record_encode(record, JSON_C_TO_STRING_SPACED, NULL);
    return text != NULL ? write_text(members, TOOL_CLONE_MEMBERS, text)
                        : tool_tree_fail(clone->why, staged, TOOL_CLONE_MEMBERS, "cannot write it");
}

struct json_object *tool_members_read(const struct tool_directory *snapshot)
{
    CLEANUP_CLOSE int file = path_beneath_open(snapshot->fd, TOOL_CLONE_MEMBERS, O_RDONLY, 0);
    return file >= 0 ? json_object_from_fd(file) : NULL;
}

bool tool_members_is_original(struct json_object *record, const struct tool_directory *directory,
                              const char *name)
{
    return json_signed(json_object_object_get(record, "replaced"), name) ==
           sum_of(directory->fd, name);
}
