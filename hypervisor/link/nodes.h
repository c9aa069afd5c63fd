// SPDX-License-Identifier: Apache-2.0
// The cluster as corosync on this node knows it: who is where, and the key that all of them have.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;

enum { NODES_MAX = 64, NODE_LINKS_MAX = 8, NODE_TEXT_BYTES = 256, NODES_KEY_BYTES = 32 };

struct node {
    char name[NODE_TEXT_BYTES];
    char addresses[NODE_LINKS_MAX][NODE_TEXT_BYTES]; // in the order of its links; or names
    unsigned address_count;                          // at least one
};

struct nodes {
    struct node each[NODES_MAX];
    unsigned count, own; // which one this is
};

// All return false, or NULL, with one sentence in `why`.
bool nodes_read(struct nodes *nodes, struct text *why);
// Also succeeds, with no node, if this host runs no corosync or the user is not root.
bool nodes_read_if_running(struct nodes *nodes, struct text *why);
const struct node *nodes_find(const struct nodes *nodes, const char *name, struct text *why);
// Hosts and corosync may know each other with their domains, or without. NODES_MAX: none.
unsigned nodes_find_host(const struct nodes *nodes, const char *host);
// For what a user has typed: it also ignores letter case and blanks around the name. NODES_MAX with
// a sentence in `why`.
unsigned nodes_find_typed(const struct nodes *nodes, const char *name, struct text *why);
// Made from corosync's for moves alone. The caller wipes it.
bool nodes_derive_key(uint8_t key[NODES_KEY_BYTES], struct text *why);
