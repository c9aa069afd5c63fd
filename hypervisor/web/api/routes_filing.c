// SPDX-License-Identifier: Apache-2.0
// Routes for many VMs: folders, tags and templates, and what else keeps them in order.
#include "hypervisor/web/api/route_table.h"

// broker/access_values.c relies on this order.
const struct field fields_labels[] = {
    {FIELD("folder", TEXT, "File the VM in this folder, such as prod/web; / is none")},
    {FIELD("untag", TEXT, "Remove a tag"), .repeats = true},
    {FIELD("tag", TEXT, "Add a tag"), .repeats = true},
    {0},
};

const struct route routes_filing[] = {
    {ROUTE("PATCH", "/vms/{vm}/labels", "labelVm", OPERATOR, TASK),
     .summary = "Change a VM's folder and tags", .command = "lunvm label --json {vm}",
     .title = "Label {vm}", .fields = {fields_labels}},
    {ROUTE("PUT", "/vms/{vm}/template", "makeTemplate", OPERATOR, TASK),
     .summary = "Make a stopped VM a template; on a folder or a tag, for administrators",
     .command = "lunvm template --json {vm}", .title = "Make {vm} a template"},
    // Whoever may clone a template is its operator, and must not be able to change it for others.
    {ROUTE("DELETE", "/vms/{vm}/template", "revertTemplate", ADMINISTRATOR, TASK),
     .summary = "Make a template a VM again", .command = "lunvm template --json --off {vm}",
     .title = "Make {vm} a VM again", .is_filtered = true},
    {ROUTE("PUT", "/vms/{vm}/delete-protection", "protectVm", OPERATOR, TASK),
     .summary = "Protect a VM and its disks from deletion", .command = "lunvm protect --json {vm}",
     .title = "Protect {vm} from deletion"},
    {ROUTE("DELETE", "/vms/{vm}/delete-protection", "unprotectVm", ADMINISTRATOR, TASK),
     .summary = "Lift that protection", .command = "lunvm protect --json --off {vm}",
     .title = "Allow {vm} to be deleted", .is_filtered = true},
    {ROUTE("PUT", "/vms/{vm}/autostart", "setAutostart", OPERATOR, TASK),
     .summary = "Start a VM when its host boots", .command = "lunvm autostart --json {vm}",
     .title = "Start {vm} at boot",
     .fields = {ROUTE_FIELDS(
         {FIELD("order", NUMBER, "Lower numbers start first, 1 to 9999 (default: 100)"),
          .concerns_other_vms = true},
         {FIELD("delay", TEXT, "How long VMs with a higher number wait after its start"),
          .concerns_other_vms = true})}},
    {ROUTE("DELETE", "/vms/{vm}/autostart", "removeAutostart", OPERATOR, TASK),
     .summary = "Do not start a VM when its host boots",
     .command = "lunvm autostart --json --off {vm}", .title = "Do not start {vm} at boot"},

    {ROUTE("GET", "/trash", "listTrash", VIEWER, QUERY),
     .summary = "List the deleted VMs that can be restored", .command = "lunvm trash list --json",
     .schema = "Trash"},
    {ROUTE("POST", "/trash/{deleted}/restore", "restoreDeletedVm", ADMINISTRATOR, TASK),
     .summary = "Bring a deleted VM back, given by its ID or its name",
     .command = "lunvm trash restore --json {deleted}", .title = "Restore {deleted} from the trash",
     .fields = {ROUTE_FIELDS({FIELD("name", TEXT, "Its name (default: the former one)")})}},
    {ROUTE("DELETE", "/trash/{deleted}", "purgeDeletedVm", ADMINISTRATOR, TASK),
     .summary = "Delete a VM of the trash for good",
     .command = "lunvm trash delete --json {deleted}", .title = "Remove {deleted} from the trash"},

    {ROUTE("PATCH", "/vms/{vm}/snapshots/{snapshot}", "describeSnapshot", OPERATOR, TASK),
     .summary = "Replace a snapshot's description",
     .command = "lunvm snapshot describe --json {vm} {snapshot} {description}",
     .title = "Describe snapshot {snapshot} of {vm}",
     .fields = {ROUTE_FIELDS(
         {FIELD("description", TEXT, "Up to 1,000 bytes"), .is_required = true})}},
    {ROUTE("POST", "/vms/{vm}/nic", "connectNic", OPERATOR, TASK),
     .summary = "Connect a NIC to another network, with the same MAC address and PCI slot",
     .command = "lunvm nic set --json {vm} {nic} {network}",
     .title = "Connect a NIC of {vm} to {network}",
     .fields = {ROUTE_FIELDS({FIELD("nic", TEXT, "Its MAC address"), .is_required = true},
                             {FIELD("network", TEXT, "bridge=NAME[,vlan=N], user, or a tap device"),
                              .is_required = true})}},
    {ROUTE("POST", "/vms/{vm}/paste", "pasteText", OPERATOR, TASK),
     .summary = "Type a text, which no task, event or argument vector shows",
     .command = "lunvm sendkey --json {vm}", .title = "Paste into {vm}", .is_cancellable = true,
     .fields = {ROUTE_FIELDS({FIELD("text", CONTENT, "Up to 16,384 characters of a US keyboard"),
                              .option = "file", .is_required = true},
                             {FIELD("delay", TEXT, "Pause after each key (default: 30ms)")})}},
    {0},
};
