// SPDX-License-Identifier: Apache-2.0
// Host names for the node numbers in a message: "node 2" becomes "node 2 (hv2)". The names are
// added to the finished text because many messages come from code that knows only numbers, or
// from another node, as the reason for a fence does. Pure; the caller does the locking.
#pragma once

#include <stdint.h>

struct text;

enum { NODE_NAMES_MAX = 128, NODE_NAME_BYTES = 64 };

// Empty when zeroed.
struct node_names {
    uint32_t count;
    struct {
        uint32_t node_id;
        char name[NODE_NAME_BYTES];
    } entries[NODE_NAMES_MAX];
};

// Adds or replaces a name. An empty name is ignored. A full table drops its oldest entry.
void node_names_set(struct node_names *names, uint32_t node_id, const char *name);

// Appends `message` to `text`, with the name after each "node N" that has one. Text that already
// continues with a parenthesis, or that is part of a longer word or path, is copied unchanged.
void node_names_annotate(const struct node_names *names, const char *message, struct text *text);

// An extended attribute that the daemon answers for every file, and to every user: the name of a
// member of the volume that runs release 0.4.0, or an empty value if there is none. A daemon of
// that release does not have the attribute.
#define OLDER_MEMBER_NAME "system.lunfs.older"
