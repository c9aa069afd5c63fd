// SPDX-License-Identifier: Apache-2.0
// A command's change of the node list or the key on all hosts (rule 147), through their services.
//
//   command ─ survey ─ check ─ store ───────────── survey
//   hosts                       └ write, answer ─┐
//   service of the command's host                └ reload
//
// Each change sends this host's whole list and key, so it also completes one that was interrupted.
// What returns false has printed why. In a dry run nothing follows the check.
#pragma once

#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/group_channel.h"

struct paths;

struct cluster_change {
    struct setup *setup;
    struct corosync_host *corosync; // follows each change
    struct group_channel lock, channel;
    struct json_object *present; // the IDs of the hosts in corosync's membership
    struct json_object *survey;  // their last answers
};

void cluster_change_end(struct cluster_change *change);
#define CLUSTER_CHANGE(name)                                                                       \
    __attribute__((cleanup(cluster_change_end))) struct cluster_change name = {.setup = NULL}

// Loads `corosync`, and keeps other commands away. Fails without quorum, or if a host other than
// those that `excused` names is absent. Completes or undoes an interrupted change of addresses.
bool cluster_change_begin(struct cluster_change *change, struct setup *setup,
                          struct corosync_host *corosync, const struct paths *excused);
bool cluster_change_is_present(const struct cluster_change *change, uint32_t node_id);

// `list` has the present addresses for the nodes that stay, and all hosts that are present.
bool cluster_change_nodes(struct cluster_change *change, const struct node_list *list);
// `goal` has the present nodes. If a new address does not work, all get their old ones back.
bool cluster_change_addresses(struct cluster_change *change, const struct node_list *goal);
bool cluster_change_key(struct cluster_change *change);

// Fails while that absent host may still write to a volume that any present one has mounted.
bool cluster_change_check_gone(struct cluster_change *change, uint32_t node_id);
// These are for a host that is present. After the second it is not.
bool cluster_change_check_leaving(struct cluster_change *change, uint32_t node_id);
bool cluster_change_send_away(struct cluster_change *change, uint32_t node_id);
