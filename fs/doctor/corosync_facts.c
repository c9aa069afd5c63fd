// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/corosync_facts.h"

#include <corosync/votequorum.h>
#include <netdb.h>
#include <stdarg.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/corosync_map.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/doctor/json_lines.h"

enum { KNET_PORT_DEFAULT = 5405 };

struct maps {
    cmap_handle_t config, statistics;
    bool has_statistics;
};

// An unsigned entry of any width.
__attribute__((format(printf, 3, 4))) static uint32_t
get_number(cmap_handle_t map, uint32_t otherwise, const char *format, ...)
{
    uint32_t wide;
    uint16_t medium;
    uint8_t narrow;
    va_list arguments;
    TEXT(key, CMAP_KEYNAME_MAXLEN);
    va_start(arguments, format);
    text_add_arguments(&key, format, arguments);
    va_end(arguments);
    if (cmap_get_uint32(map, key.bytes, &wide) == CS_OK)
        return wide;
    if (cmap_get_uint16(map, key.bytes, &medium) == CS_OK)
        return medium;
    return cmap_get_uint8(map, key.bytes, &narrow) == CS_OK ? narrow : otherwise;
}

static struct json_object *describe_link(const struct maps *maps, uint32_t node_id, unsigned number,
                                         const char *host)
{
    struct sockaddr_storage address;
    char numeric[NI_MAXHOST] = "";
    struct json_object *link = json_object_new_object();
    if (corosync_map_resolve(maps->config, host, &address))
        getnameinfo((struct sockaddr *)&address, sizeof(address), numeric, sizeof(numeric), NULL, 0,
                    NI_NUMERICHOST);
    json_add_number(link, "number", number);
    json_add_text(link, "address", numeric);
    json_add_flag(link, "down",
                  maps->has_statistics &&
                      get_number(maps->statistics, 1, "stats.knet.node%u.link%u.connected", node_id,
                                 number) == 0);
    json_add_number(link, "port",
                    get_number(maps->config, KNET_PORT_DEFAULT + number,
                               "totem.interface.%u.mcastport", number));
    return link;
}

static struct json_object *describe_node(const struct maps *maps,
                                         const struct corosync_node *listed)
{
    struct json_object *node = json_object_new_object(), *links = json_object_new_array();
    for (unsigned link = 0; link < COROSYNC_LINKS_MAX; link++) {
        if (*listed->addresses[link] != '\0')
            json_object_array_add(links,
                                  describe_link(maps, listed->id, link, listed->addresses[link]));
    }
    json_add_number(node, "node_id", listed->id);
    json_add_text(node, "name", corosync_node_label(listed));
    json_add_flag(node, "joined", corosync_map_has_joined(maps->config, listed->id));
    json_object_object_add(node, "links", links);
    return node;
}

static void add_quorum(struct json_object *facts)
{
    votequorum_handle_t handle;
    struct votequorum_info info;
    if (votequorum_initialize(&handle, NULL) != CS_OK)
        return;
    if (votequorum_getinfo(handle, 0, &info) == CS_OK) {
        json_add_number(facts, "node_id", info.node_id);
        json_add_number(facts, "expected_votes", info.node_expected_votes);
        json_add_flag(facts, "quorate", (info.flags & VOTEQUORUM_INFO_QUORATE) != 0);
        json_add_flag(facts, "two_node", (info.flags & VOTEQUORUM_INFO_TWONODE) != 0);
        json_add_flag(facts, "has_qdevice", (info.flags & VOTEQUORUM_INFO_QDEVICE_REGISTERED) != 0);
    }
    votequorum_finalize(handle);
}

static void add_key_error(cmap_handle_t config, struct json_object *facts)
{
    uint8_t key[COROSYNC_KEY_BYTES_MAX];
    TEXT(why, 512);
    corosync_map_key(config, key, &why);
    explicit_bzero(key, sizeof(key));
    json_add_text(facts, "key_error", why.bytes);
}

int corosync_facts_print(const void *unused)
{
    struct maps maps = {0};
    (void)unused;
    cs_error_t result = cmap_initialize(&maps.config);
    CLEANUP_FREE struct corosync_nodes *listed =
        result == CS_OK ? corosync_map_read_nodes(maps.config, &result) : NULL;
    if (listed == NULL) {
        json_lines_print_member(
            "state", json_object_new_string(result == CS_ERR_ACCESS ? "denied" : "stopped"));
        return 0;
    }
    maps.has_statistics = cmap_initialize_map(&maps.statistics, CMAP_MAP_STATS) == CS_OK;
    struct json_object *facts = json_object_new_object(), *nodes = json_object_new_array();
    for (unsigned i = 0; i < listed->count; i++)
        json_object_array_add(nodes, describe_node(&maps, &listed->each[i]));
    json_add_text(facts, "state", "running");
    json_object_object_add(facts, "nodes", nodes);
    json_add_number(facts, "token_ms", get_number(maps.config, 0, "runtime.config.totem.token"));
    json_add_number(facts, "consensus_ms",
                    get_number(maps.config, 0, "runtime.config.totem.consensus"));
    add_quorum(facts);
    add_key_error(maps.config, facts);
    json_lines_print(facts);
    if (maps.has_statistics)
        cmap_finalize(maps.statistics);
    cmap_finalize(maps.config);
    return 0;
}
