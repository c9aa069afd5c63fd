// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/isolation.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/netlink.h"

// The name of a network device has no room for that of the plan.
static void add_prefix(struct text *name, const char *plan)
{
    text_add(name, "lt%08" PRIx32 "-", crc32c(0, plan, strlen(plan)));
}

static int create_bridge(const char *name)
{
    static const char kind[] = "bridge";
    struct netlink_request request;
    netlink_begin(&request, RTM_NEWLINK, AF_UNSPEC, 0);
    request.head.nlmsg_flags |= NLM_F_CREATE | NLM_F_EXCL;
    netlink_add(&request, IFLA_IFNAME, name, strlen(name) + 1);
    size_t nest = netlink_begin_nest(&request, IFLA_LINKINFO);
    netlink_add(&request, IFLA_INFO_KIND, kind, sizeof(kind));
    netlink_end_nest(&request, nest);
    int result = netlink_call(&request, NULL, NULL);
    return result == -EEXIST ? 0 : result;
}

// The bridge device is the host's own port. On a device without an address, the reverse path
// filter drops every IPv4 packet that has a source address.
static int disconnect_host(const char *name)
{
    static const struct {
        const char *family, *key, *value;
    } settings[] = {
        {"ipv4", "forwarding", "0"}, {"ipv4", "rp_filter", "1"}, {"ipv6", "disable_ipv6", "1"}};
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        TEXT(path, 100);
        text_add(&path, "/proc/sys/net/%s/conf/%s/%s", settings[i].family, name, settings[i].key);
        CLEANUP_CLOSE int file = open(path.bytes, O_WRONLY | O_CLOEXEC);
        if (file < 0 ? errno != ENOENT : write(file, settings[i].value, 1) != 1)
            return -errno;
    }
    return 0;
}

static int set_up(const char *name)
{
    struct netlink_request request;
    netlink_begin(&request, RTM_SETLINK, AF_UNSPEC, (int)if_nametoindex(name));
    request.link.ifi_flags = request.link.ifi_change = IFF_UP | IFF_NOARP;
    return netlink_call(&request, NULL, NULL);
}

bool isolation_add_bridge(const char *plan, unsigned number, char name[IF_NAMESIZE],
                          struct text *why)
{
    struct text text;
    text_init(&text, name, IF_NAMESIZE);
    add_prefix(&text, plan);
    text_add(&text, "%u", number);
    int result = create_bridge(name);
    if (result == 0)
        result = disconnect_host(name);
    if (result == 0)
        result = set_up(name);
    if (result != 0)
        text_fail(why, CODE_NETWORK, "cannot create the isolated bridge %s: %s", name,
                  strerror(-result));
    return result == 0;
}

bool isolation_remove_bridges(const char *plan, struct text *why)
{
    struct if_nameindex *devices = if_nameindex();
    int result = devices != NULL ? 0 : -errno;
    TEXT(prefix, IF_NAMESIZE);
    add_prefix(&prefix, plan);
    for (size_t i = 0; devices != NULL && result == 0 && devices[i].if_name != NULL; i++) {
        struct netlink_request request;
        if (strncmp(devices[i].if_name, prefix.bytes, prefix.length) != 0)
            continue;
        netlink_begin(&request, RTM_DELLINK, AF_UNSPEC, (int)devices[i].if_index);
        result = netlink_call(&request, NULL, NULL);
    }
    if (devices != NULL)
        if_freenameindex(devices);
    if (result != 0)
        text_fail(why, CODE_NETWORK, "cannot remove the bridges %s*: %s", prefix.bytes,
                  strerror(-result));
    return result == 0;
}
