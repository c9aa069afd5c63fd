// SPDX-License-Identifier: Apache-2.0
// lunfs replicate: the command line (docs/admin/replication.md).
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/descriptors.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/csi_folder.h"
#include "fs/replicate/authority.h"
#include "fs/replicate/follow.h"
#include "fs/replicate/receiver.h"
#include "fs/replicate/relocation.h"
#include "fs/replicate/remote.h"
#include "fs/replicate/roles.h"
#include "fs/replicate/schedule.h"
#include "fs/replicate/sender.h"

enum { INTERVAL_S_DEFAULT = 900, KEEP_DEFAULT = 4, TRANSFER_WAIT_S = 3600 };

static int fail(const struct text *why)
{
    return tool_fail(TOOL_EXIT_FAILURE, "%s", why->bytes);
}

static void prepare_process(void)
{
    signal(SIGPIPE, SIG_IGN);
    descriptors_reserve(1); // raises the limit: each level of the tree takes descriptors
}

static bool is_meant(const struct cli_call *call, struct json_object *record)
{
    const char *id = cli_value(call, "by-id");
    return id == NULL || strcasecmp(id, json_text(record, "id")) == 0;
}

static bool check_meant(const struct cli_call *call, const struct replicated *replicated)
{
    return is_meant(call, replicated->record) ||
           replicated_refuse(replicated,
                             "its job does not have the ID %s; see `lunfs replicate list --json`",
                             cli_value(call, "by-id"));
}

static bool open_known(struct replicated *replicated, const struct cli_call *call,
                       unsigned timeout_s)
{
    const char *path = call->operands[0];
    TEXT(ignored, 1); // then the job is not found
    prepare_process();
    if (!replicated_open(replicated, path))
        return false;
    if (replicated_is(replicated, ROLE_NONE) && follow_gather(path, timeout_s, &ignored)) {
        struct text *why = replicated->why;
        replicated_deinit(replicated);
        replicated_init(replicated, why);
        if (!replicated_open(replicated, path))
            return false;
    }
    return (!replicated_is(replicated, ROLE_NONE) ||
            replicated_refuse(replicated, "it is not replicated; see `lunfs replicate add`")) &&
           replicated_lock(replicated, timeout_s) && check_meant(call, replicated) &&
           roles_recover(replicated);
}

// --- jobs ----------------------------------------------------------------------------------------

static bool parse_settings(const struct cli_call *call, struct json_object *settings,
                           struct text *why)
{
    static const struct value_rule interval = {.name = "interval",
                                               .example = "15min",
                                               .min = REPLICATED_INTERVAL_S_MIN * 1000ULL,
                                               .max = REPLICATED_INTERVAL_S_MAX * 1000ULL,
                                               .step = 1000};
    static const struct value_rule keep = {
        .name = "number of states", .example = "4", .max = REPLICATED_KEEP_MAX};
    static const struct value_rule rate = {
        .name = "bandwidth", .example = "100Mbit", .min = 8192, .allows_zero = true};
    struct remote_address address;
    char config[PATH_MAX] = "";
    const char *value;
    uint64_t number;
    if (!remote_address_parse(call->operands[1], &address, why))
        return false;
    json_add_text(settings, "target", call->operands[1]);
    if ((value = cli_value(call, "interval")) != NULL) {
        if (!value_parse_duration(value, &interval, &number, why))
            return false;
        json_add_number(settings, "interval_seconds", number / 1000);
    }
    if ((value = cli_value(call, "keep")) != NULL) {
        if (!value_parse_number(value, &keep, &number, why))
            return false;
        json_add_number(settings, "keep", number);
    }
    if ((value = cli_value(call, "bandwidth")) != NULL) {
        if (!value_parse_rate(value, &rate, &number, why))
            return false;
        json_add_number(settings, "bandwidth", number);
    }
    if ((value = cli_value(call, "ssh-config")) != NULL) {
        int result = value[0] != '\0' ? path_named_resolve(value, R_OK, config) : 0;
        if (result != 0) {
            text_add(why, "%s: %s", value, path_beneath_error_text(result));
            return false;
        }
        json_add_text(settings, "ssh_config", config);
    }
    return true;
}

static struct json_object *describe(struct replicated *replicated)
{
    json_add_text(replicated->record, "directory", replicated->path);
    return schedule_describe(replicated->record);
}

// As an ordinary tree, it would lose names of its tenants, and any of them could stop the job.
static bool check_not_driver_folder(const struct replicated *source)
{
    return strcmp(source->path + strlen(source->volume.name), "/" CSI_FOLDER) != 0 ||
           replicated_refuse(source,
                             "for the claims of Kubernetes, name its directory " CSI_CLAIMS);
}

static int run_add(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(source, &why);
    CLEANUP_JSON struct json_object *settings = json_object_new_object();
    if (!parse_settings(call, settings, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!replicated_open(&source, call->operands[0]) || !check_not_driver_folder(&source) ||
        !replicated_lock(&source, REPLICATED_LOCK_WAIT_S) || !replicated_check_own(&source) ||
        !roles_recover(&source))
        return fail(&why);
    if (replicated_is(&source, ROLE_NONE)) {
        replicated_set(&source, "role", ROLE_PRIMARY);
        replicated_set(&source, "family", state_name_unique("source").bytes);
    }
    if (json_text(source.record, "target")[0] == '\0') {
        json_add_number(source.record, "interval_seconds", INTERVAL_S_DEFAULT);
        json_add_number(source.record, "keep", KEEP_DEFAULT);
        json_add_number(source.record, "added_time", (uint64_t)time(NULL));
    }
    if (strcmp(json_text(source.record, "target"), call->operands[1]) != 0) {
        replicated_set(&source, "attempt_time", NULL);
        replicated_set(&source, JOB_OTHER_RUNS, NULL);
    }
    json_object_object_foreach(settings, name, value)
        json_object_object_add(source.record, name, json_object_get(value));
    if (!replicated_save(&source))
        return fail(&why);
    tool_check_promise(ABILITY_REPLICATION, source.path);
    return tool_report(call, describe(&source), "%s is replicated to %s every %llu s%s",
                       source.path, call->operands[1],
                       json_number(source.record, "interval_seconds"),
                       replicated_is(&source, ROLE_PRIMARY) ? "" : " once it is primary");
}

static int run_protect(const struct cli_call *call)
{
    static const struct value_rule rule = {.name = "age",
                                           .example = "3d",
                                           .max = 366 * 86400000ULL,
                                           .step = 1000,
                                           .allows_zero = true};
    const char *value = cli_value(call, "min-age");
    uint64_t age_ms;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(replica, &why);
    if (value == NULL)
        return cli_refuse(call, "--min-age is required");
    if (!value_parse_duration(value, &rule, &age_ms, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!open_known(&replica, call, REPLICATED_LOCK_WAIT_S))
        return fail(&why);
    json_add_number(replica.record, "min_age_seconds", age_ms / 1000);
    if (!replicated_save(&replica))
        return fail(&why);
    if (replicated_is(&replica, ROLE_PRIMARY))
        tool_fail(
            TOOL_EXIT_OK,
            "warning: this is the source; run the command at the target to protect its states");
    return tool_report(call, describe(&replica),
                       "%s keeps each state that it receives for %" PRIu64 " s after the next",
                       replica.path, age_ms / 1000);
}

static bool open_any(struct replicated *replicated, const char *path)
{
    return (replicated_is_missing(path) ? replicated_open_missing : replicated_open)(replicated,
                                                                                     path);
}

// The job of a directory that has left this path, if there is one.
static bool open_astray(struct replicated *replicated, const struct cli_call *call, bool *is_astray)
{
    REPLICATED(present, replicated->why);
    *is_astray = false;
    if (!open_any(&present, call->operands[0]))
        return false;
    if (present.directory.fd >= 0 && !replicated_is(&present, ROLE_NONE) &&
        is_meant(call, present.record))
        return true;
    CLEANUP_JSON struct json_object *records = replicated_list(present.volume.name, present.why);
    for (size_t i = 0; i < json_length(records) && !*is_astray; i++) {
        struct json_object *record = json_at(records, i);
        *is_astray =
            strcmp(json_text(record, "directory"), present.path) == 0 && is_meant(call, record);
        if (*is_astray && !replicated_open_listed(replicated, present.volume.name, record))
            return false;
    }
    return records != NULL && (*is_astray || present.directory.fd >= 0 ||
                               replicated_refuse(&present, "it is not replicated"));
}

static int run_remove(const struct cli_call *call)
{
    bool is_astray;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(replicated, &why);
    bool is_locked = open_astray(&replicated, call, &is_astray) &&
                     (is_astray ? replicated_lock(&replicated, REPLICATED_LOCK_WAIT_S) &&
                                      check_meant(call, &replicated)
                                : open_known(&replicated, call, REPLICATED_LOCK_WAIT_S));
    if (!is_locked || !replicated_forget(&replicated) ||
        (!is_astray && !tool_tree_remove(&replicated.snapshots, REPLICATED_INCOMING, true, &why)))
        return fail(&why);
    return tool_report(call, json_object_new_object(),
                       "%s is no longer replicated; its snapshots are kept", replicated.path);
}

// An interrupted move has left the job at both paths.
static bool check_move(const struct replicated *from, const struct replicated *to)
{
    const char *family = json_text(from->record, "family");
    if (!replicated_is(from, ROLE_PRIMARY))
        return replicated_refuse(from, "its role in replication is %s, and only a primary can move",
                                 replicated_role(from));
    if (strcmp(from->volume.name, to->volume.name) != 0)
        return replicated_refuse(to, "it is on another volume");
    return replicated_is(to, ROLE_NONE) ||
           (replicated_is(to, ROLE_PRIMARY) &&
            strcmp(json_text(to->record, "family"), family) == 0) ||
           replicated_refuse(to, "this path has a replication of its own; see `lunfs replicate "
                                 "remove`");
}

static bool move_record(struct replicated *from, struct replicated *to)
{
    if (from->directory.fd >= 0)
        return replicated_refuse(from, "it still exists; rename it first");
    if (to->directory.fd < 0)
        return replicated_refuse(to, "there is no such directory");
    if (!replicated_lock(to, REPLICATED_LOCK_WAIT_S) || !check_move(from, to))
        return false;
    if (replicated_is(to, ROLE_NONE)) {
        json_object_put(to->record);
        to->record = json_object_get(from->record);
    }
    return replicated_save(to) && replicated_forget(from);
}

// The job has been found by the directory's ID, now or by an earlier command.
static bool has_followed(const struct replicated *from, const struct replicated *to)
{
    return from->directory.fd < 0 && replicated_is(to, ROLE_PRIMARY) &&
           strcmp(from->volume.name, to->volume.name) == 0 &&
           (strcmp(from->key, to->key) == 0 || strcmp(json_text(to->record, "former_path"),
                                                      from->path + strlen(from->volume.name)) == 0);
}

static int run_move(const struct cli_call *call)
{
    bool is_dry_run = cli_has(call, "dry-run");
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(from, &why);
    REPLICATED(to, &why);
    if (!open_any(&from, call->operands[0]) || !open_any(&to, call->operands[1]))
        return fail(&why);
    struct replicated *job = is_dry_run ? &from : &to;
    if (has_followed(&from, &to)) {
        job = &to;
        if (!is_dry_run && !(replicated_lock(&to, REPLICATED_LOCK_WAIT_S) && replicated_save(&to)))
            return fail(&why);
    } else if (!check_move(&from, &to) || !replicated_lock(&from, REPLICATED_LOCK_WAIT_S) ||
               !(is_dry_run || move_record(&from, &to))) {
        return fail(&why);
    }
    return tool_report(call, describe(job), "%s %s replicated to %s", to.path,
                       is_dry_run ? "would be" : "is", json_text(job->record, "target"));
}

static int run_follow(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    return follow_gather(call->operands[0], REPLICATED_LOCK_WAIT_S, &why) ? TOOL_EXIT_OK
                                                                          : fail(&why);
}

static int run_relocate(const struct cli_call *call)
{
    const char *path = call->operands[1];
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(old, &why);
    if (path[0] != '/')
        return cli_refuse(call, "invalid directory '%s': give an absolute path", path);
    if (!open_known(&old, call, TRANSFER_WAIT_S) || !replicated_check_own(&old) ||
        !relocation_move(&old, path, cli_has(call, "keep")))
        return fail(&why);
    return tool_report(call, tool_result_text("directory", path), "%s is now %s", old.path, path);
}

// --- transfers and roles -------------------------------------------------------------------------

enum { RUN, HANDOVER };

static int run_transfer(const struct cli_call *call)
{
    struct transfer transfer = {.seeds = cli_has(call, "seed"),
                                .overwrites = cli_has(call, "overwrite"),
                                .ignores_vms = cli_has(call, "ignore-vms"),
                                .allows_empty = cli_has(call, "allow-empty")};
    bool hands_over = call->command->id == HANDOVER;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    TEXT(sent, 32);
    REPLICATED(source, &why);
    const char *timeout = cli_value(call, "timeout");
    uint64_t timeout_ms = TRANSFER_WAIT_S * 1000ULL;
    if (timeout != NULL &&
        !value_parse_duration(timeout,
                              &(struct value_rule){.name = "timeout", .max = 7 * 86400000ULL},
                              &timeout_ms, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!open_known(&source, call, (unsigned)((timeout_ms + 999) / 1000)) ||
        !replicated_check_own(&source) ||
        !(hands_over ? sender_hand_over : sender_run)(&source, &transfer))
        return fail(&why);
    struct json_object *result = tool_result_text("state", transfer.state.bytes);
    json_add_text(result, "base", transfer.base.bytes);
    json_add_number(result, "read_bytes", transfer.read_bytes);
    json_add_number(result, "sent_bytes", transfer.sent_bytes);
    json_add_flag(result, "resumed", transfer.has_resumed);
    text_add_size(&sent, transfer.sent_bytes);
    return tool_report(call, result, "%s: sent %s to %s%s", transfer.state.bytes, sent.bytes,
                       json_text(source.record, "target"),
                       hands_over ? ", which is now primary" : "");
}

static int run_due(const struct cli_call *call)
{
    (void)call;
    prepare_process();
    return tool_run_due(&replication_jobs, ABILITY_REPLICATION);
}

static int run_promote(const struct cli_call *call)
{
    const char *wanted = cli_value(call, "state");
    struct state_name state;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(replica, &why);
    if (!cli_has(call, "force"))
        return cli_refuse(call, "changes since the last transfer would be missing: run `lunfs "
                                "replicate handover` at the source, or use --force");
    if (!open_known(&replica, call, REPLICATED_LOCK_WAIT_S))
        return fail(&why);
    CLEANUP_JSON struct json_object *states = states_list(&replica);
    if (states == NULL)
        return fail(&why);
    const char *promoted = json_text(replica.record, "promoted");
    if (replicated_is(&replica, ROLE_PRIMARY)) {
        if (wanted != NULL && strcmp(wanted, promoted) != 0)
            return tool_fail(TOOL_EXIT_FAILURE,
                             "%s is already primary; `lunfs snapshot revert` changes its state",
                             replica.path);
        return tool_report(call, tool_result_text("state", promoted), "%s is already primary",
                           replica.path);
    }
    if (wanted == NULL)
        wanted = replicated_is(&replica, ROLE_PROMOTING) ? promoted : names_last(states);
    text_copy(state.bytes, sizeof(state.bytes), wanted);
    if (!roles_promote(&replica, state.bytes, true))
        return fail(&why);
    return tool_report(call, tool_result_text("state", state.bytes),
                       "%s is now primary, with state %s", replica.path, state.bytes);
}

static int run_receive(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    if (isatty(STDIN_FILENO))
        return cli_refuse(call, "this command is run through ssh by `lunfs replicate run`");
    prepare_process();
    return receiver_serve(cli_value(call, "below"), &why) ? TOOL_EXIT_OK : fail(&why);
}

// --- status --------------------------------------------------------------------------------------

static void print_table(struct json_object *list)
{
    struct cli_table table;
    cli_table_init(&table, "directory\trole\t>age\t>interval\ttarget\tlast error");
    for (size_t i = 0; i < json_object_array_length(list); i++) {
        struct json_object *status = json_object_array_get_idx(list, i);
        cli_table_add(&table, "%s", json_text(status, "directory"));
        cli_table_add(&table, "%s", json_text(status, "role"));
        if (json_number(status, "state_time") != 0)
            cli_table_add(&table, "%llu s", json_number(status, "age_seconds"));
        else
            cli_table_add(&table, "no copy");
        cli_table_add(&table, "%llu s", json_number(status, "interval_seconds"));
        cli_table_add(&table, "%s", json_text(status, "target"));
        cli_table_add(&table, "%s", json_text(status, "error"));
    }
    cli_table_finish(&table, stdout);
}

static void print_states(const char *where, struct json_object *status)
{
    escape_printf("\nStates %s (%s):\n", where, json_text(status, "role"));
    for (unsigned i = 0; i < json_count(status, "states"); i++)
        escape_printf("  %s\n", names_at(json_object_object_get(status, "states"), i));
}

static bool add_remote(struct replicated *replicated, struct json_object *status)
{
    struct remote remote;
    if (json_text(replicated->record, "target")[0] == '\0')
        return replicated_refuse(replicated, "it has no target; see `lunfs replicate add`");
    prepare_process();
    if (!remote_open(&remote, replicated, "status", json_object_new_object()))
        return false;
    json_object_object_add(status, "remote", json_object_get(remote.answer));
    remote_close(&remote, false);
    return true;
}

static int run_status(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(replicated, &why);
    bool is_open = open_any(&replicated, call->operands[0]);
    struct json_object *states = is_open ? states_list(&replicated) : NULL;
    if (states == NULL)
        return fail(&why);
    if (replicated_is(&replicated, ROLE_REPLICA)) // the record may be one state behind
        replicated_set(&replicated, "state",
                       json_object_array_length(states) > 0 ? names_last(states) : NULL);
    CLEANUP_JSON struct json_object *list = json_object_new_array();
    struct json_object *status = describe(&replicated);
    json_object_array_add(list, status);
    json_object_object_add(status, "states", states);
    roles_add_stray(&replicated, status);
    if (cli_has(call, "remote") && !add_remote(&replicated, status))
        return fail(&why);
    if (cli_has(call, "json"))
        return tool_print_json(json_object_get(status));
    print_table(list);
    if (*json_text(status, "stray") != '\0')
        escape_printf("\nwarning: it cannot be promoted until %s is moved away\n",
                      json_text(status, "stray"));
    if (replicated_is(&replicated, ROLE_REPLICA))
        printf("\nEach state stays for at least %llu s after the next.\n",
               json_number(status, "min_age_seconds"));
    if (*json_text(status, "retention_hold") != '\0')
        escape_printf("\nwarning: old states are not deleted: %s\n",
                      json_text(status, "retention_hold"));
    print_states("here", status);
    if (cli_has(call, "remote"))
        print_states("at the target", json_object_object_get(status, "remote"));
    return TOOL_EXIT_OK;
}

static int run_check(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    prepare_process();
    struct json_object *result = authority_check(call->operands[0],
                                                 cli_has(call, "force")       ? AUTHORITY_FORCED
                                                 : cli_has(call, "recovered") ? AUTHORITY_RECOVERED
                                                                              : AUTHORITY_NO_WORD,
                                                 &why);
    if (result == NULL)
        return fail(&why);
    text_add(&why, "%s: %s", json_text(result, "verdict"),
             json_text_or(result, "reason", "no other site has taken its place"));
    return tool_report(call, result, "%s", why.bytes);
}

static int run_list(const struct cli_call *call)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    CLEANUP_JSON struct json_object *list = schedule_list(call->operands[0], &why);
    if (list == NULL)
        return fail(&why);
    if (cli_has(call, "json"))
        return tool_print_json(json_object_get(list));
    print_table(list);
    return TOOL_EXIT_OK;
}

// --- tables --------------------------------------------------------------------------------------

static const struct cli_option wait_options[] = {
    {.name = "timeout",
     .value = "TIME",
     .help = "Wait this long for a running transfer (default: 1h)"},
    {0},
};

static const struct cli_option id_options[] = {
    {.name = "by-id", .value = "ID", .help = "Act only on the job of the directory with this ID"},
    {0},
};

static const struct cli_command add_command = {
    .name = "add",
    .operands = "DIRECTORY DESTINATION",
    .summary = "Create or change the replication job of a directory",
    .notes = "DESTINATION is [USER@]HOST[,HOST...]:/DIRECTORY, on a lunfs volume of another "
             "cluster. Settings that are not given stay as they are.",
    .examples = "lunfs replicate add /vm/guest1 dr1,dr2:/vm/guest1 --interval 5min\n",
    .options =
        {CLI_OPTIONS(
             {.name = "interval",
              .value = "TIME",
              .help = "Time between two transfers, at least 1min (default: 15min)"},
             {.name = "keep",
              .value = "N",
              .help = "Older states that the target keeps, 0 to 1000 (default: 4)"},
             {.name = "bandwidth", .value = "RATE", .help = "Send at most this fast (0: no limit)"},
             {.name = "ssh-config", .value = "FILE", .help = "Configuration file for ssh"}),
         cli_json_options},
    .run = run_add,
};

static const struct cli_command protect_command = {
    .name = "protect",
    .operands = "DIRECTORY",
    .summary = "Set how long a replica keeps its states, whatever the source asks",
    .notes = "Run it at the target. The time begins when the next state has been received.",
    .examples = "lunfs replicate protect /vm/guest1 --min-age 3d\n",
    .options = {CLI_OPTIONS({.name = "min-age",
                             .value = "TIME",
                             .help = "Keep each state at least this long (a new replica has 1d)"}),
                id_options, cli_json_options},
    .run = run_protect,
};

static const struct cli_command remove_command = {
    .name = "remove",
    .operands = "DIRECTORY",
    .summary = "Forget the job and the role of a directory",
    .examples = "lunfs replicate remove /vm/guest1\n",
    .options = {id_options, cli_json_options},
    .run = run_remove,
};

static const struct cli_command move_command = {
    .name = "move",
    .operands = "OLD NEW",
    .summary = "Let the job of a directory that was renamed follow it",
    .examples = "lunfs replicate move /vm/images /vm/library\n",
    .options = {CLI_OPTIONS({.name = "dry-run",
                             .help = "Only check that it could; this works before the rename"}),
                cli_json_options},
    .run = run_move,
};

static const struct cli_command follow_command = {
    .name = "follow",
    .operands = "DIRECTORY",
    .summary = "Let the job of a directory follow it to this path now",
    .notes = "Otherwise it does so at its next run.",
    .examples = "lunfs replicate follow /fast/vms/web\n",
    .options = {tool_no_result_options},
    .run = run_follow,
};

static const struct cli_command relocate_command = {
    .name = "relocate",
    .operands = "OLD NEW",
    .summary = "Move a replica or a replicated directory to another volume",
    .notes = "Its states come along, so the sites still exchange only changes. Give the other "
             "site's job the new path. The command can be repeated.",
    .examples = "lunfs replicate relocate /old/guest1 /new/guest1\n",
    .options = {CLI_OPTIONS({.name = "keep", .help = "Leave OLD as a replica"}), cli_json_options},
    .run = run_relocate,
};

static const struct cli_option ignore_vms_options[] = {
    {.name = "ignore-vms",
     .help = "Continue even if a VM that is not replicated would lose a file"},
    {0},
};

static const struct cli_command run_command = {
    .name = "run",
    .operands = "DIRECTORY",
    .summary = "Send a new state now",
    .examples = "lunfs replicate run /vm/guest1\n",
    .options = {CLI_OPTIONS(
                    {.name = "seed", .help = "Start from the copy that is in the target directory"},
                    {.name = "overwrite",
                     .help = "Make the target a replica even if it is primary",
                     .details = "Its files are kept there as a snapshot."},
                    {.name = "allow-empty",
                     .help = "Send the directory even if all its files have been deleted"}),
                ignore_vms_options, wait_options, id_options, cli_json_options},
    .run = run_transfer,
    .id = RUN,
};

static const struct cli_command due_command = {
    .name = "run-due",
    .summary = "Run all jobs that are due, as lunfs-replicate.timer does",
    .examples = "lunfs replicate run-due\n",
    .options = {tool_no_result_options},
    .run = run_due,
};

static const struct cli_command status_command = {
    .name = "status",
    .operands = "DIRECTORY",
    .summary = "Show the role, the job and the states of a directory",
    .examples = "lunfs replicate status /vm/guest1 --remote\n",
    .options = {CLI_OPTIONS({.name = "remote", .help = "Also ask the target"}), cli_json_options},
    .run = run_status,
};

static const struct cli_command check_command = {
    .name = "check",
    .operands = "DIRECTORY",
    .summary = "Ask whether the other site has been promoted in a directory's place",
    .notes = "lunvm does so before each start. The verdict is use, doubt, wait or replaced.",
    .examples = "lunfs replicate check /vm/guest1\n",
    .options = {CLI_OPTIONS(
                    {.name = "force",
                     .help = "Confirm that a site that does not answer has not been promoted"},
                    {.name = "recovered",
                     .help = "The directory and its job have come from a backup, so it must wait "
                             "for an answer"}),
                cli_json_options},
    .run = run_check,
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "[MOUNT]",
    .summary = "List the replicated directories",
    .examples = "lunfs replicate list\n",
    .options = {cli_json_options},
    .run = run_list,
};

static const struct cli_command handover_command = {
    .name = "handover",
    .operands = "DIRECTORY",
    .summary = "Make the target primary and this directory a replica, losing nothing",
    .notes = "Run it at the source, after stopping what uses the directory. After a failure, "
             "repeat it.",
    .examples = "lunfs replicate handover /vm/guest1\n",
    .options = {ignore_vms_options, wait_options, id_options, cli_json_options},
    .run = run_transfer,
    .id = HANDOVER,
};

static const struct cli_command promote_command = {
    .name = "promote",
    .operands = "DIRECTORY",
    .summary = "Make a replica primary without its source",
    .examples = "lunfs replicate promote /vm/guest1 --force\n",
    .options =
        {CLI_OPTIONS(
             {.name = "force", .help = "Accept that changes since the last transfer are missing"},
             {.name = "state", .value = "STATE", .help = "Use this state (default: the newest)"}),
         id_options, cli_json_options},
    .run = run_promote,
};

static const struct cli_command receive_command = {
    .name = "receive",
    .summary = "Serve one sender on standard input and output, for ssh",
    .examples = "lunfs replicate receive --below /vm/replicas\n",
    .options = {CLI_OPTIONS(
                    {.name = "below",
                     .value = "DIRECTORY",
                     .help = "Accept only targets below this directory",
                     .details = "Set-ID bits of files and trusted.* attributes are dropped."}),
                tool_no_result_options},
    .run = run_receive,
};

const struct cli_command tool_replicate_command = {
    .name = "replicate",
    .summary = "Keep a copy of a directory at another site",
    .notes = "Snapshots are sent over ssh to a volume of another cluster. Only changes travel.",
    .subcommands = CLI_COMMANDS(&add_command, &protect_command, &remove_command, &move_command,
                                &follow_command, &relocate_command, &run_command, &due_command,
                                &status_command, &check_command, &list_command, &handover_command,
                                &promote_command, &receive_command),
};
