// SPDX-License-Identifier: Apache-2.0
// The text of corosync.conf: writing a new one, reading one, and replacing its nodes.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "fs/tool/setup/node_list.h"

struct text;

#define COROSYNC_STOCK_NAME "debian"

enum { COROSYNC_CONF_BYTES_MAX = 65536 };

enum corosync_origin {
    COROSYNC_NONE,    // empty, or the single-node example that Debian's package installs
    COROSYNC_OURS,    // written by corosync_conf_generate, perhaps edited since
    COROSYNC_FOREIGN, // of Proxmox, Pacemaker or an administrator: never changed
};

struct corosync_conf {
    enum corosync_origin origin;
    char cluster_name[NODE_NAME_BYTES];
    struct node_list list;
    uint32_t shared_settings; // a checksum of what else must be the same on all hosts
    const char *obstacle; // a setting with which the nodes or the key cannot be changed, or NULL
    bool breaks_ties;     // by a setting that excludes two_node
    // Offsets of lines in the text; 0 if there is no such line.
    size_t nodelist_begin, nodelist_end, quorum_end, two_node_line, totem_end, retransmit_line;
};

void corosync_conf_generate(const char *cluster_name, const struct node_list *list,
                            struct text *out);
// Takes any text. What is not understood counts as COROSYNC_FOREIGN.
void corosync_conf_parse(const char *text, struct corosync_conf *conf);
// The section "nodelist", which corosync_conf_parse also takes by itself.
void corosync_conf_add_nodes(const struct node_list *list, struct text *out);
// Copies `text`, from which `conf` was parsed, with these nodes, two_node for their number and
// our miss_count_const. All other lines are kept. False if a section is missing or `out` is too
// small.
bool corosync_conf_replace_nodes(const char *text, const struct corosync_conf *conf,
                                 const struct node_list *list, struct text *out);
