// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster`: its command lines and its report.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/setup/cluster_options.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_host.h"

#define LOCK_PATH RUN_DIRECTORY "/cluster-setup"

enum subcommand { INIT, JOIN, ADD };

// --- the report ------------------------------------------------------------------------------

static bool is_mounted(const struct setup_host *host)
{
    return fuse_mount_is_lunfs(host->invitation.directory, NULL, 0);
}

static void print_json(struct setup_host *host)
{
    struct json_object *result = json_object_new_object(), *pending = json_object_new_array();
    json_add_flag(result, "dry_run", host->setup.is_dry_run);
    json_object_object_add(result, "actions", json_object_get(host->setup.actions));
    json_add_text(result, "cluster", host->corosync.conf.cluster_name);
    json_add_text(result, "device", host->volume.device);
    json_add_text(result, "uuid", host->volume.exists ? host->volume.uuid : NULL);
    json_add_text(result, "mount", host->invitation.directory);
    json_add_flag(result, "mounted", is_mounted(host));
    json_add_text(result, "token", host->token);
    for (char *rest = host->pending, *name; (name = strsep(&rest, " ")) != NULL && *name != '\0';)
        json_append_text(pending, name);
    json_object_object_add(result, "pending_hosts", pending);
    tool_print_json(result);
}

static void print_text(const struct cli_call *call, const struct setup_host *host)
{
    const char *directory = host->invitation.directory;
    bool is_add = call->command->id == ADD;
    struct corosync_votes votes = corosync_host_votes();
    if (host->setup.is_dry_run) {
        puts("Dry run: nothing was changed.");
        return;
    }
    if (!is_mounted(host))
        escape_printf("%s will be mounted as soon as the cluster has quorum (%u of %u hosts are "
                      "present).\n",
                      directory, votes.present, votes.expected);
    else if (!is_add)
        escape_printf("%s is mounted.\n", directory);
    else if (!votes.is_quorate)
        puts("The cluster has no quorum until the new host has joined.");
    if (host->pending[0] != '\0')
        escape_printf("Now run the same command on: %s. The last one prints the token.\n",
                      host->pending);
    if (host->token != NULL)
        printf("Run this on %s, and keep the token secret:\n\nlunfs cluster join %s\n",
               is_add ? "the new host" : "each of the other hosts", host->token);
}

// --- running ---------------------------------------------------------------------------------

// The descriptor that holds the lock, or -1 after a message.
static int lock_host(void)
{
    if (!setup_directory_make(RUN_DIRECTORY))
        return -1;
    int lock = open(LOCK_PATH, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    // A record lock, which no child inherits: it ends with this process, however that ends.
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (lock >= 0 && fcntl(lock, F_SETLK, &whole) == 0)
        return lock;
    if (lock < 0) {
        setup_fail("cannot open " LOCK_PATH ": %s", strerror(errno));
        return -1;
    }
    setup_fail("another 'lunfs cluster' command is running on this host; wait for it to end");
    close(lock);
    return -1;
}

static int run_locked(const struct cli_call *call, const struct setup *setup)
{
    static int (*const subcommands[])(const struct cli_call *, struct setup_host *) = {
        [INIT] = setup_cluster_init, [JOIN] = setup_cluster_join, [ADD] = setup_cluster_add};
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
    CLEANUP_CLOSE int lock = lock_host();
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
    .options = {cluster_init_options, cluster_mount_options, cluster_common_options,
                cli_json_options},
    .run = run_cluster,
    .id = INIT,
};

static const struct cli_command join_command = {
    .name = "join",
    .operands = "TOKEN [DEVICE]",
    .summary = "Join a cluster and mount its volume",
    .notes = "TOKEN comes from 'lunfs cluster init' or 'lunfs cluster add'; - reads it from "
             "standard input. Without DEVICE, the LUN is found by its UUID. A token is valid for 7 "
             "days, and until a host is added.",
    .examples = "lunfs cluster join lunfs1-...\n"
                "lunfs cluster join - < token.txt\n",
    .options = {cluster_mount_options,
                CLI_OPTIONS(
                    {.name = "reset-pacemaker",
                     .help = "On a host that is new to the cluster, stop Pacemaker and move its "
                             "configuration aside, which could replace the cluster's"}),
                cluster_common_options, cli_json_options},
    .run = run_cluster,
    .id = JOIN,
};

static const struct cli_command add_command = {
    .name = "add",
    .operands = "HOST=ADDRESS [MOUNT]",
    .summary = "Prepare a running cluster for one more host",
    .notes =
        "Run it on every host of the cluster. The last one prints the command for the new host.",
    .examples = "lunfs cluster add h4=10.0.0.4\n",
    .options = {cluster_common_options, cli_json_options},
    .run = run_cluster,
    .id = ADD,
};

const struct cli_command tool_cluster_command = {
    .name = "cluster",
    .summary = "Set up hosts, corosync and a shared volume",
    .subcommands = CLI_COMMANDS(&init_command, &join_command, &add_command),
};
