// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/roles.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/file_users.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/event_post.h"
#include "fs/replicate/authority.h"
#include "fs/replicate/contents.h"
#include "fs/replicate/states.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_snapshot_vm.h"

static bool exists(const struct tool_directory *directory, const char *name)
{
    return faccessat(directory->fd, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

static void post(const struct replicated *replicated, const char *kind, const char *what,
                 const char *name)
{
    TEXT(message, EVENT_MESSAGE_BYTES);
    text_add(&message, "%s %s %s", replicated->path, what, name);
    event_post(replicated->path, &(struct event_post){.kind = kind, .message = message.bytes});
}

static bool move_entries(const struct tool_directory *from, const struct tool_directory *to,
                         struct text *why)
{
    CLEANUP_JSON struct json_object *names = names_of(from, why);
    for (size_t i = 0; i < json_length(names); i++) {
        const char *name = names_at(names, i);
        if (renameat2(from->fd, name, to->fd, name, RENAME_NOREPLACE) != 0)
            return tool_tree_fail(why, from, name, "cannot move it");
    }
    return names != NULL;
}

bool roles_recover(struct replicated *replicated)
{
    const struct tool_directory *snapshots = &replicated->snapshots;
    struct state_name name;
    TOOL_DIRECTORY(aside);
    if (!replicated_is(replicated, ROLE_DEMOTING))
        return true;
    text_copy(name.bytes, sizeof(name.bytes), json_text(replicated->record, "aside"));
    if (exists(snapshots, name.bytes) &&
        !(tool_tree_enter(snapshots, name.bytes, &aside, replicated->why) &&
          move_entries(&aside, &replicated->directory, replicated->why)))
        return false;
    unlinkat(snapshots->fd, name.bytes, AT_REMOVEDIR);
    replicated_set(replicated, "role", json_text(replicated->record, "former_role"));
    return replicated_save(replicated);
}

// The files are checked after they have left their place, where nothing opens them any more.
static bool set_aside(struct replicated *replicated, const char *name, const char *state,
                      struct tool_directory *aside)
{
    const struct tool_directory *directory = &replicated->directory;
    struct text *why = replicated->why;
    TOOL_DIRECTORY(sent);
    if (!contents_check_idle(replicated, directory))
        return false;
    replicated_set(replicated, "former_role", replicated_role(replicated));
    replicated_set(replicated, "role", ROLE_DEMOTING);
    replicated_set(replicated, "aside", name);
    if (replicated_save(replicated) && tool_clone_stage(&replicated->snapshots, name, aside, why) &&
        move_entries(directory, aside, why) && contents_check_idle(replicated, aside) &&
        (state == NULL ||
         (tool_tree_enter(&replicated->snapshots, state, &sent, why) &&
          contents_check_same_attributes(replicated, sent.fd, directory->fd, ".") &&
          contents_check_same(replicated, &sent, aside)))) {
        replicated_set(replicated, "role", ROLE_REPLICA);
        replicated_set(replicated, "handover", state);
        replicated_set(replicated, "forced", NULL);
        replicated_set(replicated, "error", NULL);
        replicated_set(replicated, "seed", state == NULL ? name : NULL);
        return replicated_save(replicated);
    }
    TEXT(cause, TOOL_TREE_WHY_BYTES);
    replicated->why = &cause;
    if (!roles_recover(replicated))
        text_add(why, "; its files are still in " TOOL_SNAPSHOTS "/%s: %s", name, cause.bytes);
    replicated->why = why;
    return false;
}

// Whether two targets, [USER@]HOST[,HOST...]:/DIRECTORY, name the same hosts. A replica has none.
static bool is_same_site(const char *one, const char *other)
{
    const char *end = strstr(one, ":/");
    return end == NULL || *other == '\0' || strncmp(one, other, (size_t)(end - one) + 2) == 0;
}

struct leaving {
    struct json_object *records;
    const char *target;
};

// A VM that is replicated to the same site is expected to follow its files there.
static bool stays_behind(const void *context, struct json_object *rows, struct json_object *row,
                         const char *directory)
{
    const struct leaving *leaving = context;
    const char *vm = json_text(row, "directory");
    (void)rows;
    if (path_is_within(vm, directory))
        return false;
    for (size_t i = 0; i < json_object_array_length(leaving->records); i++) {
        struct json_object *record = json_object_array_get_idx(leaving->records, i);
        if (path_is_within(vm, json_text(record, "directory")) &&
            is_same_site(leaving->target, json_text(record, "target"))) {
            tool_fail(TOOL_EXIT_OK,
                      "warning: the VM %s uses %s, and must follow it to the other site", vm,
                      json_text(row, "file"));
            return false;
        }
    }
    return true;
}

bool roles_check_users(const struct replicated *replicated)
{
    CLEANUP_JSON struct json_object *records =
        replicated_list(replicated->volume.name, replicated->why);
    const struct leaving leaving = {records, json_text(replicated->record, "target")};
    return records != NULL && tool_snapshot_vm_check_users(&replicated->directory, stays_behind,
                                                           &leaving, replicated->why);
}

bool roles_demote_keeping(struct replicated *replicated)
{
    const struct tool_directory *directory = &replicated->directory;
    struct state_name name = state_name_unique("replaced");
    TOOL_DIRECTORY(aside);
    if (!set_aside(replicated, name.bytes, NULL, &aside))
        return false;
    post(replicated, "replicate.demote", "is now a replica; its files are kept as snapshot",
         name.bytes);
    return (tool_attributes_copy(directory->fd, &directory->status, aside.fd) == 0 ||
            tool_tree_fail(replicated->why, &aside, NULL, "cannot set its attributes")) &&
           states_protect(&aside, replicated->why);
}

// Snapshots of directories below, and files that are not replicated, exist nowhere else.
static bool is_replicated(void *why, const struct tool_directory *parent, const char *name,
                          unsigned char type)
{
    TOOL_DIRECTORY(directory);
    if (left_out_is_reserved(name) || type == DT_BLK || type == DT_CHR)
        return false;
    return type != DT_DIR || (tool_tree_enter(parent, name, &directory, why) &&
                              tool_tree_visit(&directory, is_replicated, why, why));
}

bool roles_demote_unchanged(struct replicated *replicated, const char *state)
{
    struct state_name name = state_name_unique("replaced");
    TEXT(ignored, 1); // the files stay then, with a warning
    TOOL_DIRECTORY(aside);
    if (!set_aside(replicated, name.bytes, state, &aside))
        return false;
    post(replicated, "replicate.demote", "is now a replica, with state", state);
    if (!tool_tree_visit(&aside, is_replicated, &ignored, &ignored) ||
        !tool_tree_remove(&replicated->snapshots, name.bytes, false, &ignored))
        tool_tree_warn(&aside, NULL, "kept, because it may hold files that are not replicated");
    return true;
}

// The directory itself has stayed since it was last primary; a right may have been revoked since.
static bool drop_attributes(int directory)
{
    CLEANUP_FREE char *names = memory_new(XATTR_LIST_MAX + 1);
    ssize_t total = flistxattr(directory, names, XATTR_LIST_MAX);
    for (const char *name = names; total > 0 && name < names + total; name += strlen(name) + 1) {
        if (contents_is_carried(name) && fremovexattr(directory, name) != 0)
            return false;
    }
    return total >= 0;
}

struct restored {
    const struct tool_directory *directory;
    struct text *why;
};

static bool check_restored(void *context, const struct tool_directory *state, const char *name,
                           unsigned char type)
{
    const struct restored *restored = context;
    TOOL_DIRECTORY(from);
    TOOL_DIRECTORY(to);
    if (!exists(restored->directory, name))
        return tool_tree_refuse(restored->why, restored->directory, name,
                                "it is missing after an interrupted promotion; move the "
                                "directory's other files away, and repeat the command");
    return type != DT_DIR ||
           (tool_tree_enter(state, name, &from, restored->why) &&
            tool_tree_enter(restored->directory, name, &to, restored->why) &&
            tool_tree_visit(&from, check_restored, &(struct restored){&to, restored->why},
                            restored->why));
}

static bool restore(struct replicated *replicated, const char *state)
{
    const struct tool_directory *directory = &replicated->directory;
    TOOL_DIRECTORY(from);
    CLEANUP_JSON struct json_object *files = names_of(directory, replicated->why);
    if (files == NULL || !tool_tree_enter(&replicated->snapshots, state, &from, replicated->why))
        return false;
    // A revert may have finished before an interruption, and its files may have been used since.
    // But the files may also be the rest of one that has failed, or somebody else's.
    if (json_object_array_length(files) > 0 &&
        !exists(&replicated->snapshots, TOOL_SNAPSHOT_REVERTING))
        return tool_tree_visit(&from, check_restored,
                               &(struct restored){directory, replicated->why}, replicated->why);
    if (!drop_attributes(directory->fd) ||
        tool_attributes_copy(from.fd, &from.status, directory->fd) != 0)
        return tool_tree_fail(replicated->why, directory, NULL, "cannot set its attributes");
    return states_run(replicated, "revert", state);
}

void roles_add_stray(const struct replicated *replicated, struct json_object *object)
{
    TEXT(ignored, 1); // the promotion looks again, and fails then
    if (!replicated_is(replicated, ROLE_REPLICA) || replicated->directory.fd < 0)
        return;
    CLEANUP_JSON struct json_object *files = names_of(&replicated->directory, &ignored);
    if (files != NULL && json_object_array_length(files) > 0)
        json_add_text(object, "stray", names_at(files, 0));
}

// The volume may be full. An unfinished state loses its name first, so that no transfer resumes in
// the rest of it.
static bool free_space(const struct replicated *replicated)
{
    int snapshots = replicated->snapshots.fd;
    replicated_reserve(replicated, 0);
    if (renameat(snapshots, REPLICATED_INCOMING "/" REPLICATED_TREE, snapshots,
                 REPLICATED_INCOMING "/gone") != 0 &&
        errno != ENOENT)
        return true;
    return tool_tree_sync(&replicated->snapshots, replicated->why) &&
           tool_tree_remove(&replicated->snapshots, REPLICATED_INCOMING, true, replicated->why) &&
           tool_tree_sync(&replicated->snapshots, replicated->why);
}

static bool begin_promotion(struct replicated *replicated, const char *state, bool is_forced)
{
    CLEANUP_JSON struct json_object *states = states_list(replicated);
    CLEANUP_JSON struct json_object *files =
        states != NULL ? names_of(&replicated->directory, replicated->why) : NULL;
    if (files == NULL)
        return false;
    if (!replicated_is(replicated, ROLE_REPLICA))
        return replicated_refuse(replicated, "it is not a replica");
    if (replicated_has_claims(replicated))
        return replicated_refuse(replicated, TOOL_CLAIMS_NEED_IMPORT);
    if (!names_contain(states, state))
        return state[0] != '\0' ? replicated_refuse(replicated, "no such state: %s", state)
                                : replicated_refuse(replicated, "no state has arrived yet");
    if (json_object_array_length(files) > 0)
        return replicated_refuse(replicated, "a replica must have no files; move %s away",
                                 names_at(files, 0));
    if (!free_space(replicated))
        return false;
    replicated_set(replicated, "role", ROLE_PROMOTING);
    replicated_set(replicated, "state", state);
    replicated_set(replicated, "promoted", state);
    replicated_set(replicated, "incoming", NULL);
    // A source that takes its handover back has replaced nobody, and must keep asking (rule 130).
    json_add_flag(replicated->record, "forced",
                  is_forced && *json_text(replicated->record, "handover") == '\0');
    replicated_set(replicated, "handover", NULL);
    return replicated_save(replicated);
}

bool roles_promote(struct replicated *replicated, const char *state, bool is_forced)
{
    if (!replicated_is(replicated, ROLE_PROMOTING) &&
        !begin_promotion(replicated, state, is_forced))
        return false;
    const char *promoted = json_text(replicated->record, "promoted");
    if (strcmp(promoted, state) != 0)
        return replicated_refuse(replicated, "the promotion of %s must be completed first",
                                 promoted);
    if (!tool_tree_remove(&replicated->snapshots, REPLICATED_INCOMING, true, replicated->why) ||
        !restore(replicated, promoted))
        return false;
    replicated_set(replicated, "role", ROLE_PRIMARY);
    if (!replicated_save(replicated))
        return false;
    authority_confirm(replicated);
    post(replicated, "replicate.promote", "is now primary, with state", promoted);
    return true;
}
