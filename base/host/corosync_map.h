// SPDX-License-Identifier: Apache-2.0
// The cluster key and the node addresses from corosync's configuration map (cmap), interpreted as
// corosync 3 does it in exec/totemconfig.c. These calls block. Link with -lcmap.
#pragma once

#include <corosync/cmap.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

struct text;

enum { COROSYNC_KEY_BYTES_MAX = 4096, COROSYNC_LINKS_MAX = 8, COROSYNC_TEXT_BYTES = 256 };

// False if the entry is missing or is not a string; `text` is then unchanged.
bool corosync_map_string(cmap_handle_t cmap, const char *name, char *text, size_t bytes);

// Reads the key from the file that totem.keyfile names, or else from totem.key, or else from
// /etc/corosync/authkey. Returns its length, or 0 with one sentence in `why`. The caller wipes it.
size_t corosync_map_key(cmap_handle_t cmap, uint8_t key[COROSYNC_KEY_BYTES_MAX], struct text *why);

// Resolves a ringN_addr value in the address family that totem.ip_version selects. The port is 0.
bool corosync_map_resolve(cmap_handle_t cmap, const char *host, struct sockaddr_storage *address);

struct corosync_node {
    uint32_t id;
    char name[COROSYNC_TEXT_BYTES];                          // empty if it has none
    char addresses[COROSYNC_LINKS_MAX][COROSYNC_TEXT_BYTES]; // or host names; any may be empty
};

struct corosync_nodes {
    unsigned count;
    unsigned own; // `count` if this node is not listed, or corosync has no votequorum service
    struct corosync_node each[];
};

// The node list as it was at one moment. The caller frees it. NULL, and corosync's code in
// `*error`, if any part cannot be read.
struct corosync_nodes *corosync_map_read_nodes(cmap_handle_t cmap, cs_error_t *error);
// Its name, or else its first address.
const char *corosync_node_label(const struct corosync_node *node);
bool corosync_map_has_joined(cmap_handle_t cmap, uint32_t node_id);
