// SPDX-License-Identifier: Apache-2.0
// The hosts of a cluster and their addresses, one address for each corosync link.
#pragma once

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

struct text;

enum { NODE_LIST_MAX = 64, NODE_LINKS_MAX = 8, NODE_NAME_BYTES = 64 };

struct node_entry {
    char name[NODE_NAME_BYTES];
    uint32_t id;
    unsigned link_count;
    char addresses[NODE_LINKS_MAX][INET6_ADDRSTRLEN];
};

struct node_list {
    unsigned count;
    struct node_entry nodes[NODE_LIST_MAX];
};

// Letters, digits, '.', '_' and '-', fewer than NODE_NAME_BYTES; also the rule for cluster names.
bool node_name_is_valid(const char *name);
// "NAME=ADDRESS[,ADDRESS...]" with numeric addresses, or "NAME", which is then resolved.
bool node_entry_parse(const char *string, struct node_entry *node, struct text *why);
// The same name and addresses.
bool node_entry_equals(const struct node_entry *one, const struct node_entry *other);
// Appends the node with the next free id, unless it cannot form a cluster with those in the list.
bool node_list_add(struct node_list *list, const struct node_entry *node, struct text *why);
// NULL if no node has that name.
const struct node_entry *node_list_find(const struct node_list *list, const char *name);
// The node whose addresses this host has; NULL with a sentence if corosync would not find it.
const struct node_entry *node_list_find_self(const struct node_list *list, struct text *why);
