// SPDX-License-Identifier: Apache-2.0
// lunvm cluster: `lunfs cluster`, and then the steps of cluster_setup.h.
#include <signal.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/setup/cluster_options.h"
#include "hypervisor/tool/cluster/cluster_setup.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/program.h"

enum { OWN_OPTION = 1, JOIN = 1, ADD = 2, FIXED_WORDS = 7 };

// It keeps the terminal, for its question and its warnings. Returns its exit status.
static int run_lunfs(const struct cli_call *call, struct json_object **result)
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
    if (call->command->id == JOIN && !cli_has(call, "no-ha"))
        *next++ = "--reset-pacemaker";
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

static void say_next_step(const struct cli_call *call, const struct cluster_setup *setup,
                          struct json_object *result)
{
    char host[HOST_NAME_MAX + 1] = "";
    const char *token = json_string(result, "token");
    gethostname(host, sizeof(host) - 1);
    for (unsigned i = 0; i < json_count(result, "pending_hosts"); i++)
        tool_say("Now run the same command on %s.",
                 json_object_get_string(json_element(result, "pending_hosts", i)));
    if (setup->is_dry_run)
        tool_say("Dry run: nothing was changed.");
    else if (token != NULL)
        tool_say("Run this on %s, and keep the token secret:\n\nlunvm cluster join %s%s%s",
                 call->command->id == ADD ? "the new host" : "each of the other hosts", token,
                 setup->wants_ha ? "" : " --no-ha", setup->wants_console ? "" : " --no-console");
    else if (setup->wants_console && call->command->id != ADD)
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
    bool is_add = call->command->id == ADD;
    TEXT(why, SETUP_WHY_BYTES);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    if (!cluster_options_timeout(call, &setup.timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (!is_add && !host_services_check(&setup))
        return TOOL_EXIT_FAILURE;
    umask(022);
    unsetenv(COMMAND_EVENT_NESTED_VARIABLE); // each step records its own event
    int status = run_lunfs(call, &result);
    if (status != TOOL_EXIT_OK)
        return status;
    for (unsigned i = 0; i < json_count(result, "actions"); i++)
        cluster_setup_announce(&setup, "%s",
                               json_object_get_string(json_element(result, "actions", i)));
    setup.mount = json_text(result, "mount");
    if (is_add || has_other_volume(setup.mount))
        host_services_keep_console_off(&setup);
    bool is_done = is_add || set_up(&setup, json_flag(result, "mounted"));
    add_result(&setup, result);
    if (is_done && !cli_has(call, "json"))
        say_next_step(call, &setup, result);
    return is_done ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option own_options[] = {
    {.name = "no-ha",
     .id = OWN_OPTION,
     .help = "Leave Pacemaker and high availability as they are"},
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
    .options = {cluster_init_options, cluster_mount_options, own_options, cluster_common_options,
                tool_outcome_options},
    .run = run,
};

static const struct cli_command join_command = {
    .name = "join",
    .operands = "TOKEN [DEVICE]",
    .summary = "Join such a cluster",
    .notes = "TOKEN comes from 'init' or 'add'; - reads it from standard input. The first host "
             "that mounts the volume prints a login for the console, and the last one enables high "
             "availability.",
    .examples = "lunvm cluster join lunfs1-...\n",
    .options = {cluster_mount_options, own_options, cluster_common_options, tool_outcome_options},
    .run = run,
    .id = JOIN,
};

static const struct cli_command add_command = {
    .name = "add",
    .operands = "HOST=ADDRESS [MOUNT]",
    .summary = "Prepare a running cluster for one more host",
    .notes =
        "Run it on every host of the cluster. The last one prints the command for the new host.",
    .examples = "lunvm cluster add h4=10.0.0.4\n",
    .options = {own_options, cluster_common_options, tool_outcome_options},
    .run = run,
    .id = ADD,
};

const struct cli_command tool_cluster_command = {
    .name = "cluster",
    .summary = "Set up hosts with a volume, high availability and the console",
    .subcommands = CLI_COMMANDS(&init_command, &join_command, &add_command),
};
