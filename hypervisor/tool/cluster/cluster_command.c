// SPDX-License-Identifier: Apache-2.0
// lunvm cluster: `lunfs cluster`, and then the steps of cluster_setup.h.
#include <signal.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/setup/cluster_options.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/operations/ha/host_remove.h"
#include "hypervisor/operations/ha/maintenance.h"
#include "hypervisor/tool/cluster/cluster_setup.h"
#include "hypervisor/tool/tool_power.h"
#include "hypervisor/vm/program.h"

enum { OWN_OPTION = 1, FIXED_WORDS = 8 };

// It keeps the terminal, for its question and its warnings. Returns its exit status.
static int run_lunfs(const struct cli_call *call, bool only_checks, struct json_object **result)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_CHILD struct child child = {.pid = 0};
    CLEANUP_FREE const char **words = memory_new(
        (size_t)(FIXED_WORDS + 2 * call->given_count + call->operand_count) * sizeof(*words));
    const char **next = words;
    *next++ = "lunfs";
    *next++ = "cluster";
    *next++ = call->command->name;
    *next++ = "--json";
    if (only_checks) {
        *next++ = "--dry-run";
        *next++ = "--" CLUSTER_ASSUME_EMPTY;
    }
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        TEXT(name, CLI_NAME_BYTES_MAX);
        if (given->option->id == OWN_OPTION || strcmp(given->option->name, "json") == 0)
            continue;
        text_add(&name, "--%s", given->option->name);
        paths_add(&names, name.bytes);
        *next++ = names.each[names.count - 1];
        if (given->value != NULL)
            *next++ = given->value;
    }
    *next++ = "--";
    memcpy(next, call->operands, (size_t)call->operand_count * sizeof(*words));
    if (!program_start(&child, words,
                       &(struct child_options){.output = CHILD_CAPTURED, .death_signal = SIGKILL}))
        return TOOL_EXIT_FAILURE;
    child_wait(&child, CHILD_NO_LIMIT);
    *result = child.status == 0 ? child_read_json(child.output) : NULL;
    if (*result != NULL || child.status == TOOL_EXIT_USAGE)
        return child.status;
    return tool_fail(CODE_PROGRAM_FAILED, "`lunfs cluster %s` has failed", call->command->name);
}

static bool has_other_volume(const char *mount)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    return volumes.count > (paths_have(&volumes, mount) ? 1 : 0);
}

static bool set_up(struct cluster_setup *setup, bool is_mounted)
{
    if (!host_services_start(setup))
        return false;
    if (!is_mounted && !setup->is_dry_run)
        tool_say("%s will be mounted as soon as most of the hosts have joined.", setup->mount);
    return !is_mounted || ((!setup->wants_console || first_login_create(setup)) &&
                           (!setup->wants_ha || first_ha_enable(setup)));
}

static bool invites_one_host(const struct cli_call *call)
{
    return call->command->id == CLUSTER_ADD || call->command->id == CLUSTER_REPLACE;
}

static bool sets_host_up(const struct cli_call *call)
{
    return call->command->id == CLUSTER_INIT || call->command->id == CLUSTER_JOIN;
}

static bool empty_host(struct cluster_setup *setup, const char *host, struct text *why)
{
    static struct stop_request stop;
    const struct migration migration = {.stop = &stop, .remarks = &tool_remarks};
    return !host_remove_is_online(host) || !cluster_setup_announce(setup, "empty %s", host) ||
           maintenance_enter(host, &migration, why);
}

// No VM moves unless the removal can follow. An exit status.
static int prepare_removal(const struct cli_call *call, struct cluster_setup *setup)
{
    CLEANUP_JSON struct json_object *result = NULL;
    TEXT(why, SETUP_WHY_BYTES);
    int status = run_lunfs(call, true, &result);
    bool is_ready =
        status == TOOL_EXIT_OK &&
        (host_remove_check((const char *const *)call->operands, call->operand_count, &why) ||
         cluster_setup_fail(&why));
    // All are closed first, so that no VM moves to one that leaves too.
    for (int i = 0; is_ready && !setup->is_dry_run && i < call->operand_count; i++)
        is_ready = !host_remove_is_online(call->operands[i]) ||
                   maintenance_set(call->operands[i], true, &why) || cluster_setup_fail(&why);
    for (int i = 0; is_ready && i < call->operand_count; i++)
        is_ready = empty_host(setup, call->operands[i], &why) || cluster_setup_fail(&why);
    return is_ready || status != TOOL_EXIT_OK ? status : TOOL_EXIT_FAILURE;
}

static bool forget_hosts(const struct cli_call *call)
{
    TEXT(why, SETUP_WHY_BYTES);
    for (int i = 0; i < call->operand_count; i++) {
        if (!host_remove_records(call->operands[i], &why))
            return cluster_setup_fail(&why);
    }
    return true;
}

static void say_next_step(const struct cli_call *call, const struct cluster_setup *setup,
                          struct json_object *result)
{
    char host[HOST_NAME_MAX + 1] = "";
    const char *token = json_string(result, "token");
    gethostname(host, sizeof(host) - 1);
    if (setup->is_dry_run)
        tool_say("Dry run: nothing was changed.");
    else if (token != NULL)
        tool_say("Run this on %s, and keep the token secret:\n\nlunvm cluster join %s%s%s",
                 invites_one_host(call) ? "the new host" : "each of the other hosts", token,
                 setup->wants_ha ? "" : " --no-ha", setup->wants_console ? "" : " --no-console");
    else if (!sets_host_up(call))
        tool_say(json_length(setup->actions) > 0 ? "All hosts run with the new configuration."
                                                 : "Nothing had to be changed.");
    else if (setup->wants_console)
        tool_say("The console is at https://%s:7443/, unless /etc/default/lunvm-web has another "
                 "address.",
                 host);
}

static void add_result(const struct cluster_setup *setup, struct json_object *result)
{
    json_object_object_foreach(result, name, value) tool_outcome_add(name, json_object_get(value));
    tool_outcome_add("actions", json_object_get(setup->actions));
    tool_outcome_add("changed", json_object_new_boolean(json_length(setup->actions) > 0));
}

static int run(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *actions = json_object_new_array();
    CLEANUP_JSON struct json_object *result = NULL;
    struct cluster_setup setup = {.is_dry_run = cli_has(call, "dry-run"),
                                  .wants_ha = !cli_has(call, "no-ha"),
                                  .wants_console = !cli_has(call, "no-console"),
                                  .actions = actions};
    bool removes = call->command->id == CLUSTER_REMOVE;
    TEXT(why, SETUP_WHY_BYTES);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    if (!cluster_options_timeout(call, &setup.timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (sets_host_up(call) && !host_services_check(&setup))
        return TOOL_EXIT_FAILURE;
    umask(022);
    unsetenv(COMMAND_EVENT_NESTED_VARIABLE); // each step records its own event
    int status = removes ? prepare_removal(call, &setup) : TOOL_EXIT_OK;
    if (status != TOOL_EXIT_OK)
        return status;
    status = run_lunfs(call, removes && setup.is_dry_run, &result);
    if (status != TOOL_EXIT_OK && removes && !setup.is_dry_run)
        tool_warn("each running host that you have named stays in maintenance mode, until you "
                  "repeat this command or run `lunvm host maintenance leave`");
    if (status != TOOL_EXIT_OK)
        return status;
    for (unsigned i = 0; i < json_count(result, "actions"); i++)
        cluster_setup_announce(&setup, "%s",
                               json_object_get_string(json_element(result, "actions", i)));
    if (json_string(result, "recovery_key") != NULL) // now, because a later step may fail
        tool_say(CLUSTER_RECOVERY_TEXT "\n\n%s\n", json_text(result, "recovery_key"));
    setup.mount = json_text(result, "mount");
    if (invites_one_host(call) || (sets_host_up(call) && has_other_volume(setup.mount)))
        host_services_keep_console_off(&setup);
    bool is_done = sets_host_up(call) ? set_up(&setup, json_flag(result, "mounted"))
                                      : !removes || setup.is_dry_run || forget_hosts(call);
    add_result(&setup, result);
    if (is_done && !cli_has(call, "json"))
        say_next_step(call, &setup, result);
    return is_done ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option own_options[] = {
    {.name = "no-ha", .id = OWN_OPTION, .help = "Turn on neither Pacemaker nor high availability"},
    {.name = "no-console",
     .id = OWN_OPTION,
     .help = "Leave the web console as it is, and create no login"},
    {0},
};

static const struct cli_command init_command = {
    .name = "init",
    .operands = "DEVICE [DIRECTORY]",
    .summary = "Create a cluster for VMs, on the first host",
    .notes = "Does what 'lunfs cluster init' does, turns on Pacemaker and the web console, and "
             "prints the command for the other hosts. The console listens on port 7443 of all "
             "addresses. No network device is changed. For a further volume, omit --node.",
    .examples = "lunvm cluster init /dev/mapper/mpatha --node h1 --node h2 --node h3\n",
    .options = {cluster_init_options, cluster_unlock_options, cluster_mount_options, own_options,
                cluster_common_options, tool_outcome_options},
    .run = run,
    .id = CLUSTER_INIT,
};

static const struct cli_command join_command = {
    .name = "join",
    .operands = "TOKEN [DEVICE]",
    .summary = "Join such a cluster",
    .notes = "TOKEN comes from 'init', 'add' or 'replace'; - reads it from standard input. The "
             "first host "
             "that mounts the volume prints a login for the console, and the last one enables high "
             "availability.",
    .examples = "lunvm cluster join lunfs1-...\n",
    .options = {cluster_unlock_options, cluster_mount_options, own_options, cluster_common_options,
                tool_outcome_options},
    .run = run,
    .id = CLUSTER_JOIN,
};

#define SHAPE_COMMAND(kind, ...)                                                                   \
    &(const struct cli_command)                                                                    \
    {                                                                                              \
        CLUSTER_##kind##_TEXTS("lunvm"),                                                           \
            .options = {__VA_ARGS__ __VA_OPT__(, ) cluster_common_options, tool_outcome_options},  \
            .run = run, .id = CLUSTER_##kind                                                       \
    }

const struct cli_command tool_cluster_command = {
    .name = "cluster",
    .summary = "Set up and change hosts with volumes, high availability and the console",
    .subcommands = CLI_COMMANDS(&init_command, &join_command, SHAPE_COMMAND(ADD, own_options),
                                SHAPE_COMMAND(REMOVE), SHAPE_COMMAND(REPLACE, own_options),
                                SHAPE_COMMAND(SET_ADDRESS), SHAPE_COMMAND(ROTATE_KEY)),
};
