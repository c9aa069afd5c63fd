// SPDX-License-Identifier: Apache-2.0
// What a fence of a node would interrupt. A fence command powers the host off, so all volumes that
// are mounted here count.
#pragma once

#include "base/host/paths.h"

struct json_object;

// Zeroed: nothing.
struct node_stakes {
    struct paths vms;    // their names
    unsigned file_count; // open, locked or exported
    bool is_incomplete;  // the node has not told all of them
};

// Asks all nodes of all volumes. The caller releases the result.
struct json_object *node_stakes_ask(void);
// Adds those of the node with this name.
void node_stakes_read(struct json_object *volumes, const char *node, struct node_stakes *stakes);
void node_stakes_deinit(struct node_stakes *stakes);
#define CLEANUP_STAKES __attribute__((cleanup(node_stakes_deinit)))

// Lower for fewer VMs, then for fewer files. What is not known counts as the most.
unsigned long long node_stakes_weight(const struct node_stakes *stakes);
// On standard error.
void node_stakes_print(const struct node_stakes *stakes, const char *node);
