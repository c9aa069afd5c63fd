// SPDX-License-Identifier: Apache-2.0
// Routes of the hosts: health, high availability, maintenance and balancing.
#include "hypervisor/web/api/route_table.h"

static const struct field fields_balance[] = {
    {FIELD("measure", TEXT, "How long to measure the load (default: 5s)")},
    {FIELD("threshold", TEXT, "Least difference of two hosts, in percent (default: 20)")},
    {FIELD("max_moves", NUMBER, "Most migrations to propose (default: 8)")},
    {FIELD("disk_bandwidth", TEXT, "Disk traffic that counts as 100% of a host (default: 1G)")},
    {FIELD("include_recent", FLAG, "Also move VMs that started or moved in the last 10 minutes")},
    {0},
};

const struct route routes_cluster[] = {
    {ROUTE("GET", "/conditions", "listConditions", VIEWER, QUERY), .is_filtered = true,
     .summary = "List all that is wrong in the cluster",
     .command = "lunvm status --json --search --max-age=3s", .schema = "ClusterHealth",
     .cache_s = 1,
     .fields = {ROUTE_FIELDS({FIELD("vms", FLAG, "Also list each VM's last backup and replica")})}},
    {ROUTE("GET", "/health", "getHealth", VIEWER, QUERY),
     .summary = "Check this node and its volumes, with a remedy for each finding",
     .command = "lunfs doctor --json --all", .schema = "Health", .cache_s = 10},
    {ROUTE("GET", "/hosts", "listHosts", VIEWER, QUERY), .is_filtered = true,
     .summary = "List the hosts", .command = "lunvm host list --json", .schema = "Hosts",
     .cache_s = 2,
     .fields = {ROUTE_FIELDS(
         {FIELD("no_vms", FLAG, "Do not count their VMs; /inventory does that")})}},
    {ROUTE("POST", "/hosts/{host}/maintenance", "enterMaintenance", ADMINISTRATOR, TASK),
     .summary = "Migrate all VMs off a host, and keep it empty",
     .command = "lunvm host maintenance enter --json {host}",
     .title = "Enter maintenance on {host}", .fields = {fields_copy, fields_migration},
     .is_cancellable = true},
    {ROUTE("DELETE", "/hosts/{host}/maintenance", "leaveMaintenance", ADMINISTRATOR, TASK),
     .summary = "Let a host take VMs again",
     .command = "lunvm host maintenance leave --json {host}",
     .title = "Leave maintenance on {host}"},
    {ROUTE("POST", "/hosts/{host}/drain", "drainHost", ADMINISTRATOR, TASK),
     .summary = "Migrate all VMs off a host", .command = "lunvm host drain --json {host}",
     .title = "Drain {host}", .fields = {fields_copy, fields_migration}, .is_cancellable = true},

    {ROUTE("GET", "/ha", "getHa", VIEWER, QUERY), .is_filtered = true,
     .summary = "Show the state of high availability", .command = "lunvm ha status --json",
     .schema = "Ha", .cache_s = 2},
    {ROUTE("POST", "/ha/enable", "enableHa", ADMINISTRATOR, TASK),
     .summary = "Configure Pacemaker and protect the VMs", .command = "lunvm ha enable --json",
     .title = "Enable high availability",
     .fields = {ROUTE_FIELDS({FIELD("tolerate", NUMBER, "Host failures to reserve memory for")})}},
    {ROUTE("POST", "/ha/disable", "disableHa", ADMINISTRATOR, TASK),
     .summary = "Take all VMs and volumes out of Pacemaker", .command = "lunvm ha disable --json",
     .title = "Disable high availability",
     .fields = {ROUTE_FIELDS({FIELD("forget", FLAG, "Delete the VMs' rules and policies")})}},

    {ROUTE("POST", "/rebalance/proposal", "proposeBalance", OPERATOR, TASK),
     .summary = "Measure the load; the task's result proposes live migrations",
     .command = "lunvm rebalance --json", .title = "Measure the load of the hosts",
     .fields = {fields_balance}, .is_cancellable = true},
    {ROUTE("POST", "/rebalance", "rebalance", ADMINISTRATOR, TASK),
     .summary = "Measure the load and make the migrations",
     .command = "lunvm rebalance --json --apply", .title = "Balance the hosts",
     .fields = {fields_balance, fields_copy, fields_migration}, .is_cancellable = true},
    {0},
};
