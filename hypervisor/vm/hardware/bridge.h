// SPDX-License-Identifier: Apache-2.0
// Makes a tap device a port of a Linux bridge. The bridge keeps its MAC address and MTU, and its
// other ports are not changed. Functions that return false have put one sentence into `why`.
#pragma once

#include <linux/if_ether.h>
#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct paths;
struct text;

#define BRIDGE_TAP_PREFIX "lv" // of the tap devices that lunvm creates

struct bridge {
    const char *name;
    unsigned vlan; // of the new port; 0: the bridge's default
    int index;
    unsigned mtu, default_vlan;
    uint8_t mac[ETH_ALEN];
    bool is_bridge, is_up, filters_vlans;
    bool has_ports, has_vlan_uplink;
};

// Whether this process's network has such a bridge, up or not.
bool bridge_exists(const char *name);
// Finds the bridge and checks that it can have a port in `vlan`.
bool bridge_find(struct bridge *bridge, const char *name, unsigned vlan, struct text *why);
// Adds a sentence for each thing that keeps such a port from reaching other hosts.
void bridge_find_warnings(const char *name, unsigned vlan, struct paths *warnings);
// Adds the device `tap`, which is down, as an untagged member of that VLAN alone, and sets it up.
bool bridge_add_port(const struct bridge *bridge, const char *tap, struct text *why);
// Sets the device `tap` down, and takes it out of its bridge and that one's VLANs.
bool bridge_remove_port(const char *tap, struct text *why);

// Those of this host, as an array of {"name", "vlans": whether it filters them}; the caller's.
struct json_object *bridge_list(void);
// Adds the bridge that has this host's default route, or else all that have a port to the outside:
// a NIC, a bond, a VLAN or a tunnel. Those of containers and of libvirt's NAT have neither.
void bridge_list_connected(struct paths *names);
