// SPDX-License-Identifier: Apache-2.0
// What corosync's configuration says about the cluster, from cmap, votequorum and the key file.
#include <corosync/cmap.h>
#include <corosync/votequorum.h>
#include <errno.h>
#include <netdb.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/cluster/membership/membership_corosync.h"

_Static_assert((int)TRANSPORT_ADDRESSES_MAX == (int)COROSYNC_LINKS_MAX,
               "one address for each link");

static uint32_t get_number(cmap_handle_t cmap, const char *key)
{
    uint32_t value = 0;
    return cmap_get_uint32(cmap, key, &value) == CS_OK ? value : 0;
}

// Any of the links may be missing, link 0 included. False if a host name does not resolve.
static bool read_node(cmap_handle_t cmap, const struct corosync_node *listed,
                      struct transport_node *node, struct log *log)
{
    bool is_resolved = true;
    node->node_id = listed->id;
    text_copy(node->name, sizeof(node->name), listed->name);
    if (*listed->name == '\0')
        snprintf(node->name, sizeof(node->name), "node%u", node->node_id);
    for (uint32_t link = 0; link < TRANSPORT_ADDRESSES_MAX; link++) {
        const char *host = listed->addresses[link];
        if (*host == '\0')
            continue;
        if (corosync_map_resolve(cmap, host, &node->addresses[link])) {
            node->address_count = link + 1;
            continue;
        }
        log_warning(log, "cannot resolve %s, the ring%u_addr of %s", host, link, node->name);
        is_resolved = false;
    }
    return is_resolved;
}

// Leaves `config->node_id` 0 if corosync does not say which node this is.
static int read_nodes(cmap_handle_t cmap, struct corosync_config *config, struct log *log)
{
    cs_error_t error;
    CLEANUP_FREE struct corosync_nodes *nodes = corosync_map_read_nodes(cmap, &error);
    if (nodes == NULL) {
        log_error(log, ERROR_COROSYNC, "cannot read corosync's node list (error %d)", (int)error);
        return -ERROR_COROSYNC;
    }
    if (nodes->count > MEMBERSHIP_NODES_MAX) {
        log_error(log, ERROR_COROSYNC, "corosync's node list has more than %d nodes",
                  MEMBERSHIP_NODES_MAX);
        return -E2BIG;
    }
    for (unsigned i = 0; i < nodes->count; i++) {
        if (nodes->each[i].id != 0 &&
            !read_node(cmap, &nodes->each[i], &config->nodes[config->node_count++], log))
            config->has_unresolved = true;
    }
    config->node_id = get_number(cmap, "runtime.votequorum.this_node_id");
    return 0;
}

static int read_key(cmap_handle_t cmap, struct corosync_config *config, struct log *log)
{
    TEXT(why, 512);
    config->key_bytes = corosync_map_key(cmap, config->key, &why);
    if (config->key_bytes > 0)
        return 0;
    log_error(log, ERROR_COROSYNC, "%s", why.bytes);
    return -ERROR_COROSYNC;
}

static int fail_without_votequorum(struct log *log)
{
    log_error(log, ERROR_COROSYNC,
              "cannot connect to corosync's votequorum service: set quorum.provider to "
              "corosync_votequorum in corosync.conf");
    return -ERROR_COROSYNC;
}

// Rule 26: of two nodes both stay quorate after a cut. Only with wait_for_all does one that comes
// up alone wait for the other.
static int read_quorum(struct corosync_config *config, struct log *log)
{
    votequorum_callbacks_t callbacks = {0};
    votequorum_handle_t handle;
    struct votequorum_info info = {0};
    if (votequorum_initialize(&handle, &callbacks) != CS_OK)
        return fail_without_votequorum(log);
    cs_error_t result = votequorum_getinfo(handle, config->node_id, &info);
    votequorum_finalize(handle);
    if (result != CS_OK) {
        log_error(log, ERROR_COROSYNC, "cannot query corosync's votequorum service (error %d)",
                  (int)result);
        return -ERROR_COROSYNC;
    }
    config->is_two_node = (info.flags & VOTEQUORUM_INFO_TWONODE) != 0;
    config->has_wait_for_all = (info.flags & VOTEQUORUM_INFO_WAIT_FOR_ALL) != 0;
    if (!config->is_two_node || config->has_wait_for_all)
        return 0;
    log_error(log, ERROR_TWO_NODE, "%s", error_text(-ERROR_TWO_NODE));
    return -ERROR_TWO_NODE;
}

static void make_cluster_id(struct corosync_config *config)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    uint8_t bytes[COROSYNC_NAME_BYTES + COROSYNC_KEY_BYTES_MAX] = {0};
    memcpy(bytes, config->cluster_name, sizeof(config->cluster_name));
    memcpy(bytes + COROSYNC_NAME_BYTES, config->key, config->key_bytes);
    SHA256(bytes, COROSYNC_NAME_BYTES + config->key_bytes, digest);
    OPENSSL_cleanse(bytes, sizeof(bytes));
    memcpy(config->cluster_id, digest, sizeof(config->cluster_id));
}

static int read_all(cmap_handle_t cmap, struct corosync_config *config, struct log *log)
{
    memset(config, 0, sizeof(*config));
    corosync_map_string(cmap, "totem.cluster_name", config->cluster_name,
                        sizeof(config->cluster_name));
    config->token_ms = get_number(cmap, "runtime.config.totem.token");
    int result = read_nodes(cmap, config, log);
    if (result != 0)
        return result;
    if (config->node_id == 0)
        return fail_without_votequorum(log);
    const struct transport_node *self = corosync_config_node(config, config->node_id);
    if (self == NULL || self->address_count == 0) {
        log_error(log, ERROR_COROSYNC, "this node has no usable address in corosync's node list");
        return -ERROR_COROSYNC;
    }
    result = read_key(cmap, config, log);
    if (result != 0)
        return result;
    // A read that fails looks like a missing entry: corosync must have been there throughout.
    if (get_number(cmap, "runtime.config.totem.token") == 0) {
        log_error(log, ERROR_COROSYNC, "corosync stopped while its configuration was being read");
        return -ERROR_COROSYNC;
    }
    make_cluster_id(config);
    return read_quorum(config, log);
}

int corosync_config_read(struct corosync_config *config, struct log *log)
{
    cmap_handle_t cmap;
    if (cmap_initialize(&cmap) != CS_OK) {
        log_error(log, ERROR_COROSYNC, "%s: is it running?", error_text(-ERROR_COROSYNC));
        return -ERROR_COROSYNC;
    }
    int result = read_all(cmap, config, log);
    cmap_finalize(cmap);
    return result;
}

int corosync_config_reread(struct corosync_config *config, struct log *log)
{
    int result = corosync_config_read(config, log);
    return result == -ERROR_TWO_NODE ? 0 : result;
}

const struct transport_node *corosync_config_node(const struct corosync_config *config,
                                                  uint32_t node_id)
{
    for (uint32_t i = 0; i < config->node_count; i++)
        if (config->nodes[i].node_id == node_id)
            return &config->nodes[i];
    return NULL;
}

void corosync_config_wipe(struct corosync_config *config)
{
    OPENSSL_cleanse(config->key, sizeof(config->key));
    config->key_bytes = 0;
}
