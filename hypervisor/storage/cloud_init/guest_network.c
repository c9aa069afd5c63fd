// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/cloud_init/guest_network.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define SEPARATORS ",; \t\r\n"

enum { IPV4_BITS = 32, IPV6_BITS = 128, WORD_BYTES = 100 };

struct address {
    int family;
    union {
        struct in_addr v4;
        struct in6_addr v6;
    };
    unsigned prefix; // 0: none
};

// --- one address ---------------------------------------------------------------------------------

static uint32_t netmask_of(unsigned prefix)
{
    return htonl(UINT32_MAX << (IPV4_BITS - prefix));
}

// 0 if it is neither a length nor a netmask.
static unsigned parse_prefix(const char *word, int family)
{
    const struct value_rule rule = {.min = 1, .max = family == AF_INET ? IPV4_BITS : IPV6_BITS};
    struct in_addr mask;
    uint64_t length;
    if (family != AF_INET || inet_pton(AF_INET, word, &mask) != 1)
        return value_parse_number(word, &rule, &length, NULL) ? (unsigned)length : 0;
    unsigned ones = (unsigned)__builtin_popcount(mask.s_addr);
    return ones > 0 && mask.s_addr == netmask_of(ones) ? ones : 0;
}

static bool parse_address(const char *word, struct address *address)
{
    char copy[WORD_BYTES], *prefix = copy;
    text_copy(copy, sizeof(copy), word);
    const char *host = strsep(&prefix, "/");
    *address = (struct address){.family = strchr(host, ':') != NULL ? AF_INET6 : AF_INET};
    if (prefix != NULL)
        address->prefix = parse_prefix(prefix, address->family);
    return inet_pton(address->family, host, &address->v6) == 1 &&
           (prefix == NULL || address->prefix != 0);
}

static struct json_object *format_address(const struct address *address)
{
    char host[INET6_ADDRSTRLEN];
    TEXT(word, WORD_BYTES);
    text_add(&word, "%s", inet_ntop(address->family, &address->v6, host, sizeof(host)));
    if (address->prefix != 0)
        text_add(&word, "/%u", address->prefix);
    return json_object_new_string(word.bytes);
}

bool guest_network_parse(const char *option, const char *value, bool has_prefix,
                         struct json_object *list, struct text *why)
{
    const char *rest = value + strspn(value, SEPARATORS);
    do {
        struct address address;
        TEXT(word, WORD_BYTES);
        size_t length = strcspn(rest, SEPARATORS);
        text_add(&word, "%.*s", (int)length, rest);
        if (!parse_address(word.bytes, &address) || (address.prefix != 0) != has_prefix) {
            text_fail(why, CODE_CLOUD_INIT, "invalid --%s '%s': use an IPv4 or IPv6 address%s",
                      option, word.bytes,
                      has_prefix ? " with its prefix length (example: 192.0.2.10/24), or dhcp"
                                 : " without a prefix length (example: 192.0.2.1), or none");
            return false;
        }
        json_object_array_add(list, format_address(&address));
        rest += length + strspn(rest + length, SEPARATORS);
    } while (*rest != '\0');
    return true;
}

// --- the lists -----------------------------------------------------------------------------------

static size_t count_of(struct json_object *list)
{
    return json_length(list);
}

// The lists may come from a file that was edited; an invalid entry has no family.
static struct address address_at(struct json_object *list, size_t index)
{
    const char *word = json_object_get_string(json_object_array_get_idx(list, index));
    struct address address;
    return word != NULL && parse_address(word, &address) ? address : (struct address){0};
}

// IPv6 routers usually have link-local addresses, and the gateway of a /32 is always outside.
static bool reaches(const struct address *address, const struct address *gateway)
{
    if (address->family != gateway->family || address->prefix == 0)
        return false;
    return address->family == AF_INET6 || address->prefix == IPV4_BITS ||
           ((address->v4.s_addr ^ gateway->v4.s_addr) & netmask_of(address->prefix)) == 0;
}

// The index of the first address that reaches the gateway, or the count of the addresses.
static size_t find_subnet(const struct guest_network *network, size_t gateway_index)
{
    const struct address gateway = address_at(network->gateways, gateway_index);
    size_t i = 0;
    for (; i < count_of(network->addresses); i++) {
        const struct address address = address_at(network->addresses, i);
        if (reaches(&address, &gateway))
            break;
    }
    return i;
}

bool guest_network_is_set(const struct guest_network *network)
{
    return count_of(network->addresses) + count_of(network->servers) > 0;
}

static bool check_gateway(const struct guest_network *network, size_t index, struct text *why)
{
    const char *name =
        json_object_to_json_string(json_object_array_get_idx(network->gateways, index));
    if (find_subnet(network, index) == count_of(network->addresses)) {
        text_fail(why, CODE_CLOUD_INIT,
                  "the gateway %s is in the subnet of no --ip; change --gateway or --ip", name);
        return false;
    }
    for (size_t i = 0; i < index; i++) {
        if (address_at(network->gateways, i).family ==
            address_at(network->gateways, index).family) {
            text_fail(why, CODE_CLOUD_INIT,
                      "the gateway %s is one too many: give one for IPv4 and one for IPv6", name);
            return false;
        }
    }
    return true;
}

bool guest_network_check(const struct guest_network *network, struct text *why)
{
    if (network->mac == NULL && guest_network_is_set(network)) {
        text_fail(why, CODE_CLOUD_INIT, "--ip and --dns need a NIC; add one with --net");
        return false;
    }
    for (size_t i = 0; i < count_of(network->gateways); i++) {
        if (!check_gateway(network, i, why))
            return false;
    }
    return true;
}

// --- for cloud-init ------------------------------------------------------------------------------

static struct json_object *new_typed(const char *type)
{
    struct json_object *object = json_object_new_object();
    json_add_text(object, "type", type);
    return object;
}

static void add_shared(struct json_object *object, const char *name, struct json_object *value)
{
    json_object_object_add(object, name, json_object_get(value));
}

static struct json_object *describe_subnets(const struct guest_network *network)
{
    struct json_object *subnets = json_object_new_array();
    for (size_t i = 0; i < count_of(network->addresses); i++) {
        bool is_v6 = address_at(network->addresses, i).family == AF_INET6;
        struct json_object *subnet = new_typed(is_v6 ? "static6" : "static");
        add_shared(subnet, "address", json_object_array_get_idx(network->addresses, i));
        json_object_array_add(subnets, subnet);
    }
    for (size_t i = 0; i < count_of(network->gateways); i++)
        add_shared(json_object_array_get_idx(subnets, find_subnet(network, i)), "gateway",
                   json_object_array_get_idx(network->gateways, i));
    if (count_of(subnets) == 0)
        json_object_array_add(subnets, new_typed("dhcp"));
    if (count_of(network->servers) > 0)
        add_shared(json_object_array_get_idx(subnets, 0), "dns_nameservers", network->servers);
    return subnets;
}

struct json_object *guest_network_describe(const struct guest_network *network)
{
    struct json_object *description = json_object_new_object(), *config = json_object_new_array();
    struct json_object *nic = new_typed("physical");
    json_add_text(nic, "name", "eth0");
    json_add_text(nic, "mac_address", network->mac);
    json_object_object_add(nic, "subnets", describe_subnets(network));
    json_object_array_add(config, nic);
    json_add_signed(description, "version", 1);
    json_object_object_add(description, "config", config);
    return description;
}
