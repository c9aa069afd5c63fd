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
    char addresses[NODE_LINKS_MAX][INET6_ADDRSTRLEN]; // one is empty while a spare stands in for it
    char other_lines[256];                            // of an administrator
};

struct removed_node {
    char name[NODE_NAME_BYTES];
    uint32_t id; // never given again: Pacemaker and the volumes remember it
};

// corosync cannot change the addresses of a link, only delete the link and add it again.
struct spare_link {
    bool is_used;
    unsigned number, replaced;
};

struct node_list {
    unsigned count, removed_count;
    struct node_entry nodes[NODE_LIST_MAX];
    struct removed_node removed[NODE_LIST_MAX];
    struct spare_link spare;
    uint32_t change; // rises with each change of the list or the key
    char other_lines[4096];
};

// Letters, digits, '.', '_' and '-', fewer than NODE_NAME_BYTES; also the rule for cluster names.
bool node_name_is_valid(const char *name);
// "NAME=ADDRESS[,ADDRESS...]" with numeric addresses, or "NAME", which is then resolved.
bool node_entry_parse(const char *string, struct node_entry *node, struct text *why);
// The same name and addresses.
bool node_entry_equals(const struct node_entry *one, const struct node_entry *other);
// Appends the node with the next free id, unless it cannot form a cluster with those in the list.
bool node_list_add(struct node_list *list, const struct node_entry *node, struct text *why);
// Whether these nodes can form a cluster.
bool node_list_verify(const struct node_list *list, struct text *why);
// Moves a node that is in the list to `removed`.
void node_list_remove(struct node_list *list, const char *name);
bool node_list_was_removed(const struct node_list *list, const char *name);
// Gives the node of that name, which is in the list, the addresses of `node`.
void node_list_set_addresses(struct node_list *list, const struct node_entry *node);
// NULL if no node has that name.
const struct node_entry *node_list_find(const struct node_list *list, const char *name);
// The node whose addresses this host has; NULL with a sentence if corosync would not find it.
const struct node_entry *node_list_find_self(const struct node_list *list, struct text *why);
const struct node_entry *node_list_find_id(const struct node_list *list, uint32_t id);
bool node_address_is_local(const char *address);
// If not, corosync finds this host's entry only by the address of link 0.
bool node_is_named_like_this_host(const struct node_entry *node);
