// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/node_list.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/node_name.h"
#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

bool node_name_is_valid(const char *name)
{
    size_t length = strlen(name);
    return length > 0 && length < NODE_NAME_BYTES && strspn(name, NAME_CHARACTERS) == length &&
           name[0] != '-';
}

static bool address_to_text(const struct sockaddr *address, char text[INET6_ADDRSTRLEN])
{
    if (address == NULL || (address->sa_family != AF_INET && address->sa_family != AF_INET6))
        return false;
    return getnameinfo(address, sizeof(struct sockaddr_in6), text, INET6_ADDRSTRLEN, NULL, 0,
                       NI_NUMERICHOST) == 0;
}

// Debian maps a host's own name to 127.0.1.1, which no other host can reach.
static bool resolve_name(struct node_entry *node, struct text *why)
{
    struct addrinfo hints = {.ai_socktype = SOCK_DGRAM}, *found = NULL;
    int error = getaddrinfo(node->name, NULL, &hints, &found);
    for (const struct addrinfo *one = found; one != NULL && node->link_count == 0;
         one = one->ai_next)
        node->link_count = address_to_text(one->ai_addr, node->addresses[0]) &&
                           !node_name_is_loopback(node->addresses[0]);
    if (found != NULL)
        freeaddrinfo(found);
    if (node->link_count == 0)
        text_add(why, "cannot resolve the host name '%s': %s; give its address, as in %s=10.0.0.1",
                 node->name, error != 0 ? gai_strerror(error) : "it has only a loopback address",
                 node->name);
    return node->link_count > 0;
}

static bool add_address(struct node_entry *node, const char *address, struct text *why)
{
    struct in6_addr binary = IN6ADDR_ANY_INIT;
    int family = strchr(address, ':') != NULL ? AF_INET6 : AF_INET;
    if (node->link_count == NODE_LINKS_MAX) {
        text_add(why, "host %s has more than %d addresses", node->name, NODE_LINKS_MAX);
        return false;
    }
    if (inet_pton(family, address, &binary) != 1 || IN6_IS_ADDR_UNSPECIFIED(&binary) ||
        (family == AF_INET6 ? IN6_IS_ADDR_MULTICAST(&binary)
                            : IN_MULTICAST(ntohl(binary.s6_addr32[0])))) {
        text_add(why, "invalid IP address '%s' for host %s (example: %s=10.0.0.1)", address,
                 node->name, node->name);
        return false;
    }
    inet_ntop(family, &binary, node->addresses[node->link_count++], INET6_ADDRSTRLEN);
    return true;
}

bool node_entry_parse(const char *string, struct node_entry *node, struct text *why)
{
    TEXT(copy, 1024);
    text_add(&copy, "%s", string);
    char *rest = copy.bytes;
    const char *name = strsep(&rest, "=");
    *node = (struct node_entry){0};
    if (copy.truncated || !node_name_is_valid(name)) {
        text_add(why,
                 "invalid host '%.80s': a name has up to %d letters, digits, '.', '_' or '-' "
                 "(example: host1=10.0.0.1)",
                 string, NODE_NAME_BYTES - 1);
        return false;
    }
    text_copy(node->name, sizeof(node->name), name);
    if (rest == NULL)
        return resolve_name(node, why);
    while (rest != NULL) {
        if (!add_address(node, strsep(&rest, ","), why))
            return false;
    }
    return true;
}

bool node_entry_equals(const struct node_entry *one, const struct node_entry *other)
{
    bool is_equal = strcmp(one->name, other->name) == 0 && one->link_count == other->link_count;
    for (unsigned link = 0; is_equal && link < one->link_count; link++)
        is_equal = strcmp(one->addresses[link], other->addresses[link]) == 0;
    return is_equal;
}

static bool has_address(const struct node_entry *node, unsigned link_count, const char *address)
{
    for (unsigned link = 0; link < link_count; link++) {
        if (strcmp(node->addresses[link], address) == 0)
            return true;
    }
    return false;
}

// NULL if the two can be in one cluster.
static const char *find_conflict(const struct node_entry *one, const struct node_entry *other)
{
    if (strcmp(one->name, other->name) == 0)
        return "they have the same name";
    if (one->link_count != other->link_count)
        return "every host needs the same number of addresses";
    for (unsigned link = 0; link < one->link_count; link++) {
        const char *mine = one->addresses[link], *theirs = other->addresses[link];
        if (has_address(other, other->link_count, mine) || has_address(one, link, mine))
            return "an address is used twice";
        if ((strchr(mine, ':') == NULL) != (strchr(theirs, ':') == NULL))
            return "one link cannot mix IPv4 and IPv6";
        if (node_name_is_loopback(mine) || node_name_is_loopback(theirs))
            return "other hosts cannot reach a loopback address";
    }
    return NULL;
}

static bool fits(const struct node_list *list, unsigned count, const struct node_entry *node,
                 struct text *why)
{
    for (unsigned i = 0; i < count; i++) {
        const char *conflict = find_conflict(node, &list->nodes[i]);
        if (conflict != NULL) {
            text_add(why, "hosts %s and %s cannot be in one cluster: %s", list->nodes[i].name,
                     node->name, conflict);
            return false;
        }
    }
    return true;
}

bool node_list_verify(const struct node_list *list, struct text *why)
{
    for (unsigned i = 1; i < list->count; i++) {
        if (!fits(list, i, &list->nodes[i], why))
            return false;
    }
    return true;
}

static void forget_removed(struct node_list *list, unsigned index)
{
    struct removed_node *removed = list->removed;
    memmove(removed + index, removed + index + 1,
            (--list->removed_count - index) * sizeof(*removed));
    removed[list->removed_count] = (struct removed_node){0};
}

bool node_list_add(struct node_list *list, const struct node_entry *node, struct text *why)
{
    uint32_t highest_id = 0;
    if (list->count == NODE_LIST_MAX) {
        text_add(why, "a cluster can have at most %d hosts", NODE_LIST_MAX);
        return false;
    }
    if (!fits(list, list->count, node, why))
        return false;
    for (unsigned i = 0; i < list->count; i++)
        highest_id = MAX(list->nodes[i].id, highest_id);
    for (unsigned i = list->removed_count; i-- > 0;) {
        highest_id = MAX(list->removed[i].id, highest_id);
        if (strcmp(list->removed[i].name, node->name) == 0)
            forget_removed(list, i);
    }
    list->nodes[list->count] = *node;
    list->nodes[list->count++].id = highest_id + 1;
    return true;
}

static unsigned index_of(const struct node_list *list, const char *name)
{
    const struct node_entry *node = node_list_find(list, name);
    CHECK(node != NULL);
    return (unsigned)(node - list->nodes);
}

void node_list_remove(struct node_list *list, const char *name)
{
    unsigned index = index_of(list, name), lowest = 0;
    struct node_entry *node = &list->nodes[index];
    for (unsigned i = 0; i < list->removed_count; i++)
        lowest = list->removed[i].id < list->removed[lowest].id ? i : lowest;
    if (list->removed_count == NODE_LIST_MAX)
        forget_removed(list, lowest);
    struct removed_node *removed = &list->removed[list->removed_count++];
    text_copy(removed->name, sizeof(removed->name), node->name);
    removed->id = node->id;
    memmove(node, node + 1, (--list->count - index) * sizeof(*node));
    list->nodes[list->count] = (struct node_entry){0};
}

bool node_list_was_removed(const struct node_list *list, const char *name)
{
    for (unsigned i = 0; i < list->removed_count; i++) {
        if (strcmp(list->removed[i].name, name) == 0)
            return true;
    }
    return false;
}

void node_list_set_addresses(struct node_list *list, const struct node_entry *node)
{
    struct node_entry *listed = &list->nodes[index_of(list, node->name)];
    listed->link_count = node->link_count;
    memcpy(listed->addresses, node->addresses, sizeof(listed->addresses));
}

const struct node_entry *node_list_find_id(const struct node_list *list, uint32_t id)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (list->nodes[i].id == id)
            return &list->nodes[i];
    }
    return NULL;
}

const struct node_entry *node_list_find(const struct node_list *list, const char *name)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (strcmp(list->nodes[i].name, name) == 0)
            return &list->nodes[i];
    }
    return NULL;
}

bool node_address_is_local(const char *address)
{
    struct ifaddrs *interfaces = NULL;
    char text[INET6_ADDRSTRLEN];
    bool is_found = false;
    if (getifaddrs(&interfaces) != 0)
        return false;
    for (const struct ifaddrs *one = interfaces; one != NULL && !is_found; one = one->ifa_next)
        is_found = address_to_text(one->ifa_addr, text) && strcmp(text, address) == 0;
    freeifaddrs(interfaces);
    return is_found;
}

// corosync looks for its own entry by the host name, with or without the domain, before it
// compares addresses.
bool node_is_named_like_this_host(const struct node_entry *node)
{
    char host[256] = "";
    gethostname(host, sizeof(host) - 1);
    size_t length = strcspn(host, ".");
    return strcspn(node->name, ".") == length && strncmp(node->name, host, length) == 0;
}

static const struct node_entry *find_by_address(const struct node_list *list, struct text *why)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (node_address_is_local(list->nodes[i].addresses[0]))
            return &list->nodes[i];
    }
    text_add(why, "this host has none of the addresses of the cluster's hosts (");
    for (unsigned i = 0; i < list->count; i++)
        text_add(why, "%s%s=%s", i > 0 ? ", " : "", list->nodes[i].name,
                 list->nodes[i].addresses[0]);
    text_add(why, ")");
    return NULL;
}

const struct node_entry *node_list_find_self(const struct node_list *list, struct text *why)
{
    const struct node_entry *self = find_by_address(list, why);
    for (unsigned link = 1; self != NULL && link < self->link_count; link++) {
        if (!node_address_is_local(self->addresses[link])) {
            text_add(why, "this host is %s, but does not have the address %s", self->name,
                     self->addresses[link]);
            return NULL;
        }
    }
    for (unsigned i = 0; self != NULL && !node_is_named_like_this_host(self) && i < list->count;
         i++) {
        if (node_is_named_like_this_host(&list->nodes[i])) {
            text_add(why, "this host has the address of %s but the host name of %s", self->name,
                     list->nodes[i].name);
            return NULL;
        }
    }
    return self;
}
