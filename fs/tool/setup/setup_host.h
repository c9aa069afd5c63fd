// SPDX-License-Identifier: Apache-2.0
// The state of one run of `lunfs cluster`, and the steps that its subcommands have in common.
#pragma once

#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/join_token.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_volume.h"

struct cli_call;

struct setup_host {
    struct setup setup;
    struct corosync_host corosync;
    struct setup_volume volume;
    struct invitation invitation; // its directory and options are this host's too
    char *token; // malloc'ed, for the report; or NULL. A comma separates those of several volumes
    char *recovery_key; // the same, of a volume that has just been encrypted
};

// Each returns a tool exit code. `host` is zeroed apart from `setup`.
int setup_cluster_init(const struct cli_call *call, struct setup_host *host);
int setup_cluster_join(const struct cli_call *call, struct setup_host *host);
int setup_cluster_add(const struct cli_call *call, struct setup_host *host);
int setup_cluster_remove(const struct cli_call *call, struct setup_host *host);
int setup_cluster_replace(const struct cli_call *call, struct setup_host *host);
int setup_cluster_set_address(const struct cli_call *call, struct setup_host *host);
int setup_cluster_rotate_key(const struct cli_call *call, struct setup_host *host);

// Checks -o and appends it to `host->invitation.options`. An exit code.
int setup_host_take_options(const struct cli_call *call, struct setup_host *host);
// Checks the mount point and fstab. Writes nothing.
bool setup_host_check(const struct setup_host *host);
// Adds the fstab entry and starts the mount; waits for it if the cluster has quorum.
bool setup_host_mount(struct setup_host *host);
// Extends `host->token`, except in a dry run. With `carries_cluster` a host that is in no cluster
// can join with it.
bool setup_host_invite(struct setup_host *host, bool carries_cluster);
