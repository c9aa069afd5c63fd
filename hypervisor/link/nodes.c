// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/nodes.h"

#include <corosync/cmap.h>
#include <openssl/hmac.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/corosync_map.h"
#include "base/host/node_name.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define NOT_RUNNING "cannot read the node list: corosync is not running on this host"

// libqb reports a socket that nobody serves as one of these two.
static void explain_unreachable(cs_error_t error, struct text *why)
{
    if (error == CS_ERR_LIBRARY || error == CS_ERR_NOT_EXIST)
        text_fail(why, CODE_NO_CLUSTER, NOT_RUNNING);
    else if (error == CS_ERR_ACCESS)
        text_fail(why, CODE_PERMISSION, "cannot ask corosync: permission denied: run as root");
    else
        text_fail(why, CODE_HOST_SILENT, "cannot read the node list from corosync (its error %d)",
                  error != CS_OK ? error : CS_ERR_NOT_EXIST);
}

// The name and the first address stand for each other.
static void take_node(const struct corosync_node *listed, struct node *node)
{
    *node = (struct node){.address_count = 0};
    text_copy(node->name, NODE_TEXT_BYTES, corosync_node_label(listed));
    for (unsigned link = 0; link < NODE_LINKS_MAX; link++) {
        if (*listed->addresses[link] != '\0')
            text_copy(node->addresses[node->address_count++], NODE_TEXT_BYTES,
                      listed->addresses[link]);
    }
    if (node->address_count == 0)
        text_copy(node->addresses[node->address_count++], NODE_TEXT_BYTES, node->name);
}

bool nodes_read(struct nodes *nodes, struct text *why)
{
    CLEANUP_FREE struct corosync_nodes *listed = NULL;
    cmap_handle_t cmap;
    cs_error_t error = cmap_initialize(&cmap);
    if (error == CS_OK) {
        listed = corosync_map_read_nodes(cmap, &error);
        cmap_finalize(cmap);
    }
    nodes->count = 0; // the rest is large, and mostly unused
    nodes->own = listed != NULL ? listed->own : NODES_MAX;
    for (; listed != NULL && nodes->count < listed->count && nodes->count < NODES_MAX;
         nodes->count++)
        take_node(&listed->each[nodes->count], &nodes->each[nodes->count]);
    if (nodes->own >= nodes->count)
        explain_unreachable(error, why);
    return nodes->own < nodes->count;
}

bool nodes_read_if_running(struct nodes *nodes, struct text *why)
{
    TEXT(problem, NODE_TEXT_BYTES);
    if (nodes_read(nodes, &problem))
        return true;
    nodes->count = 0;
    if (problem.code == CODE_HOST_SILENT)
        text_fail(why, problem.code, "%s", problem.bytes);
    return problem.code != CODE_HOST_SILENT;
}

unsigned nodes_find_host(const struct nodes *nodes, const char *host)
{
    unsigned similar = NODES_MAX, similar_count = 0;
    for (unsigned i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->each[i].name, host) == 0)
            return i;
        if (node_name_is_similar(host, nodes->each[i].name)) {
            similar = i;
            similar_count++;
        }
    }
    return similar_count == 1 ? similar : NODES_MAX;
}

const struct node *nodes_find(const struct nodes *nodes, const char *name, struct text *why)
{
    for (unsigned i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->each[i].name, name) == 0)
            return &nodes->each[i];
    }
    text_fail(why, CODE_NO_HOST, "%s: no such node; the cluster has", name);
    for (unsigned i = 0; i < nodes->count; i++)
        text_add(why, " %s", nodes->each[i].name);
    return NULL;
}

unsigned nodes_find_typed(const struct nodes *nodes, const char *name, struct text *why)
{
    const char *host = name + strspn(name, " \t");
    size_t length = strcspn(host, ". \t\r\n");
    unsigned similar = NODES_MAX, similar_count = 0;
    bool is_one_word =
        host[length] == '.' || host[length + strspn(host + length, " \t\r\n")] == '\0';
    for (unsigned i = 0; i < nodes->count; i++) {
        const char *known = nodes->each[i].name;
        if (strcmp(known, name) == 0)
            return i;
        if (is_one_word && strcspn(known, ".") == length && strncasecmp(known, host, length) == 0) {
            similar = i;
            similar_count++;
        }
    }
    if (similar_count != 1)
        nodes_find(nodes, name, why);
    return similar_count == 1 ? similar : NODES_MAX;
}

bool nodes_derive_key(uint8_t key[NODES_KEY_BYTES], struct text *why)
{
    static const uint8_t purpose[] = "lunvm migration 1";
    uint8_t secret[COROSYNC_KEY_BYTES_MAX];
    cmap_handle_t cmap;
    cs_error_t error = cmap_initialize(&cmap);
    if (error != CS_OK) {
        explain_unreachable(error, why);
        return false;
    }
    size_t length = corosync_map_key(cmap, secret, why);
    cmap_finalize(cmap);
    if (length > 0)
        CHECK(HMAC(EVP_sha256(), secret, (int)length, purpose, sizeof(purpose) - 1, key, NULL) !=
              NULL);
    explicit_bzero(secret, sizeof(secret));
    return length > 0;
}
