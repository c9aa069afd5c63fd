// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster`: its command lines and its report.
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/encryption/secret_tool.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/setup/cluster_options.h"
#include "fs/tool/setup/cluster_serve.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_host.h"

// --- the report ------------------------------------------------------------------------------

static bool is_mounted(const struct setup_host *host)
{
    return fuse_mount_is_lunfs(host->invitation.directory, NULL, 0);
}

static bool has_volume(const struct setup_host *host)
{
    return host->invitation.directory[0] != '\0';
}

static void print_json(struct setup_host *host)
{
    const struct node_list *list = &host->corosync.conf.list;
    struct json_object *result = json_object_new_object(), *hosts = json_add_array(result, "hosts");
    for (unsigned i = 0; i < list->count; i++)
        json_append_text(hosts, list->nodes[i].name);
    json_add_flag(result, "dry_run", host->setup.is_dry_run);
    json_object_object_add(result, "actions", json_object_get(host->setup.actions));
    json_add_text(result, "cluster", host->corosync.conf.cluster_name);
    if (has_volume(host)) {
        json_add_text(result, "device", host->volume.device);
        json_add_text(result, "uuid", host->volume.exists ? host->volume.uuid : NULL);
        json_add_text(result, "mount", host->invitation.directory);
        json_add_flag(result, "mounted", is_mounted(host));
        json_add_text(result, "token", host->token);
        json_add_text(result, "recovery_key", host->recovery_key);
        json_add_array(result, "pending_hosts"); // a released member
    }
    tool_print_json(result);
}

static void print_text(const struct cli_call *call, const struct setup_host *host)
{
    const char *directory = host->invitation.directory;
    bool is_for_new_host = call->command->id == CLUSTER_ADD || call->command->id == CLUSTER_REPLACE;
    struct corosync_votes votes = corosync_host_votes();
    if (host->setup.is_dry_run)
        puts("Dry run: nothing was changed.");
    else if (!has_volume(host))
        puts(json_length(host->setup.actions) > 0 ? "All hosts run with the new configuration."
                                                  : "Nothing had to be changed.");
    else if (!is_mounted(host))
        escape_printf("%s will be mounted as soon as the cluster has quorum (%u of %u hosts are "
                      "present).\n",
                      directory, votes.present, votes.expected);
    else if (!is_for_new_host)
        escape_printf("%s is mounted.\n", directory);
    if (host->recovery_key != NULL)
        printf(CLUSTER_RECOVERY_TEXT "\n\n%s\n\n", host->recovery_key);
    if (host->token != NULL)
        printf("Run this on %s, and keep the token secret:\n\nlunfs cluster join %s\n",
               is_for_new_host ? "the new host" : "each of the other hosts", host->token);
}

// --- running ---------------------------------------------------------------------------------

static int run_locked(const struct cli_call *call, const struct setup *setup)
{
    static int (*const subcommands[])(const struct cli_call *, struct setup_host *) = {
        [CLUSTER_INIT] = setup_cluster_init,
        [CLUSTER_JOIN] = setup_cluster_join,
        [CLUSTER_ADD] = setup_cluster_add,
        [CLUSTER_REMOVE] = setup_cluster_remove,
        [CLUSTER_REPLACE] = setup_cluster_replace,
        [CLUSTER_SET_ADDRESS] = setup_cluster_set_address,
        [CLUSTER_ROTATE_KEY] = setup_cluster_rotate_key,
    };
    CLEANUP_FREE struct setup_host *host = memory_new(sizeof(*host));
    host->setup = *setup;
    host->setup.actions = json_object_new_array();
    int exit_code = subcommands[call->command->id](call, host);
    if (exit_code == TOOL_EXIT_OK && setup->is_json)
        print_json(host);
    else if (exit_code == TOOL_EXIT_OK)
        print_text(call, host);
    json_object_put(host->setup.actions);
    free(host->token);
    secret_free(&host->recovery_key);
    explicit_bzero(host, sizeof(*host));
    return exit_code;
}

static int run_cluster(const struct cli_call *call)
{
    struct setup setup = {.is_dry_run = cli_has(call, "dry-run"), .is_json = cli_has(call, "json")};
    TEXT(why, 512);
    if (!cluster_options_timeout(call, &setup.timeout_ms, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: only root can set up a cluster");
    umask(022);
    CLEANUP_CLOSE int lock = setup_lock_take("cluster-setup");
    if (lock == -EAGAIN)
        setup_fail("another 'lunfs cluster' command is running on this host; wait for it to end");
    return lock >= 0 ? run_locked(call, &setup) : TOOL_EXIT_FAILURE;
}

// --- the command lines -----------------------------------------------------------------------

static const struct cli_command init_command = {
    .name = "init",
    .operands = "DEVICE [DIRECTORY]",
    .summary = "Create a cluster and a volume, on the first host",
    .notes = "Formats DEVICE, configures corosync, mounts the volume at DIRECTORY (default: /vm), "
             "now and at boot, and prints the command for the other hosts. On a host that is "
             "already in a corosync cluster, omit --node: that cluster is used unchanged.",
    .examples = "lunfs cluster init /dev/mapper/mpatha --node h1=10.0.0.1 --node h2=10.0.0.2\n"
                "lunfs cluster init /dev/mapper/mpathb /vm2\n",
    .options = {cluster_init_options, cluster_unlock_options, cluster_mount_options,
                cluster_common_options, cli_json_options},
    .run = run_cluster,
    .id = CLUSTER_INIT,
};

static const struct cli_command join_command = {
    .name = "join",
    .operands = "TOKEN [DEVICE]",
    .summary = "Join a cluster and mount its volume",
    .notes = "TOKEN comes from 'lunfs cluster init', 'add' or 'replace'; - reads it from "
             "standard input. Without DEVICE, the LUN is found by its UUID. A token is valid for 7 "
             "days, and until the hosts or the key change.",
    .examples = "lunfs cluster join lunfs1-...\n"
                "lunfs cluster join - < token.txt\n",
    .options = {cluster_unlock_options, cluster_mount_options,
                CLI_OPTIONS(
                    {.name = "keep-pacemaker",
                     .help = "Leave this host's Pacemaker and its configuration as they are",
                     .details = "That configuration can then replace the cluster's."},
                    {.name = "reset-pacemaker", .is_hidden = true}),
                cluster_common_options, cli_json_options},
    .run = run_cluster,
    .id = CLUSTER_JOIN,
};

#define SHAPE_COMMAND(kind, ...)                                                                   \
    &(const struct cli_command)                                                                    \
    {                                                                                              \
        CLUSTER_##kind##_TEXTS("lunfs"),                                                           \
            .options = {cluster_common_options, cli_json_options, __VA_ARGS__},                    \
            .run = run_cluster, .id = CLUSTER_##kind                                               \
    }

extern const struct cli_command cluster_continue_command;

static const struct cli_command serve_command = {
    .name = "serve",
    .summary = "Carry out the changes of the cluster on this host",
    .notes = CLUSTER_SERVE_UNIT " runs it. Without systemd, start it in the background at boot.",
    .examples = "lunfs cluster serve &\n",
    .run = cluster_serve_run,
};

const struct cli_command tool_cluster_command = {
    .name = "cluster",
    .summary = "Set up and change hosts, corosync and shared volumes",
    .subcommands = CLI_COMMANDS(
        &init_command, &join_command, SHAPE_COMMAND(ADD),
        SHAPE_COMMAND(REMOVE, CLI_OPTIONS({.name = CLUSTER_ASSUME_EMPTY, .is_hidden = true})),
        SHAPE_COMMAND(REPLACE), SHAPE_COMMAND(SET_ADDRESS), SHAPE_COMMAND(ROTATE_KEY),
        &cluster_continue_command, &serve_command),
};
