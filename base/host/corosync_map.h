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

enum { COROSYNC_KEY_BYTES_MAX = 4096, COROSYNC_LINKS_MAX = 8, COROSYNC_POSITIONS_MAX = 256 };

// False if the entry is missing or is not a string; `text` is then unchanged.
bool corosync_map_string(cmap_handle_t cmap, const char *name, char *text, size_t bytes);

// Reads the key from the file that totem.keyfile names, or else from totem.key, or else from
// /etc/corosync/authkey. Returns its length, or 0 with one sentence in `why`. The caller wipes it.
size_t corosync_map_key(cmap_handle_t cmap, uint8_t key[COROSYNC_KEY_BYTES_MAX], struct text *why);

// Resolves a ringN_addr value in the address family that totem.ip_version selects. The port is 0.
bool corosync_map_resolve(cmap_handle_t cmap, const char *host, struct sockaddr_storage *address);

// The ID at a position of the node list, which corosync generates from ring0_addr for a node
// without one. 0: there is no node. A node that was removed may leave such a gap.
uint32_t corosync_map_node_id(cmap_handle_t cmap, uint32_t position);

// This node's ID; 0 if it cannot be read, as without the votequorum service.
uint32_t corosync_map_own_id(cmap_handle_t cmap);
// The position of that ID. corosync's own nodelist.local_node_pos is gone after a reload that it
// has refused. False if it is unknown.
bool corosync_map_own_position(cmap_handle_t cmap, uint32_t *position);
