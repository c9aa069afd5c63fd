// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster serve`: on each host, it carries out what a `lunfs cluster` command on any host
// asks for (rule 147). It needs no volume.
//
//   request   {"request": N, "what": W, "hosts": [node IDs], and what host_requests.h names}
//   answer    {"answer": N, "error": a sentence if it has failed, and the results}
//
// When all hosts have answered a "store" without an error, the service on the command's host has
// corosync reload, and answers N + 1. So a command that is killed leaves no host with files that
// differ from what the cluster runs with.
#pragma once

#include <stdbool.h>

struct cli_call;

#define CLUSTER_SERVE_GROUP "lunfs-cluster"
#define CLUSTER_SERVE_UNIT  "lunfs-cluster.service"

// An exit code. It ends at once, or with corosync, on a host whose corosync.conf is not ours.
int cluster_serve_run(const struct cli_call *call);
// Starts it on this host unless it runs. False after a message.
bool cluster_serve_start(void);
