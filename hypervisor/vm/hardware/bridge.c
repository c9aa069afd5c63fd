// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/bridge.h"

#include <errno.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>

#include <linux/if_bridge.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/netlink.h"
#include "hypervisor/vm/log/vm_log.h"

enum { TAP_MTU_MAX = 65521 };

// --- the bridge as it is -------------------------------------------------------------------------

static bool begins_with(struct netlink_span value, const char *bytes, size_t length)
{
    return value.bytes != NULL && value.length >= length && memcmp(value.bytes, bytes, length) == 0;
}

static void on_bridge(void *context, const struct ifinfomsg *link, struct netlink_span attributes)
{
    struct bridge *bridge = context;
    struct netlink_span mac = netlink_find(attributes, IFLA_ADDRESS);
    struct netlink_span kind = netlink_find(attributes, IFLA_LINKINFO);
    struct netlink_span settings = netlink_find(kind, IFLA_INFO_DATA);
    bridge->index = link->ifi_index;
    bridge->is_up = (link->ifi_flags & IFF_UP) != 0;
    bridge->mtu = netlink_number(attributes, IFLA_MTU);
    if (bridge->mtu > TAP_MTU_MAX)
        bridge->mtu = TAP_MTU_MAX;
    if (mac.length == sizeof(bridge->mac))
        memcpy(bridge->mac, mac.bytes, mac.length);
    bridge->is_bridge = begins_with(netlink_find(kind, IFLA_INFO_KIND), "bridge", sizeof("bridge"));
    bridge->filters_vlans = netlink_number(settings, IFLA_BR_VLAN_FILTERING) != 0;
    bridge->default_vlan = netlink_number(settings, IFLA_BR_VLAN_DEFAULT_PVID);
}

static bool has_vlan(struct netlink_span vlans, unsigned vlan)
{
    struct bridge_vlan_info entry;
    struct netlink_span value;
    unsigned previous = 0;
    while ((value = netlink_next(&vlans, IFLA_BRIDGE_VLAN_INFO)).length == sizeof(entry)) {
        memcpy(&entry, value.bytes, sizeof(entry));
        unsigned first = (entry.flags & BRIDGE_VLAN_INFO_RANGE_END) != 0 ? previous : entry.vid;
        if (first <= vlan && vlan <= entry.vid)
            return true;
        previous = entry.vid;
    }
    return false;
}

// The bridge itself is listed too, and is an uplink if the host routes the VLAN.
static void on_port(void *context, const struct ifinfomsg *link, struct netlink_span attributes)
{
    struct bridge *bridge = context;
    if ((int)netlink_number(attributes, IFLA_MASTER) != bridge->index)
        return;
    bool is_vm = begins_with(netlink_find(attributes, IFLA_IFNAME), BRIDGE_TAP_PREFIX,
                             strlen(BRIDGE_TAP_PREFIX));
    bridge->has_ports |= link->ifi_index != bridge->index;
    bridge->has_vlan_uplink |=
        !is_vm && has_vlan(netlink_find(attributes, IFLA_AF_SPEC), bridge->vlan);
}

static int read_bridge(struct bridge *bridge)
{
    struct netlink_request request;
    netlink_begin(&request, RTM_GETLINK, AF_UNSPEC, 0);
    netlink_add(&request, IFLA_IFNAME, bridge->name, strlen(bridge->name) + 1);
    int result = netlink_call(&request, on_bridge, bridge);
    if (result != 0)
        return result;
    netlink_begin(&request, RTM_GETLINK, AF_BRIDGE, 0);
    request.head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    netlink_add_u32(&request, IFLA_EXT_MASK, RTEXT_FILTER_BRVLAN_COMPRESSED);
    return netlink_call(&request, on_port, bridge);
}

bool bridge_find(struct bridge *bridge, const char *name, unsigned vlan, struct text *why)
{
    *bridge = (struct bridge){.name = name, .vlan = vlan};
    int result = read_bridge(bridge);
    if (result == -ENODEV)
        text_fail(
            why, CODE_NETWORK,
            "%s: this host has no such bridge; create it with `ip link add name %s type bridge`",
            name, name);
    else if (result != 0)
        text_fail(why, CODE_NETWORK, "%s: cannot read the bridge's settings: %s", name,
                  strerror(-result));
    else if (!bridge->is_bridge)
        text_fail(why, CODE_NETWORK, "%s: this network device is not a Linux bridge", name);
    else if (vlan != 0 && !bridge->filters_vlans)
        text_fail(why, CODE_NETWORK,
                  "%s: vlan=%u needs a bridge that filters VLANs; turn that on with `ip link set "
                  "dev %s type bridge vlan_filtering 1`",
                  name, vlan, name);
    else if (vlan == 0 && bridge->filters_vlans && bridge->default_vlan == 0)
        text_fail(why, CODE_NETWORK, "%s: the bridge has no default VLAN, so the NIC needs vlan=N",
                  name);
    else
        return true;
    return false;
}

static void on_link(void *bridges, const struct ifinfomsg *link, struct netlink_span attributes)
{
    struct bridge bridge = {.name = NULL};
    struct netlink_span name = netlink_find(attributes, IFLA_IFNAME);
    TEXT(text, IFNAMSIZ);
    on_bridge(&bridge, link, attributes);
    if (!bridge.is_bridge || name.bytes == NULL)
        return;
    struct json_object *row = json_append_object(bridges);
    text_add(&text, "%.*s", (int)name.length, (const char *)name.bytes);
    json_add_text(row, "name", text.bytes);
    json_add_flag(row, "vlans", bridge.filters_vlans);
}

// The kernel leaves out the other kinds, of which a host has one for each NIC of its VMs.
struct json_object *bridge_list(void)
{
    struct netlink_request request;
    struct json_object *bridges = json_object_new_array();
    netlink_begin(&request, RTM_GETLINK, AF_UNSPEC, 0);
    request.head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    size_t kind = netlink_begin_nest(&request, IFLA_LINKINFO);
    netlink_add(&request, IFLA_INFO_KIND, "bridge", sizeof("bridge"));
    netlink_end_nest(&request, kind);
    netlink_call(&request, on_link, bridges);
    return bridges;
}

bool bridge_exists(const char *name)
{
    struct bridge bridge = {.name = name};
    return strlen(name) < IFNAMSIZ && read_bridge(&bridge) == 0 && bridge.is_bridge;
}

static void add_if_bridge(struct paths *names, const char *name)
{
    struct bridge bridge = {.name = name};
    if (!paths_have(names, name) && read_bridge(&bridge) == 0 && bridge.is_bridge && bridge.is_up)
        paths_add(names, name);
}

// Hardware has no kind.
static void on_possible_uplink(void *masters, const struct ifinfomsg *link,
                               struct netlink_span attributes)
{
    static const char *const kinds[] = {"bond", "team", "vlan", "vxlan", "geneve", "gretap"};
    struct netlink_span kind =
        netlink_find(netlink_find(attributes, IFLA_LINKINFO), IFLA_INFO_KIND);
    char master[IFNAMSIZ];
    bool is_uplink = kind.bytes == NULL;
    (void)link;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
        is_uplink |= begins_with(kind, kinds[i], strlen(kinds[i]) + 1);
    if (is_uplink && if_indextoname(netlink_number(attributes, IFLA_MASTER), master) != NULL)
        paths_add(masters, master);
}

// The first column is the device and the eighth the mask. Routes with a lower metric come first.
static bool find_default_route(char device[IFNAMSIZ])
{
    char line[256], mask[sizeof("00000000")];
    bool is_found = false;
    FILE *routes = fopen("/proc/net/route", "re");
    if (routes == NULL)
        return false;
    while (!is_found && fgets(line, sizeof(line), routes) != NULL)
        is_found = sscanf(line, "%15s %*s %*s %*s %*s %*s %*s %8s", device, mask) == 2 &&
                   strcmp(mask, "00000000") == 0;
    (void)fclose(routes);
    return is_found;
}

void bridge_list_connected(struct paths *names)
{
    CLEANUP_PATHS struct paths masters = {.count = 0};
    struct netlink_request request;
    char device[IFNAMSIZ];
    if (find_default_route(device))
        add_if_bridge(names, device);
    if (names->count > 0)
        return;
    netlink_begin(&request, RTM_GETLINK, AF_UNSPEC, 0);
    request.head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    netlink_call(&request, on_possible_uplink, &masters);
    for (size_t i = 0; i < masters.count; i++)
        add_if_bridge(names, masters.each[i]);
}

// --- the new port --------------------------------------------------------------------------------

static int set_attribute(int index, uint16_t type, const void *value, size_t length)
{
    struct netlink_request request;
    netlink_begin(&request, RTM_SETLINK, AF_UNSPEC, index);
    netlink_add(&request, type, value, length);
    return netlink_call(&request, NULL, NULL);
}

// A bridge without ports takes the MAC address of its first port, and falls back to an MTU of 1500
// when its last port leaves, unless both were set explicitly. Setting the same MTU does not count.
static int pin_settings(const struct bridge *bridge)
{
    const uint32_t mtus[] = {bridge->mtu + 1, bridge->mtu};
    uint8_t mac[ETH_ALEN];
    memcpy(mac, bridge->mac, sizeof(mac));
    if (memory_is_zero(mac, sizeof(mac)) && getrandom(mac, sizeof(mac), 0) == sizeof(mac))
        mac[0] = 2; // it has lost its address with an earlier port
    int result = set_attribute(bridge->index, IFLA_ADDRESS, mac, sizeof(mac));
    for (unsigned i = 0; i < 2 && result == 0 && bridge->mtu != ETH_DATA_LEN; i++)
        result = set_attribute(bridge->index, IFLA_MTU, &mtus[i], sizeof(mtus[i]));
    return result;
}

// Otherwise the host would talk to the guest from a link-local address. Fails without IPv6.
static void disable_ipv6_address(int tap)
{
    const uint8_t mode = IN6_ADDR_GEN_MODE_NONE;
    struct netlink_request request;
    netlink_begin(&request, RTM_SETLINK, AF_UNSPEC, tap);
    size_t families = netlink_begin_nest(&request, IFLA_AF_SPEC);
    size_t ipv6 = netlink_begin_nest(&request, AF_INET6);
    netlink_add(&request, IFLA_INET6_ADDR_GEN_MODE, &mode, sizeof(mode));
    netlink_end_nest(&request, ipv6);
    netlink_end_nest(&request, families);
    netlink_call(&request, NULL, NULL);
}

// A bridge takes the lowest address and MTU of its ports. The kernel sets the master last.
static int join(const struct bridge *bridge, int tap)
{
    static const uint8_t highest[ETH_ALEN] = {0xfe, 0xff, 0xff, 0xff, 0xff, 0xff};
    struct netlink_request request;
    netlink_begin(&request, RTM_SETLINK, AF_UNSPEC, tap);
    netlink_add(&request, IFLA_ADDRESS, highest, sizeof(highest));
    netlink_add_u32(&request, IFLA_MTU, bridge->mtu);
    netlink_add_u32(&request, IFLA_MASTER, (uint32_t)bridge->index);
    return netlink_call(&request, NULL, NULL);
}

static int change_vlan(int tap, uint16_t type, unsigned vlan, uint16_t flags)
{
    const struct bridge_vlan_info entry = {flags, (uint16_t)vlan};
    struct netlink_request request;
    netlink_begin(&request, type, AF_BRIDGE, tap);
    size_t vlans = netlink_begin_nest(&request, IFLA_AF_SPEC);
    netlink_add(&request, IFLA_BRIDGE_VLAN_INFO, &entry, sizeof(entry));
    netlink_end_nest(&request, vlans);
    return netlink_call(&request, NULL, NULL);
}

static int set_vlan(const struct bridge *bridge, int tap)
{
    int result = change_vlan(tap, RTM_SETLINK, bridge->vlan,
                             BRIDGE_VLAN_INFO_PVID | BRIDGE_VLAN_INFO_UNTAGGED);
    if (result == 0 && bridge->default_vlan != 0 && bridge->default_vlan != bridge->vlan)
        result = change_vlan(tap, RTM_DELLINK, bridge->default_vlan, 0);
    return result;
}

static int set_up(int tap)
{
    struct netlink_request request;
    netlink_begin(&request, RTM_SETLINK, AF_UNSPEC, tap);
    request.link.ifi_flags = request.link.ifi_change = IFF_UP;
    return netlink_call(&request, NULL, NULL);
}

// Both can be corrected while the VM runs, so they do not stop it.
static void add_warnings(const struct bridge *bridge, struct paths *warnings)
{
    TEXT(down, 256);
    TEXT(isolated, 256);
    text_add(&down,
             "the bridge %s is down, so the NIC reaches nothing; run `ip link set dev %s up`",
             bridge->name, bridge->name);
    text_add(&isolated,
             "no uplink of %s carries VLAN %u, so the NIC reaches only VMs on this host; add it "
             "with `bridge vlan add dev UPLINK vid %u`",
             bridge->name, bridge->vlan, bridge->vlan);
    if (!bridge->is_up)
        paths_add(warnings, down.bytes);
    if (bridge->vlan != 0 && !bridge->has_vlan_uplink)
        paths_add(warnings, isolated.bytes);
}

void bridge_find_warnings(const char *name, unsigned vlan, struct paths *warnings)
{
    struct bridge bridge;
    TEXT(ignored, 1); // connecting the NIC says why
    if (bridge_find(&bridge, name, vlan, &ignored))
        add_warnings(&bridge, warnings);
}

static void log_warnings(const struct bridge *bridge)
{
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    add_warnings(bridge, &warnings);
    for (size_t i = 0; i < warnings.count; i++)
        vm_log("warning: %s", warnings.each[i]);
}

bool bridge_add_port(const struct bridge *bridge, const char *tap, struct text *why)
{
    int index = (int)if_nametoindex(tap);
    int result = bridge->has_ports ? 0 : pin_settings(bridge);
    disable_ipv6_address(index);
    if (result == 0)
        result = join(bridge, index);
    if (result == 0 && bridge->vlan != 0)
        result = set_vlan(bridge, index);
    if (result == 0) // last, so that no frame passes in the wrong VLAN
        result = set_up(index);
    if (result != 0)
        text_fail(why, CODE_NETWORK, "%s: cannot add a port to the bridge: %s", bridge->name,
                  strerror(-result));
    else
        log_warnings(bridge);
    return result == 0;
}

bool bridge_remove_port(const char *tap, struct text *why)
{
    struct netlink_request request;
    netlink_begin(&request, RTM_SETLINK, AF_UNSPEC, (int)if_nametoindex(tap));
    request.link.ifi_change = IFF_UP;
    netlink_add_u32(&request, IFLA_MASTER, 0);
    int result = netlink_call(&request, NULL, NULL);
    if (result != 0)
        text_fail(why, CODE_NETWORK, "%s: cannot take the tap device out of its bridge: %s", tap,
                  strerror(-result));
    return result == 0;
}
