// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/states.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/program_find.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/replicate/programs.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_snapshot_vm.h"

#define PREFIX      "replica-"
#define PATTERN     PREFIX "########-########T######Z-********" // #: decimal; *: hexadecimal
#define TIME_FORMAT "%Y%m%dT%H%M%SZ"

enum { NUMBER_AT = sizeof(PREFIX) - 1, TIME_AT = NUMBER_AT + 9, LEAST_AGE_S_DEFAULT = 86400 };

bool state_name_is_valid(const char *name)
{
    if (strlen(name) != strlen(PATTERN))
        return false;
    for (size_t i = 0; name[i] != '\0'; i++) {
        const char literal[] = {PATTERN[i], '\0'};
        const char *allowed = PATTERN[i] == '#'   ? "0123456789"
                              : PATTERN[i] == '*' ? "0123456789abcdef"
                                                  : literal;
        if (strchr(allowed, name[i]) == NULL)
            return false;
    }
    return true;
}

time_t state_name_time(const char *name)
{
    struct tm utc = {0};
    return strptime(name + TIME_AT, TIME_FORMAT, &utc) != NULL ? timegm(&utc) : 0;
}

struct state_name state_name_unique(const char *prefix)
{
    struct state_name name;
    char stamp[20];
    struct tm utc;
    time_t now = time(NULL);
    strftime(stamp, sizeof(stamp), TIME_FORMAT, gmtime_r(&now, &utc));
    snprintf(name.bytes, sizeof(name.bytes), "%.30s-%s-%08x", prefix, stamp, arc4random());
    return name;
}

static unsigned long last_number(struct json_object *names)
{
    const char *name = names_last(names);
    return state_name_is_valid(name) ? strtoul(name + NUMBER_AT, NULL, 10) : 0;
}

struct state_name state_name_next(struct json_object *local, struct json_object *remote)
{
    unsigned long ours = last_number(local), theirs = last_number(remote);
    TEXT(prefix, 32);
    text_add(&prefix, PREFIX "%08lu", (ours > theirs ? ours : theirs) + 1);
    return state_name_unique(prefix.bytes);
}

const char *names_at(struct json_object *names, size_t index)
{
    const char *name = json_object_get_string(json_object_array_get_idx(names, index));
    return name != NULL ? name : "";
}

const char *names_last(struct json_object *names)
{
    return json_length(names) > 0 ? names_at(names, json_length(names) - 1) : "";
}

bool names_contain(struct json_object *names, const char *name)
{
    for (size_t i = 0; i < json_length(names); i++) {
        if (strcmp(names_at(names, i), name) == 0)
            return true;
    }
    return false;
}

static bool add_any(void *names, const struct tool_directory *directory, const char *name,
                    unsigned char type)
{
    (void)directory, (void)type;
    json_append_text(names, name);
    return true;
}

static bool add_name(void *names, const struct tool_directory *directory, const char *name,
                     unsigned char type)
{
    return left_out_is_reserved(name) || add_any(names, directory, name, type);
}

static bool add_state(void *names, const struct tool_directory *directory, const char *name,
                      unsigned char type)
{
    return type != DT_DIR || !state_name_is_valid(name) || add_name(names, directory, name, type);
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(json_object_get_string(*(struct json_object *const *)left),
                  json_object_get_string(*(struct json_object *const *)right));
}

static struct json_object *collect(const struct tool_directory *directory, tool_tree_visitor *add,
                                   struct text *why)
{
    CLEANUP_JSON struct json_object *names = json_object_new_array();
    if (directory->fd >= 0 && !tool_tree_visit(directory, add, names, why))
        return NULL;
    json_object_array_sort(names, compare_names);
    return json_object_get(names);
}

struct json_object *names_of(const struct tool_directory *directory, struct text *why)
{
    return collect(directory, add_name, why);
}

struct json_object *names_of_tenant(const struct tool_directory *directory, struct text *why)
{
    return collect(directory, add_any, why);
}

struct json_object *states_list(const struct replicated *replicated)
{
    return collect(&replicated->snapshots, add_state, replicated->why);
}

// States come and go every minute, which is too often to look at the disks of all VMs. So lunvm
// starts no VM that uses one. A revert only fills a replica, which has no files.
static bool run_snapshot(const char *action, const char *path, const char *name, struct text *why)
{
    const char *const plain[] = {CHILD_SELF, "snapshot", action, "--keep-incomplete",
                                 "--",       path,       name,   NULL};
    const char *const unasked[] = {CHILD_SELF, "snapshot", action, "--ignore-vms",
                                   "--",       path,       name,   NULL};
    return replicate_program_run(strcmp(action, "create") == 0 ? plain : unasked, why);
}

bool states_run(const struct replicated *replicated, const char *action, const char *name)
{
    TEXT(program, PATH_MAX);
    const char *const of_vm[] = {program.bytes, "snapshot",       "create", "--as-state",
                                 "--",          replicated->path, name,     NULL};
    if (strcmp(action, "create") == 0 && !tool_snapshot_vm_is_plain(&replicated->directory) &&
        program_find("lunvm", &program))
        return replicate_program_run(of_vm, replicated->why);
    return run_snapshot(action, replicated->path, name, replicated->why);
}

uint64_t states_least_age(struct json_object *record)
{
    return json_object_object_get(record, "min_age_seconds") != NULL
               ? json_number(record, "min_age_seconds")
               : LEAST_AGE_S_DEFAULT;
}

// A state is dated by the last change of its inode, which is its arrival by this site's clock. The
// source chooses its name and its other times.
static bool read_arrivals(const struct replicated *replicated, struct json_object *states,
                          struct retention_backup *all, struct text *why)
{
    for (size_t i = 0; i < json_length(states); i++) {
        struct stat status;
        if (fstatat(replicated->snapshots.fd, names_at(states, i), &status, AT_SYMLINK_NOFOLLOW) !=
            0)
            return tool_tree_fail(why, &replicated->snapshots, names_at(states, i),
                                  "cannot examine it");
        all[i] = (struct retention_backup){.is_full = true, .time = (uint64_t)status.st_ctime};
    }
    return true;
}

// Returns why the states that have arrived here are held, or NULL.
static const char *prune(const struct replicated *replicated, struct host_clocks *clocks,
                         uint64_t keep, const char *spared, bool is_source)
{
    struct json_object *record = replicated->record;
    const struct retention_policy policy = {
        .last = keep + 1,
        .rhythm = {.interval_s = MIN(MAX(json_number(record, "source_interval_seconds"),
                                         REPLICATED_INTERVAL_S_MIN),
                                     REPLICATED_INTERVAL_S_MAX)},
        .least_age_s = states_least_age(record)};
    const char *hold = NULL, *promoted = json_text(record, "promoted");
    TEXT(why, TOOL_TREE_WHY_BYTES);
    CLEANUP_JSON struct json_object *states = collect(&replicated->snapshots, add_state, &why);
    size_t count = json_length(states);
    CLEANUP_FREE struct retention_backup *all = memory_new((count + 1) * sizeof(*all));
    if (count > 1 && (!is_source || strcmp(names_at(states, 0), promoted) <= 0) &&
        read_arrivals(replicated, states, all, &why)) {
        const struct clock_facts *facts = host_clocks_read(clocks, replicated->path);
        retention_apply(all, count, &policy, facts);
        hold = retention_find_hold(all, count, &policy, facts);
    }
    for (size_t i = 0; i < count && why.length == 0; i++) {
        const char *name = names_at(states, i);
        bool is_own = is_source && strcmp(name, promoted) > 0;
        if ((all[i].is_expired || is_own) && strcmp(name, spared) != 0)
            run_snapshot("delete", replicated->path, name, &why);
    }
    if (why.length > 0)
        tool_fail(TOOL_EXIT_OK, "warning: cannot delete an old state: %s", why.bytes);
    return hold;
}

bool states_prune(struct replicated *replica, struct host_clocks *clocks, uint64_t keep,
                  const char *spared)
{
    const char *hold = prune(replica, clocks, MIN(keep, REPLICATED_KEEP_MAX), spared, false);
    if (strcmp(hold != NULL ? hold : "", json_text(replica->record, "retention_hold")) == 0)
        return true;
    replicated_set(replica, "retention_hold", hold);
    return replicated_save(replica);
}

void states_prune_sent(const struct replicated *source, const char *current)
{
    prune(source, &(struct host_clocks){.asked_ms = 0}, 0, current, true);
}

static bool protect_entry(void *why, const struct tool_directory *parent, const char *name,
                          unsigned char type)
{
    TOOL_DIRECTORY(directory);
    if (type == DT_DIR)
        return tool_tree_enter(parent, name, &directory, why) && states_protect(&directory, why);
    if (type != DT_REG)
        return true;
    CLEANUP_CLOSE int file = path_beneath_open(parent->fd, name, O_RDONLY, 0);
    return (file >= 0 && tool_attributes_protect(file) == 0) ||
           tool_tree_fail(why, parent, name, "cannot make it read-only");
}

bool states_protect(const struct tool_directory *directory, struct text *why)
{
    return tool_tree_visit(directory, protect_entry, why, why);
}
