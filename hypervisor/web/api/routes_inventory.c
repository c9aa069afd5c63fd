// SPDX-License-Identifier: Apache-2.0
// Routes that stay quick with thousands of VMs.
#include "hypervisor/web/api/route_table.h"

// The checks that look at every file.
#define WALKING_CHECKS(option)                                                                     \
    " --" option "=space.overcommitted --" option "=space.thick --" option                         \
    "=space.fragmented --" option "=exports.owners"

const struct route routes_inventory[] = {
    {ROUTE("GET", "/inventory", "getInventory", VIEWER, INVENTORY),
     .summary = "List one page of the VMs that the service knows, and count them all",
     .schema = "Inventory", .is_filtered = true,
     .fields = {ROUTE_FIELDS(
         {FIELD("search", TEXT, "Words that occur in the name, a tag or the notes' first line")},
         {FIELD("status", TEXT, "Only with this status, such as running")},
         {FIELD("host", TEXT, "Only those that run on this host")},
         {FIELD("folder", TEXT, "Only in this folder and those below it; / for those in none")},
         {FIELD("tag", TEXT, "Only with all of these tags, separated by commas")},
         {FIELD("template", SWITCH, "true: only templates; false: all others")},
         {FIELD("troubled", FLAG, "Only those with a problem or a reason")},
         {FIELD("sort", TEXT, "name (default), status, host, folder, cpu, vcpus, memory or disks")},
         {FIELD("descending", FLAG, "Reverse the order")},
         {FIELD("offset", NUMBER, "VMs to leave out at the beginning")},
         {FIELD("limit", NUMBER, "Most VMs to list, 0 to 1000 (default: 100)")})}},

    {ROUTE("GET", "/health/quick", "getQuickHealth", VIEWER, QUERY),
     .summary = "Run the checks of /health that do not look at every file",
     .command = "lunfs doctor --json --all" WALKING_CHECKS("skip"), .schema = "Health",
     .cache_s = 10},
    {ROUTE("GET", "/health/files", "getFileHealth", VIEWER, QUERY),
     .summary = "Run the other checks; the result is reused for 200 times as long as they took",
     .command = "lunfs doctor --json --all" WALKING_CHECKS("only"), .schema = "Health",
     .cache_s = 10, .is_rationed = true},
    {0},
};
