// SPDX-License-Identifier: Apache-2.0
// A block export's device node and its link, and what udev is told about them. Runs as root, in a
// child of the helper. Each function that returns an int returns 0 or -errno.
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct local_socket_access;

enum { UBLK_NODE_PATH_BYTES = 48 };

void ublk_node_path(uint32_t number, char path[UBLK_NODE_PATH_BYTES]);

// Makes sure that `link` can be created. A link to a ublk device that no longer exists is removed,
// and so is one to device `former`. -EEXIST: something else is there. -ENOENT: no such directory.
int ublk_node_clear_link(const char *link, uint32_t former);

// Before the device is started: leaves its owner and mode where 59-lunfs-block.rules finds them.
int ublk_node_announce(uint32_t number, const struct local_socket_access *access);
// After it was started: waits for udev, then sets owner and mode and creates the link.
int ublk_node_publish(uint32_t number, const struct local_socket_access *access, const char *link);
// Before it is removed. The link is removed only if it leads to this device.
void ublk_node_withdraw(uint32_t number, const char *link);
