// SPDX-License-Identifier: Apache-2.0
// lunfs snapshot: what a directory holds, as clones of one moment that nobody writes to, in
// DIRECTORY/.snapshots/NAME. A snapshot of one file holds that alone.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/descriptors.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/persistent_id.h"
#include "fs/tool/tool_serve.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_claims.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_members.h"
#include "fs/trees/tool_path.h"
#include "fs/trees/tool_revert.h"
#include "fs/trees/tool_snapshot_vm.h"
#include "fs/trees/tool_tree_maps.h"

enum { CHOSEN_NAME_BYTES = 40 };

struct snapshot {
    const struct cli_call *call;
    struct tool_directory directory; // that the snapshots are of
    struct tool_directory snapshots; // in it; not open if there is none
    const char *only;                // the file, if it is one
    enum tool_claims_scope claims;
    const char *name;
    struct tool_locks locks;
    int lock; // of `snapshots`, or -1
    struct text *why;
};

static bool has_entry(const struct tool_directory *directory, const char *name)
{
    struct stat status;
    return fstatat(directory->fd, name, &status, AT_SYMLINK_NOFOLLOW) == 0;
}

// True also if there is none.
static bool open_snapshots(struct snapshot *snapshot)
{
    struct stat status;
    if (fstatat(snapshot->directory.fd, TOOL_SNAPSHOTS, &status, AT_SYMLINK_NOFOLLOW) != 0 &&
        errno == ENOENT)
        return true;
    return tool_tree_enter(&snapshot->directory, TOOL_SNAPSHOTS, &snapshot->snapshots,
                           snapshot->why);
}

// --- the lock ------------------------------------------------------------------------------------

static bool remove_partial(const struct snapshot *snapshot, const char *name, struct text *why)
{
    return snapshot->claims != TOOL_CLAIMS_NONE
               ? tool_claims_remove(&snapshot->snapshots, name, why)
               : tool_tree_remove(&snapshot->snapshots, name, true, why);
}

// Under the lock, what is partial was left by a command that has died.
static bool remove_leftover(void *context, const struct tool_directory *snapshots, const char *name,
                            unsigned char type)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    (void)snapshots, (void)type;
    if (left_out_is_hidden_name(name, TOOL_CLONE_PARTIAL) && !remove_partial(context, name, &why))
        tool_warn("%s", why.bytes);
    return true;
}

static bool lock_and_clean_up(struct snapshot *snapshot)
{
    struct text *why = snapshot->why;
    if (!tool_locks_share_ancestors(&snapshot->locks, &snapshot->directory, why))
        return false;
    snapshot->lock =
        tool_lock_take(&snapshot->locks, &snapshot->snapshots, TOOL_SNAPSHOT_LOCK, why);
    if (snapshot->lock < 0 ||
        !tool_tree_visit(&snapshot->snapshots, remove_leftover, snapshot, why))
        return false;
    tool_revert_recover(&snapshot->directory, &snapshot->snapshots);
    return tool_tree_refresh(&snapshot->directory, why);
}

static bool holds_lock(const struct snapshot *snapshot, struct text *why)
{
    return tool_lock_check(snapshot->lock, &snapshot->snapshots, TOOL_SNAPSHOT_LOCK, why);
}

static bool is_named(void *wanted, const struct tool_directory *directory, const char *name,
                     unsigned char type)
{
    (void)directory, (void)type;
    return strcmp(name, *(const char **)wanted) == 0;
}

static bool holds_nothing_but(const struct tool_directory *directory, const char *name)
{
    TEXT(ignored, 1);
    return tool_tree_visit(directory, is_named, &name, &ignored);
}

// Annexes go after their snapshots, and the lock file with the last snapshot.
static void unlock(struct snapshot *snapshot)
{
    TEXT(ignored, 1);
    if (snapshot->lock < 0)
        return;
    int result =
        holds_lock(snapshot, &ignored) ? annex_remove(snapshot->directory.fd, ANNEX_ORPHANED) : 0;
    if (result != 0)
        tool_warn("cannot remove the files of deleted snapshots from another volume: %s",
                  strerror(-result));
    if (holds_nothing_but(&snapshot->snapshots, TOOL_SNAPSHOT_LOCK) &&
        holds_lock(snapshot, &ignored))
        unlinkat(snapshot->snapshots.fd, TOOL_SNAPSHOT_LOCK, 0);
    close(snapshot->lock);
}

// --- create --------------------------------------------------------------------------------------

// The time; further ones of the same second have a number behind it.
static void choose_name(const struct snapshot *snapshot, char name[CHOSEN_NAME_BYTES])
{
    time_t seconds = time(NULL);
    struct tm utc;
    size_t length =
        strftime(name, CHOSEN_NAME_BYTES, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &utc));
    for (unsigned number = 2; has_entry(&snapshot->snapshots, name); number++)
        snprintf(name + length, CHOSEN_NAME_BYTES - length, "-%u", number);
}

static bool check_source(const struct snapshot *snapshot)
{
    const struct tool_directory *directory = &snapshot->directory;
    struct stat status;
    if (snapshot->only == NULL)
        return true;
    if (fstatat(directory->fd, snapshot->only, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return tool_tree_fail(snapshot->why, directory, snapshot->only, "cannot open it");
    return S_ISREG(status.st_mode) || tool_tree_refuse(snapshot->why, directory, snapshot->only,
                                                       "not a regular file or a directory");
}

static bool protect_entry(void *why, const struct tool_directory *parent, const char *name,
                          unsigned char type)
{
    TOOL_DIRECTORY(directory);
    if (type == DT_DIR)
        return tool_tree_enter(parent, name, &directory, why) &&
               tool_tree_visit(&directory, protect_entry, why, why) &&
               (tool_attributes_set_times(directory.fd, &directory.status) == 0 ||
                tool_tree_fail(why, parent, name, "cannot set its times"));
    if (type != DT_REG)
        return true;
    CLEANUP_CLOSE int file = path_beneath_open(parent->fd, name, O_RDONLY, 0);
    if (file < 0)
        errno = -file;
    return (file >= 0 && tool_attributes_protect(file) == 0) ||
           tool_tree_fail(why, parent, name, "cannot make it read-only");
}

static bool mark(const struct tool_directory *staged, struct text *why)
{
    int result = file_identity_mark(staged->fd);
    errno = -result;
    return result == 0 || tool_tree_fail(why, staged, NULL, "cannot record its identity");
}

static bool fill(const struct snapshot *snapshot, struct tool_clone *clone,
                 const struct tool_directory *staged, struct text *lacking)
{
    struct text *why = snapshot->why;
    if (snapshot->claims != TOOL_CLAIMS_NONE)
        return tool_claims_fill(&snapshot->directory, snapshot->claims, staged,
                                cli_has(snapshot->call, "keep-incomplete") ? lacking : NULL, why) &&
               tool_claims_protect(staged, why);
    return tool_members_fill(snapshot->call, clone, staged) &&
           (snapshot->only != NULL || tool_snapshot_vm_check(&snapshot->directory, staged, why)) &&
           tool_tree_visit(staged, protect_entry, why, why);
}

static bool create_locked(struct snapshot *snapshot, const char *name)
{
    struct text *why = snapshot->why;
    struct tool_clone clone = {.source = &snapshot->directory, .only = snapshot->only, .why = why};
    struct tool_clone_name partial = tool_clone_hidden_name(name, TOOL_CLONE_PARTIAL);
    TOOL_DIRECTORY(staged);
    TEXT(ignored, 1);
    TEXT(lacking, 1024);
    bool is_made =
        tool_clone_check_free(&snapshot->snapshots, name, why) &&
        (snapshot->claims != TOOL_CLAIMS_NONE || tool_clone_survey(&clone, &snapshot->locks)) &&
        tool_clone_stage(&snapshot->snapshots, partial.bytes, &staged, why) && mark(&staged, why) &&
        fill(snapshot, &clone, &staged, &lacking) && holds_lock(snapshot, why) &&
        tool_clone_publish(&clone, &staged, name);
    if (!is_made && holds_lock(snapshot, &ignored))
        remove_partial(snapshot, partial.bytes, &ignored);
    if (is_made && lacking.length > 0)
        text_add(why, "all claims of Kubernetes were copied except these: %s", lacking.bytes);
    return is_made && lacking.length == 0;
}

static bool create(struct snapshot *snapshot)
{
    struct tool_directory *directory = &snapshot->directory;
    struct timespec modified = directory->status.st_mtim;
    char chosen[CHOSEN_NAME_BYTES];
    if (!tool_clone_check_mount(directory, snapshot->why) || !check_source(snapshot))
        return false;
    bool is_first = mkdirat(directory->fd, TOOL_SNAPSHOTS, 0755) == 0;
    if (!is_first && errno != EEXIST)
        return tool_tree_fail(snapshot->why, directory, TOOL_SNAPSHOTS, "cannot create it");
    if (!tool_tree_enter(directory, TOOL_SNAPSHOTS, &snapshot->snapshots, snapshot->why) ||
        !lock_and_clean_up(snapshot))
        return false;
    if (is_first) // creating .snapshots has changed it
        directory->status.st_mtim = modified;
    if (snapshot->name == NULL)
        choose_name(snapshot, chosen);
    const char *name = snapshot->name != NULL ? snapshot->name : chosen;
    if (!create_locked(snapshot, name))
        return false;
    tool_report(snapshot->call, tool_result_text("name", name), "%s", name);
    return true;
}

static bool prepare(struct snapshot *snapshot)
{
    struct tool_maps maps = {.only = snapshot->only};
    if (!tool_clone_check_mount(&snapshot->directory, snapshot->why) || !check_source(snapshot))
        return false;
    tool_maps_prepare(&snapshot->directory, &maps);
    return maps.failed_count == 0 ||
           tool_tree_refuse(snapshot->why, &snapshot->directory, snapshot->only,
                            "not all files were prepared");
}

// --- delete, revert ------------------------------------------------------------------------------

static bool refuse_missing(const struct snapshot *snapshot)
{
    return tool_tree_refuse(snapshot->why, &snapshot->directory, snapshot->only,
                            "no such snapshot: %s", snapshot->name);
}

// The first release has made no lock files, and a full volume may have no space for one. No other
// command has the lock then.
static bool lock_if_possible(struct snapshot *snapshot)
{
    if (lock_and_clean_up(snapshot))
        return true;
    if (snapshot->lock >= 0 || !full_volume_is_cause(errno) ||
        has_entry(&snapshot->snapshots, TOOL_SNAPSHOT_LOCK))
        return false;
    text_init(snapshot->why, snapshot->why->bytes, snapshot->why->capacity);
    return true;
}

// Locks the snapshots with `lock` and opens the one that was named.
static bool open_named(struct snapshot *snapshot, bool (*lock)(struct snapshot *snapshot),
                       struct tool_directory *named)
{
    if (!open_snapshots(snapshot))
        return false;
    if (snapshot->snapshots.fd < 0)
        return refuse_missing(snapshot);
    if (!lock(snapshot))
        return false;
    if (!has_entry(&snapshot->snapshots, snapshot->name))
        return refuse_missing(snapshot);
    return tool_tree_enter(&snapshot->snapshots, snapshot->name, named, snapshot->why) &&
           (snapshot->only == NULL || has_entry(named, snapshot->only) || refuse_missing(snapshot));
}

// It has lost its name before anything of it goes.
static bool delete_one(struct snapshot *snapshot)
{
    const struct tool_directory *snapshots = &snapshot->snapshots;
    struct tool_clone_name doomed = tool_clone_hidden_name(snapshot->name, TOOL_CLONE_PARTIAL);
    struct text *why = snapshot->why;
    TOOL_DIRECTORY(named);
    if (!open_named(snapshot, lock_if_possible, &named))
        return false;
    if (snapshot->only != NULL && !holds_nothing_but(&named, snapshot->only))
        return tool_tree_refuse(
            why, &named, NULL,
            "the snapshot contains other files than %s; to delete it, specify the directory %s",
            snapshot->only, snapshot->directory.name);
    if (!tool_tree_check_removable(&named, why) ||
        (!cli_has(snapshot->call, "ignore-vms") && !tool_snapshot_vm_check_unused(&named, why)))
        return false;
    if (renameat2(snapshots->fd, snapshot->name, snapshots->fd, doomed.bytes, RENAME_NOREPLACE) !=
        0)
        return tool_tree_fail(why, &named, NULL, "cannot delete it");
    if (snapshot->lock < 0 && !lock_if_possible(snapshot)) // a revert to it may have begun since
        return false;
    return tool_tree_remove(snapshots, doomed.bytes, true, why) && tool_tree_sync(snapshots, why);
}

static bool revert(struct snapshot *snapshot)
{
    TOOL_DIRECTORY(named);
    if (snapshot->claims != TOOL_CLAIMS_NONE)
        return tool_tree_refuse(snapshot->why, &snapshot->directory, NULL, TOOL_CLAIMS_NEED_IMPORT);
    if (!open_named(snapshot, lock_and_clean_up, &named))
        return false;
    if (!cli_has(snapshot->call, "ignore-vms") &&
        !tool_snapshot_vm_check_revert(&snapshot->directory, &named, snapshot->only, snapshot->why))
        return false;
    struct tool_clone clone = {.source = &named, .only = snapshot->only, .why = snapshot->why};
    struct tool_revert revert = {
        .directory = &snapshot->directory,
        .snapshots = &snapshot->snapshots,
        .snapshot = &named,
        .only = snapshot->only,
        .lock = snapshot->lock,
        .is_forced = cli_has(snapshot->call, "force"),
        .keeps_links = cli_has(snapshot->call, "keep-links"),
        .vm_record = cli_value(snapshot->call, "vm-record"),
        .why = snapshot->why,
    };
    return tool_clone_survey(&clone, &snapshot->locks) && tool_revert_run(&revert);
}

// --- list ----------------------------------------------------------------------------------------

// When the snapshot was made; false if it is none of this file.
static bool look_at(const struct snapshot *snapshot, const char *name, time_t *made)
{
    struct file_identity found;
    struct stat status, inside;
    CLEANUP_CLOSE int place =
        name[0] != '.' ? tool_tree_peek(snapshot->snapshots.fd, name, &status) : -1;
    if (place < 0 || !S_ISDIR(status.st_mode) ||
        (snapshot->only != NULL && fstatat(place, snapshot->only, &inside, AT_SYMLINK_NOFOLLOW)) ||
        persistent_id_read_first(place, &found) != 0)
        return false;
    *made = found.born.tv_sec;
    return true;
}

// False after a warning.
static bool measure(const struct snapshot *snapshot, const char *name, uint64_t *bytes)
{
    struct tool_maps maps = {.only = name};
    tool_maps_measure(&snapshot->snapshots, &maps);
    *bytes = maps.exclusive_bytes;
    return maps.failed_count == 0;
}

static void show(const struct snapshot *snapshot, const char *name, time_t made,
                 struct json_object *rows)
{
    char text[32];
    struct tm utc;
    strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&made, &utc));
    uint64_t bytes = 0;
    bool has_space = cli_has(snapshot->call, "space");
    bool is_measured = has_space && measure(snapshot, name, &bytes);
    if (!cli_has(snapshot->call, "json")) {
        TEXT(size, 32);
        text_add_size(&size, bytes);
        if (has_space)
            escape_printf("%s  %10s  %s\n", text, is_measured ? size.bytes : "unknown", name);
        else
            escape_printf("%s  %s\n", text, name);
        return;
    }
    struct json_object *row = json_append_object(rows);
    json_add_text(row, "name", name);
    json_add_text(row, "made", text);
    if (is_measured)
        json_add_number(row, "exclusive_bytes", bytes);
}

// How many there are, or -1.
static int show_all(const struct snapshot *snapshot, struct json_object *rows)
{
    struct dirent **entries;
    int shown = 0;
    if (snapshot->snapshots.fd < 0)
        return 0;
    int count = scandirat(snapshot->snapshots.fd, ".", &entries, NULL, alphasort);
    if (count < 0) {
        tool_tree_fail(snapshot->why, &snapshot->snapshots, NULL, "cannot list the directory");
        return -1;
    }
    for (int i = 0; i < count; i++) {
        time_t made;
        if (look_at(snapshot, entries[i]->d_name, &made)) {
            show(snapshot, entries[i]->d_name, made, rows);
            shown++;
        }
        free(entries[i]);
    }
    free(entries);
    return shown;
}

// A file that has been removed may still have snapshots.
static bool list(struct snapshot *snapshot)
{
    const struct tool_directory *directory = &snapshot->directory;
    if (!open_snapshots(snapshot))
        return false;
    struct json_object *rows = json_object_new_array();
    int count = show_all(snapshot, rows);
    bool is_good = count > 0 || (count == 0 && tool_clone_check_mount(directory, snapshot->why) &&
                                 check_source(snapshot));
    if (is_good && cli_has(snapshot->call, "json"))
        return tool_print_json(rows) == TOOL_EXIT_OK;
    json_object_put(rows);
    return is_good;
}

// --- the verb ------------------------------------------------------------------------------------

enum action { CREATE, PREPARE, LIST, REVERT, DELETE };

static bool (*const actions[])(struct snapshot *snapshot) = {[CREATE] = create,
                                                             [PREPARE] = prepare,
                                                             [LIST] = list,
                                                             [REVERT] = revert,
                                                             [DELETE] = delete_one};

// A file is looked for in the directory that it stands in.
static bool find_target(const char *target, struct tool_path_parts *parts,
                        struct snapshot *snapshot)
{
    struct stat found;
    size_t length = strlen(target);
    if (length == 0 || target[length - 1] == '/' || tool_path_split(target, parts) != 0 ||
        (stat(target, &found) == 0 && S_ISDIR(found.st_mode)))
        return tool_tree_open(target, true, &snapshot->directory, snapshot->why) &&
               tool_claims_find(&snapshot->directory, &snapshot->claims, snapshot->why);
    snapshot->only = parts->name;
    return tool_tree_open(parts->parent, true, &snapshot->directory, snapshot->why);
}

static bool check_id(const struct snapshot *snapshot)
{
    struct persistent_id id;
    const char *expected = cli_value(snapshot->call, "id");
    if (expected == NULL)
        return true;
    errno = -persistent_id_read(snapshot->directory.fd, &id);
    if (errno != 0)
        return tool_tree_fail(snapshot->why, &snapshot->directory, NULL, "cannot read its ID");
    return strcmp(id.text, expected) == 0 ||
           tool_tree_refuse(snapshot->why, &snapshot->directory, snapshot->only,
                            "another command has renamed or replaced it; try again");
}

static int run_verb(struct snapshot *snapshot, bool (*run)(struct snapshot *snapshot))
{
    struct tool_path_parts parts;
    if (!tool_locks_init(&snapshot->locks, snapshot->call))
        return TOOL_EXIT_USAGE;
    descriptors_reserve(1); // raises the limit: each level of the tree takes descriptors
    bool is_done = find_target(snapshot->call->operands[0], &parts, snapshot) &&
                   check_id(snapshot) && run(snapshot);
    unlock(snapshot);
    tool_locks_deinit(&snapshot->locks);
    tool_tree_close(&snapshot->snapshots);
    tool_tree_close(&snapshot->directory);
    return is_done ? TOOL_EXIT_OK : tool_fail(TOOL_EXIT_FAILURE, "%s", snapshot->why->bytes);
}

static bool is_name(const char *name)
{
    return name[0] != '\0' && name[0] != '.' && strchr(name, '/') == NULL && strlen(name) <= 200;
}

static int run_snapshot(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    struct snapshot snapshot = {
        .call = call, .directory.fd = -1, .snapshots.fd = -1, .lock = -1, .why = &why};
    snapshot.name = call->operands[1];
    if (snapshot.name != NULL && !is_name(snapshot.name))
        return tool_fail(TOOL_EXIT_USAGE,
                         "invalid snapshot name '%s': it must not contain '/', start with '.' or "
                         "exceed 200 bytes",
                         snapshot.name);
    return run_verb(&snapshot, actions[call->command->id]);
}

static const struct cli_option id_options[] = {
    {.name = "id",
     .value = "ID",
     .help = "For lunvm and schedules: refuse a directory that has another ID (rule 99)",
     .is_hidden = true},
    {0},
};

static const struct cli_command create_command = {
    .name = "create",
    .operands = "DIRECTORY|FILE [NAME]",
    .summary = "Create a snapshot and print its name",
    .notes = "The default NAME is the current time.",
    .examples = "lunfs snapshot create /vm/guest1 before-update\n",
    .options = {CLI_OPTIONS({.name = "keep-incomplete",
                             .help = "For replication: if some claims of Kubernetes cannot be "
                                     "cloned, fail but keep the snapshot of the others",
                             .is_hidden = true}),
                tool_members_options, id_options, tool_locks_options, cli_json_options},
    .run = run_snapshot,
    .id = CREATE,
};

static const struct cli_command prepare_command = {
    .name = "prepare",
    .operands = "DIRECTORY|FILE",
    .summary = "Do the slow part of a large file's first snapshot",
    .notes =
        "Run it before you freeze or pause a guest for a snapshot or clone. lunvm does so itself.",
    .examples = "lunfs snapshot prepare /vm/guest1\n",
    .options = {tool_no_result_options},
    .run = run_snapshot,
    .id = PREPARE,
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "DIRECTORY|FILE",
    .summary = "List the snapshots",
    .examples = "lunfs snapshot list /vm/guest1\n",
    .options = {CLI_OPTIONS(
                    {.name = "space", .help = "Show how much space deleting each one would free"}),
                cli_json_options},
    .run = run_snapshot,
    .id = LIST,
};

static const struct cli_option revert_options[] = {
    {.name = "force",
     .help = "Revert even if that separates a differencing VHD or VHDX image from its parent, or "
             "replaces another owner's file with one that a user may have added to the snapshot"},
    {.name = "keep-links",
     .help = "For lunvm, which puts the disks of other volumes back itself",
     .is_hidden = true},
    {.name = "vm-record",
     .value = "TEXT",
     .help = "For lunvm: the vm.json that the VM gets in place of the snapshot's",
     .is_hidden = true},
    {0},
};

static const struct cli_option vm_options[] = {
    {.name = "ignore-vms", .help = "Do not ask lunvm whether a VM uses one of the files"},
    {0},
};

static const struct cli_command revert_command = {
    .name = "revert",
    .operands = "DIRECTORY|FILE NAME",
    .summary = "Replace the files with those of a snapshot",
    .notes = "Shut the guest down first.",
    .examples = "lunfs snapshot revert /vm/guest1 before-update\n",
    .options = {revert_options, vm_options, id_options, tool_locks_options, tool_no_result_options},
    .run = run_snapshot,
    .id = REVERT,
};

static const struct cli_command delete_command = {
    .name = "delete",
    .operands = "DIRECTORY|FILE NAME",
    .summary = "Delete a snapshot",
    .examples = "lunfs snapshot delete /vm/guest1 before-update\n",
    .options = {vm_options, id_options, tool_locks_options, tool_no_result_options},
    .run = run_snapshot,
    .id = DELETE,
};

const struct cli_command tool_snapshot_command = {
    .name = "snapshot",
    .summary = "Manage snapshots",
    .notes = "A snapshot keeps the files of a directory, or one file, as they were at one point in "
             "time.",
    .subcommands = CLI_COMMANDS(&create_command, &prepare_command, &list_command, &revert_command,
                                &delete_command, &tool_snapshot_serve_command),
};
