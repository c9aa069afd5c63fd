// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/network.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <limits.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/store/record_file.h"

#define BLANKS " \t\r\n"

enum {
    CONNECT_MS = 3000,
    PROBE_BYTES = 64 << 10,
    MS_PER_S = 1000,
    DECIMAL = 10,
    PREFIX_DIGITS_MAX = 3
};

// --- prefixes ------------------------------------------------------------------------------------

struct prefix {
    int family;
    uint8_t bytes[sizeof(struct in6_addr)];
    unsigned bits;
};

static size_t length_of(int family)
{
    return family == AF_INET ? sizeof(struct in_addr) : sizeof(struct in6_addr);
}

static struct prefix prefix_of(int family, const void *address, unsigned bits)
{
    struct prefix prefix = {.family = family, .bits = bits};
    memcpy(prefix.bytes, address, (bits + CHAR_BIT - 1) / CHAR_BIT);
    if (bits % CHAR_BIT != 0)
        prefix.bytes[bits / CHAR_BIT] &= (uint8_t)(UINT8_MAX << (CHAR_BIT - bits % CHAR_BIT));
    return prefix;
}

static bool parse_prefix(const char *text, struct prefix *prefix)
{
    char digits[INET6_ADDRSTRLEN];
    struct in6_addr address;
    size_t length = strcspn(text, "/");
    if (text[length] != '/' || length >= sizeof(digits))
        return false;
    text_copy(digits, length + 1, text);
    const char *number = text + length + 1;
    size_t count = strspn(number, "0123456789");
    int family = strchr(digits, ':') != NULL ? AF_INET6 : AF_INET;
    unsigned long bits = count <= PREFIX_DIGITS_MAX ? strtoul(number, NULL, DECIMAL) : 0;
    if (bits == 0 || bits >= CHAR_BIT * length_of(family) ||
        number[count + strspn(number + count, BLANKS)] != '\0' ||
        inet_pton(family, digits, &address) != 1 ||
        (family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&address)))
        return false;
    *prefix = prefix_of(family, &address, (unsigned)bits);
    return true;
}

bool network_parse(const char *typed, struct network *network, struct text *why)
{
    const char *text = typed + strspn(typed, BLANKS);
    size_t length = strcspn(text, BLANKS);
    char digits[INET6_ADDRSTRLEN];
    struct prefix prefix;
    struct text result;
    text_init(&result, network->text, sizeof(network->text));
    if (length == strlen("none") && strncasecmp(text, "none", length) == 0 &&
        text[length + strspn(text + length, BLANKS)] == '\0')
        return true;
    if (!parse_prefix(text, &prefix)) {
        text_fail(why, CODE_USAGE,
                  "invalid network '%.100s' (examples: 10.0.1.0/24, fd00:1::/64, none)", typed);
        return false;
    }
    text_add(&result, "%s/%u", inet_ntop(prefix.family, prefix.bytes, digits, sizeof(digits)),
             prefix.bits);
    return true;
}

static const void *address_in(const struct ifaddrs *interface, const struct prefix *prefix)
{
    const void *any = interface->ifa_addr;
    if (any == NULL || interface->ifa_addr->sa_family != prefix->family)
        return NULL;
    const void *address = prefix->family == AF_INET
                              ? (const void *)&((const struct sockaddr_in *)any)->sin_addr
                              : (const void *)&((const struct sockaddr_in6 *)any)->sin6_addr;
    const struct prefix its = prefix_of(prefix->family, address, prefix->bits);
    return (interface->ifa_flags & IFF_UP) != 0 &&
                   memcmp(its.bytes, prefix->bytes, sizeof(its.bytes)) == 0
               ? address
               : NULL;
}

bool network_find_own(const struct network *network, char address[INET6_ADDRSTRLEN],
                      struct text *why)
{
    struct prefix prefix;
    struct ifaddrs *all = NULL;
    const void *found = NULL;
    if (parse_prefix(network->text, &prefix) && getifaddrs(&all) == 0) {
        for (const struct ifaddrs *one = all; one != NULL && found == NULL; one = one->ifa_next)
            found = address_in(one, &prefix);
        if (found != NULL)
            inet_ntop(prefix.family, found, address, INET6_ADDRSTRLEN);
        freeifaddrs(all);
    }
    if (found == NULL)
        text_fail(why, CODE_HOST_REFUSED, "the host has no address in %s", network->text);
    return found != NULL;
}

// --- the setting ---------------------------------------------------------------------------------

bool network_of_record(struct json_object *value, struct network *network, struct text *why)
{
    return network_parse(value != NULL ? json_text(value, "network") : "none", network, why);
}

bool network_load(struct network *network, struct text *why)
{
    RECORD(record);
    return record_find(&record, &network_records, network_records.only_name, why) &&
           network_of_record(record.value, network, why);
}

bool network_store(const struct network *network, struct text *why)
{
    RECORD(record);
    if (!record_take_any(&record, &network_records, network_records.only_name, why))
        return false;
    if (*network->text == '\0')
        return record.value == NULL || record_remove(&record, why);
    if (record.value == NULL) {
        record.value = json_object_new_object();
        json_add_number(record.value, "version", RECORD_VERSION);
    }
    json_add_text(record.value, "network", network->text);
    return record_save(&record, why);
}

bool network_refresh(struct text *why)
{
    RECORD(record);
    return record_find(&record, &network_records, network_records.only_name, why) &&
           host_copy_follow(&record, why);
}

struct network network_recall(void)
{
    struct network network;
    HOST_COPY(copy);
    TEXT(ignored, 1); // network_load reports an invalid record
    host_copy_read(&network_records, &copy);
    network_of_record(copy.value, &network, &ignored);
    return network;
}

// --- connecting ----------------------------------------------------------------------------------

// Two texts, and zeroes up to `length`.
static bool put_route(struct section_stream *stream, const char *first, const char *second,
                      size_t length)
{
    size_t second_at = strlen(first) + 1, end = second_at + strlen(second) + 1;
    memset(stream->bytes, 0, MAX(length, end));
    memcpy(stream->bytes, first, second_at);
    memcpy(stream->bytes + second_at, second, end - second_at);
    return section_put(stream, "route", stream->bytes, MAX(length, end));
}

// A probe has a `length`.
static bool ask(struct section_stream *stream, const struct network *network, size_t length,
                char address[INET6_ADDRSTRLEN])
{
    if (put_route(stream, network->text, "", length) && section_expect(stream, "route")) {
        const char *told = (const char *)stream->bytes;
        const char *name = told + MIN(strlen(told) + 1, stream->length);
        text_copy(address, INET6_ADDRSTRLEN, told);
        return strcmp(name, stream->name) == 0 ||
               section_stream_refuse(stream, CODE_HOST_REFUSED, "%.100s answers at its address",
                                     name);
    }
    return false;
}

bool network_ask(const struct network *network, const char *node, char address[INET6_ADDRSTRLEN],
                 struct text *why)
{
    struct section_stream stream;
    bool is_told = link_connect_any(&stream, node, why) && ask(&stream, network, 0, address);
    link_close(&stream);
    return is_told;
}

bool network_answer(struct section_stream *peer)
{
    static struct nodes nodes;
    struct network network;
    char address[INET6_ADDRSTRLEN];
    return network_parse((const char *)peer->bytes, &network, peer->why) &&
           network_find_own(&network, address, peer->why) && nodes_read(&nodes, peer->why) &&
           put_route(peer, address, nodes.each[nodes.own].name, peer->length) && section_get(peer);
}

static bool connect_at(struct section_stream *stream, const struct network *network,
                       const char *node, const char *address, struct text *why)
{
    char again[INET6_ADDRSTRLEN];
    if (!link_connect_at(stream, node, address, CONNECT_MS, why))
        return false;
    if (!ask(stream, network, PROBE_BYTES, again)) {
        if (why->code == CODE_STREAM)
            text_add(why, " (check that the hosts and their switches have the same MTU)");
        return false;
    }
    link_set_patience(stream, (uint64_t)LINK_PATIENCE_S * MS_PER_S);
    return true;
}

bool network_probe(const struct network *network, const char *node, const char *address,
                   struct text *why)
{
    struct section_stream stream;
    bool answers = connect_at(&stream, network, node, address, why);
    link_close(&stream);
    return answers;
}

// The first connection is made in any case, so that a host that is down costs its time only once.
bool network_connect(struct section_stream *stream, const char *node, bool *is_on_network,
                     struct text *detour, struct text *why)
{
    const struct network network = network_recall();
    char address[INET6_ADDRSTRLEN];
    *is_on_network = false;
    if (!link_connect(stream, node, why))
        return false;
    if (*network.text == '\0' || !network_find_own(&network, address, detour))
        return true;
    stream->why = detour;
    bool is_told = ask(stream, &network, 0, address);
    link_close(stream);
    *is_on_network = is_told && connect_at(stream, &network, node, address, detour);
    if (*is_on_network) {
        stream->why = why;
        return true;
    }
    link_close(stream);
    return link_connect(stream, node, why);
}
