// SPDX-License-Identifier: Apache-2.0
// lunfs schedule: snapshots of a VM or another directory at an interval, with retention.
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/persistent_id.h"
#include "fs/schedule/schedule_find.h"
#include "fs/schedule/schedule_run.h"
#include "fs/schedule/schedule_takeover.h"
#include "fs/trees/tool_locate.h"
#include "fs/trees/tool_tree_lock.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

enum { NAME_LENGTH_MAX = 32, MS_PER_S = 1000, OVERDUE_AFTER_S = 300, KEEP_MAX = 10000 };

// --- add, remove ---------------------------------------------------------------------------------

struct change {
    const struct cli_call *call;
    const char *name;
    uint64_t interval_ms, keep;   // 0: not given
    char id[PERSISTENT_ID_BYTES]; // "": not given
    struct text *why;
};

static bool check_directory(const char *path, struct text *why)
{
    struct stat found;
    TEXT(slashed, PATH_MAX + 1);
    text_add(&slashed, "%s/", path);
    if (stat(path, &found) != 0 || !S_ISDIR(found.st_mode))
        text_add(why, "%s is not a directory", path);
    else if (strstr(slashed.bytes, "/" TOOL_SNAPSHOTS "/") != NULL)
        text_add(why, "%s is a snapshot; name the directory that it was taken of", path);
    return why->length == 0;
}

// If its VM has just left, the schedule would go by the path, and wait for a namesake.
static bool give_to(struct schedule *schedule, const char *path, struct text *why)
{
    char id[PERSISTENT_ID_BYTES];
    text_copy(id, sizeof(id), schedule->key);
    schedule_set_path(schedule, path);
    if (schedule->is_in_store)
        json_add_text(schedule->record, "id", id);
    schedule_tie(schedule);
    json_add_number(schedule->record, "last_attempt", 0); // after a failure, try again at once
    if (!check_directory(path, why))
        return false;
    if (schedule->is_in_store && !schedule_is_at_its_path(schedule)) {
        text_add(why, "another command has just replaced %s; try again", path);
        return false;
    }
    return schedule_save(schedule, why);
}

static bool add(const struct change *change, struct schedule *schedule, const char *path)
{
    uint64_t now = (uint64_t)time(NULL);
    if (schedule->record == NULL && (change->interval_ms == 0 || change->keep == 0)) {
        text_add(change->why, "a new schedule needs --interval and --keep");
        return false;
    }
    if (schedule->record == NULL) {
        schedule->record = tool_result_number("version", 1);
        json_add_text(schedule->record, "name", change->name);
        json_add_array(schedule->record, "snapshots");
    }
    struct json_object *record = schedule->record;
    if (change->interval_ms != 0)
        json_add_number(record, "interval_seconds", change->interval_ms / MS_PER_S);
    if (change->keep != 0)
        json_add_number(record, "keep", change->keep);
    if (json_number(record, "last_success") > now + OVERDUE_AFTER_S)
        json_add_number(record, "last_success", 0);
    json_add_number(record, "added", now);
    return give_to(schedule, path, change->why);
}

static bool remove_one(const struct change *change, const struct schedule *schedule)
{
    if (schedule->record != NULL)
        return schedule_remove(schedule, change->why);
    text_add(change->why, "%s has no schedule %s; `lunfs schedule list` shows the schedules",
             *change->id != '\0' ? change->id : change->call->operands[0], change->name);
    return false;
}

struct location {
    char path[PATH_MAX], mount[PATH_MAX];
};

// A directory that `may_be_gone` has been deleted or renamed.
static bool locate(const char *given, bool may_be_gone, struct location *location, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    char *path = location->path;
    int result = path_named_resolve(given, R_OK | W_OK, path);
    if (result == -ENOENT && may_be_gone && *given == '/') {
        text_copy(path, PATH_MAX, given);
        for (size_t end = strlen(path); end > 1 && path[end - 1] == '/';)
            path[--end] = '\0';
    } else if (result != 0) {
        text_add(why, "%s: %s", given, path_beneath_error_text(result));
        return false;
    }
    mount_type_list_volumes(&volumes);
    const char *mount = paths_find_holder(&volumes, path);
    if (mount == NULL || mount_type_is_foreign(path)) {
        text_add(why, "%s is not on a lunfs volume", given);
        return false;
    }
    text_copy(location->mount, sizeof(location->mount), mount);
    return may_be_gone || check_directory(path, why);
}

static bool apply(const struct change *change, bool adds)
{
    struct location location;
    const struct schedule_wish wish = {location.mount, location.path, change->name, change->id,
                                       adds};
    SCHEDULE(schedule);
    bool is_done = locate(change->call->operands[0], !adds, &location, change->why) &&
                   schedule_take(&schedule, &wish, change->why) &&
                   (adds ? add(change, &schedule, location.path) : remove_one(change, &schedule));
    schedule_close(&schedule);
    if (is_done && adds)
        tool_check_promise(ABILITY_SCHEDULES, location.mount);
    return is_done;
}

static bool parse(struct change *change)
{
    static const struct value_rule interval_rule = {
        .name = "interval", .example = "1h", .min = 60 * MS_PER_S, .step = MS_PER_S};
    static const struct value_rule keep_rule = {
        .name = "number of snapshots", .example = "24", .min = 1, .max = KEEP_MAX};
    const char *interval = cli_value(change->call, "interval");
    const char *keep = cli_value(change->call, "keep");
    const char *name = cli_value(change->call, "name");
    const char *id = cli_value(change->call, "by-id");
    if (id != NULL && !persistent_id_parse(id, change->id)) {
        text_add(change->why, "invalid ID '%s'; `lunfs schedule list --json` shows the IDs", id);
        return false;
    }
    change->name = name = name != NULL ? name : "auto";
    if (*name == '\0' || *name == '-' || name[strspn(name, NAME_CHARACTERS)] != '\0' ||
        strlen(name) > NAME_LENGTH_MAX) {
        text_add(change->why, "invalid name '%s': use up to %d letters, digits, '_' and '-'", name,
                 NAME_LENGTH_MAX);
        return false;
    }
    return (interval == NULL ||
            value_parse_duration(interval, &interval_rule, &change->interval_ms, change->why)) &&
           (keep == NULL || value_parse_number(keep, &keep_rule, &change->keep, change->why));
}

static int refuse_user(void)
{
    return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run as root");
}

enum { ADD, REMOVE };

static int run_change(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    struct change change = {.call = call, .why = &why};
    if (!parse(&change))
        return cli_refuse(call, "%s", why.bytes);
    if (geteuid() != 0)
        return refuse_user();
    return apply(&change, call->command->id == ADD) ? TOOL_EXIT_OK
                                                    : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
}

// --- move ----------------------------------------------------------------------------------------

struct moving {
    const struct location *from, *to;
    struct persistent_id id; // of `to`
    bool is_found;
    struct text *why;
};

// One of that name there is replaced. If this is interrupted, both exist until it is repeated.
static bool move_one(const struct moving *moving, struct schedule *old)
{
    char name[NAME_LENGTH_MAX + 1];
    const struct schedule_wish wish = {moving->to->mount, moving->to->path, name, "", true};
    SCHEDULE(new);
    text_copy(name, sizeof(name), json_text(old->record, "name"));
    if (!schedule_take(&new, &wish, moving->why))
        return false;
    bool is_same = strcmp(new.folder_path, old->folder_path) == 0 && strcmp(new.key, old->key) == 0;
    if (is_same && new.record != NULL) // it was renamed, and renamed back
        return give_to(&new, moving->to->path, moving->why);
    if (is_same || !schedule_lock(old, moving->why) || !schedule_load(old, moving->why) ||
        old->record == NULL)
        return moving->why->length == 0;
    if (new.record != NULL &&
        json_number(new.record, "added") == json_number(old->record, "added") &&
        strcmp(json_text(new.record, "former"), json_text(old->record, "directory")) == 0)
        return schedule_remove(old, moving->why); // the new one may have taken snapshots since
    json_object_put(new.record);
    new.record = json_object_get(old->record);
    return give_to(&new, moving->to->path, moving->why) && schedule_remove(old, moving->why);
}

// One of release 0.3.0 has no ID yet. One that must wait for a host of 0.4.0 finds its VM anyway.
static bool follow_one(const struct moving *moving, struct schedule *schedule)
{
    if (!schedule_lock(schedule, moving->why) || !schedule_load(schedule, moving->why) ||
        schedule->record == NULL)
        return moving->why->length == 0;
    if (schedule_awaits_takeover(schedule))
        return schedule_take_over(schedule, moving->why);
    return (!schedule->is_in_store && *json_text(schedule->record, "id") != '\0') ||
           give_to(schedule, moving->to->path, moving->why);
}

// A VM's schedule may have found the new directory by itself.
static void move_if_meant(void *context, struct schedule *schedule)
{
    struct moving *moving = context;
    char present[PATH_MAX];
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    bool is_own =
        *moving->id.text != '\0' && strcmp(json_text(schedule->record, "id"), moving->id.text) == 0;
    if (moving->why->length == 0 && strcmp(path.bytes, moving->from->path) == 0 &&
        schedule_locate(schedule, false, present) != SCHEDULE_ELSEWHERE) {
        moving->is_found = true;
        (is_own ? follow_one : move_one)(moving, schedule);
    } else if (is_own && strcmp(json_text(schedule->record, "former"), moving->from->path) == 0) {
        moving->is_found = true;
    }
}

// A damaged schedule, which `list` reports, does not hold up the others.
static bool move_all(const struct location *from, const struct location *to, struct text *why)
{
    struct moving moving = {from, to, .why = why};
    TEXT(problem, TOOL_TREE_WHY_BYTES);
    (void)persistent_id_read_path(to->path, &moving.id); // only a VM has to have one
    bool is_read = schedule_visit_own(from->mount, move_if_meant, &moving, &problem) &&
                   schedule_visit_store(NULL, move_if_meant, &moving, &problem);
    if (why->length == 0 && !moving.is_found && is_read)
        text_add(why, "%s has no schedule; `lunfs schedule list` shows the schedules", from->path);
    else if (why->length == 0 && !moving.is_found)
        text_add(why, "%s", problem.bytes);
    return why->length == 0;
}

static int run_move(const struct cli_call *call)
{
    struct location from, to;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    if (geteuid() != 0)
        return refuse_user();
    if (!locate(call->operands[0], true, &from, &why) ||
        !locate(call->operands[1], false, &to, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (access(from.path, F_OK) == 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s still exists; rename it first", from.path);
    if (strcmp(from.mount, to.mount) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is on another volume; add its schedules there",
                         to.path);
    return move_all(&from, &to, &why) ? TOOL_EXIT_OK
                                      : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
}

static void follow_if_meant(void *context, struct schedule *schedule)
{
    const struct moving *moving = context;
    struct persistent_id id;
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    bool is_here = strcmp(path.bytes, moving->to->path) == 0;
    if (moving->why->length == 0 &&
        (tool_locate_read(schedule->record, &id)
             ? tool_locate_is_same(&id, &moving->id) && !(is_here && schedule->is_in_store)
             : is_here))
        follow_one(moving, schedule);
}

static bool follow_all(const struct location *location, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct moving moving = {.to = location, .why = why};
    TEXT(problem, TOOL_TREE_WHY_BYTES);
    bool is_read = true;
    if (!schedule_identify_vm(location->path, &moving.id))
        return true;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count && is_read; i++)
        is_read = schedule_visit_own(volumes.each[i], follow_if_meant, &moving, &problem);
    if (!(is_read && schedule_visit_store(NULL, follow_if_meant, &moving, &problem)) &&
        why->length == 0)
        text_add(why, "%s", problem.bytes);
    return why->length == 0;
}

static int run_follow(const struct cli_call *call)
{
    struct location location;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    if (geteuid() != 0)
        return refuse_user();
    return locate(call->operands[0], false, &location, &why) && follow_all(&location, &why)
               ? TOOL_EXIT_OK
               : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
}

// --- list ----------------------------------------------------------------------------------------

static const char *state_of(struct json_object *record, enum schedule_place place)
{
    if (place == SCHEDULE_COPIED)
        return "copy";
    if (json_flag(record, "failed"))
        return "failed";
    if ((uint64_t)time(NULL) > schedule_due_time(record) + OVERDUE_AFTER_S)
        return "overdue";
    return json_number(record, "last_success") != 0 ? "ok" : "new";
}

static void add_row(void *rows, struct schedule *schedule)
{
    char path[PATH_MAX];
    enum schedule_place place = schedule_locate(schedule, false, path);
    if (place == SCHEDULE_ELSEWHERE)
        return;
    struct json_object *record = schedule->record, *names = json_object_new_array();
    struct json_object *row = tool_result_text("directory", path);
    json_add_text(row, "name", json_text(record, "name"));
    json_add_number(row, "interval_seconds", json_number(record, "interval_seconds"));
    json_add_number(row, "keep", json_number(record, "keep"));
    json_add_text(row, "state", state_of(record, place));
    json_add_text(row, "vm_id", json_text_or(record, "id", NULL));
    json_add_number(row, "last_success", json_number(record, "last_success"));
    json_add_number(row, "due", schedule_due_time(record));
    json_add_text(row, "node", json_text(record, "node"));
    json_add_text(row, "message", json_text(record, "message"));
    json_add_text(row, "retention_hold", json_string(record, "retention_hold"));
    for (unsigned i = 0; i < json_count(record, "snapshots"); i++)
        json_append_text(names, json_text(json_element(record, "snapshots", i), "name"));
    json_object_object_add(row, "snapshots", names);
    json_object_array_add(rows, row);
}

// The store comes last, so that a schedule which is being taken over is not missed.
static bool add_rows(struct json_object *rows)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    bool is_whole = true;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i <= volumes.count; i++) {
        TEXT(why, TOOL_TREE_WHY_BYTES);
        if (i < volumes.count)
            schedule_visit_own(volumes.each[i], add_row, rows, &why);
        else
            schedule_visit_store(NULL, add_row, rows, &why);
        if (why.length > 0)
            is_whole = tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes) == TOOL_EXIT_OK;
    }
    return is_whole;
}

static int compare_rows(const void *first, const void *second)
{
    struct json_object *a = *(struct json_object *const *)first;
    struct json_object *b = *(struct json_object *const *)second;
    int order = strcmp(json_text(a, "directory"), json_text(b, "directory"));
    return order != 0 ? order : strcmp(json_text(a, "name"), json_text(b, "name"));
}

static void add_interval(struct cli_table *table, unsigned long long seconds)
{
    static const struct {
        unsigned seconds;
        const char *name;
    } units[] = {{86400, "d"}, {3600, "h"}, {60, "min"}, {1, "s"}};
    size_t i = 0;
    while (seconds % units[i].seconds != 0)
        i++;
    cli_table_add(table, "%llu%s", seconds / units[i].seconds, units[i].name);
}

static void print_rows(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "DIRECTORY\tNAME\t>INTERVAL\t>KEPT\tLAST\tSTATE");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        time_t last = (time_t)json_number(row, "last_success");
        bool has_failed = strcmp(json_text(row, "state"), "failed") == 0;
        char stamp[32];
        struct tm utc;
        bool has_stamp = last != 0 && gmtime_r(&last, &utc) != NULL &&
                         strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ", &utc) > 0;
        cli_table_add(&table, "%s", json_text(row, "directory"));
        cli_table_add(&table, "%s", json_text(row, "name"));
        add_interval(&table, json_number(row, "interval_seconds"));
        cli_table_add(&table, "%u/%llu", json_count(row, "snapshots"), json_number(row, "keep"));
        cli_table_add(&table, "%s", has_stamp ? stamp : "never");
        cli_table_add(&table, "%s%s%s", json_text(row, "state"), has_failed ? ": " : "",
                      has_failed ? json_text(row, "message") : "");
    }
    cli_table_finish(&table, stdout);
}

static void keep_rows_of(struct json_object *rows, const char *directory)
{
    for (size_t i = json_length(rows); i-- > 0;) {
        if (strcmp(json_text(json_at(rows, i), "directory"), directory) != 0)
            json_object_array_del_idx(rows, i, 1);
    }
}

static int run_list(const struct cli_call *call)
{
    char only[PATH_MAX];
    if (geteuid() != 0)
        return refuse_user();
    int result = call->operand_count > 0 ? path_named_resolve(call->operands[0], R_OK, only) : 0;
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", call->operands[0],
                         path_beneath_error_text(result));
    struct json_object *rows = json_object_new_array();
    bool is_whole = add_rows(rows);
    if (call->operand_count > 0)
        keep_rows_of(rows, only);
    json_object_array_sort(rows, compare_rows);
    if (cli_has(call, "json"))
        cli_json_print(rows);
    else
        print_rows(rows);
    json_object_put(rows);
    return is_whole ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// --- run-due -------------------------------------------------------------------------------------

static int run_due(const struct cli_call *call)
{
    (void)call;
    return geteuid() == 0 ? tool_run_due(&schedule_jobs, ABILITY_SCHEDULES) : refuse_user();
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option add_options[] = {
    {.name = "interval", .value = "DURATION", .help = "Time between snapshots, such as 1h or 1d"},
    {.name = "keep", .value = "N", .help = "Number of snapshots to keep, 1 to 10000"},
    {0},
};

static const struct cli_option name_options[] = {
    {.name = "name",
     .value = "WORD",
     .help = "Name of the schedule, with which its snapshots' names begin (default: auto)"},
    {0},
};

static const struct cli_command add_command = {
    .name = "add",
    .operands = "DIRECTORY",
    .summary = "Create or change a schedule",
    .notes = "A directory can have several schedules with different names.",
    .examples = "lunfs schedule add /vm/vms/web --interval 1h --keep 24\n"
                "lunfs schedule add /vm/vms/web --name daily --interval 1d --keep 14\n",
    .options = {add_options, name_options, tool_no_result_options},
    .run = run_change,
    .id = ADD,
};

static const struct cli_command remove_command = {
    .name = "remove",
    .operands = "DIRECTORY",
    .summary = "Remove a schedule and keep its snapshots",
    .examples = "lunfs schedule remove /vm/vms/web --name daily\n",
    .options = {name_options,
                CLI_OPTIONS({.name = "by-id",
                             .value = "ID",
                             .help = "Take the schedule of the VM with this ID on that volume, "
                                     "whichever VM is in DIRECTORY now"}),
                tool_no_result_options},
    .run = run_change,
    .id = REMOVE,
};

static const struct cli_command move_command = {
    .name = "move",
    .operands = "OLD NEW",
    .summary = "Let the schedules of a directory that was renamed follow it",
    .examples = "lunfs schedule move /vm/images /vm/library\n",
    .options = {tool_no_result_options},
    .run = run_move,
};

static const struct cli_command follow_command = {
    .name = "follow",
    .operands = "DIRECTORY",
    .summary = "Let the schedules of a VM follow it to this directory now",
    .notes = "Otherwise they do so at their next run.",
    .examples = "lunfs schedule follow /fast/vms/web\n",
    .options = {tool_no_result_options},
    .run = run_follow,
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "[DIRECTORY]",
    .summary = "List all schedules or those of a directory, with their states",
    .examples = "lunfs schedule list\n",
    .options = {cli_json_options},
    .run = run_list,
};

static const struct cli_command run_due_command = {
    .name = "run-due",
    .summary = "Take the snapshots that are due, and delete old ones",
    .notes = "lunfs-schedule.timer runs this every minute.",
    .examples = "lunfs schedule run-due\n",
    .options = {tool_no_result_options},
    .run = run_due,
};

const struct cli_command tool_schedule_command = {
    .name = "schedule",
    .summary = "Take snapshots at intervals, and delete old ones",
    .notes = "lunfs-schedule.timer runs the schedules. The file systems of a lunvm VM are frozen "
             "for its snapshots if its guest agent answers.",
    .subcommands = CLI_COMMANDS(&add_command, &remove_command, &move_command, &follow_command,
                                &list_command, &run_due_command),
};
