// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/moving/nodes.h"

#include <corosync/cmap.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/hmac.h>
#include <string.h>

#include "fs/base/cleanup.h"
#include "fs/base/text.h"

// False: there is none, and `to` is as it was.
static bool get(cmap_handle_t cmap, const char *name, char *to, size_t capacity)
{
    CLEANUP_FREE char *value = NULL;
    if (cmap_get_string(cmap, name, &value) != CS_OK)
        return false;
    text_copy(to, capacity, value);
    return true;
}

// Either of both stands for the other.
static bool get_node(cmap_handle_t cmap, unsigned index, struct node *node)
{
    TEXT(name, 64);
    TEXT(address, 64);
    text_add(&name, "nodelist.node.%u.name", index);
    text_add(&address, "nodelist.node.%u.ring0_addr", index);
    if (!get(cmap, name.bytes, node->name, NODE_TEXT_BYTES) &&
        !get(cmap, address.bytes, node->name, NODE_TEXT_BYTES))
        return false;
    return get(cmap, address.bytes, node->address, NODE_TEXT_BYTES) ||
           get(cmap, name.bytes, node->address, NODE_TEXT_BYTES);
}

bool nodes_read(struct nodes *nodes, struct text *why)
{
    cmap_handle_t cmap;
    *nodes = (struct nodes){.key_file = "/etc/corosync/authkey", .own = NODES_MAX};
    if (cmap_initialize(&cmap) == CS_OK) {
        get(cmap, "totem.keyfile", nodes->key_file, sizeof(nodes->key_file));
        cmap_get_uint32(cmap, "nodelist.local_node_pos", &nodes->own);
        while (nodes->count < NODES_MAX && get_node(cmap, nodes->count, &nodes->each[nodes->count]))
            nodes->count++;
        cmap_finalize(cmap);
    }
    if (nodes->own >= nodes->count)
        text_add(why, "corosync, which knows the nodes, does not run here");
    return nodes->own < nodes->count;
}

const struct node *nodes_find(const struct nodes *nodes, const char *name, struct text *why)
{
    for (unsigned i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->each[i].name, name) == 0)
            return &nodes->each[i];
    }
    text_add(why, "%s: there is no such node; the cluster has", name);
    for (unsigned i = 0; i < nodes->count; i++)
        text_add(why, " %s", nodes->each[i].name);
    return NULL;
}

bool nodes_derive_key(const struct nodes *nodes, uint8_t key[NODES_KEY_BYTES], struct text *why)
{
    static const uint8_t purpose[] = "lunvm migration 1";
    uint8_t secret[4096];
    CLEANUP_CLOSE int file = open(nodes->key_file, O_RDONLY | O_CLOEXEC);
    ssize_t length = file >= 0 ? read(file, secret, sizeof(secret)) : -1;
    bool is_made = length > 0 && HMAC(EVP_sha256(), secret, (int)length, purpose,
                                      sizeof(purpose) - 1, key, NULL) != NULL;
    if (!is_made)
        text_add(why, "corosync's key %s cannot be used: %s", nodes->key_file,
                 length < 0 ? strerror(errno) : "it is empty");
    explicit_bzero(secret, sizeof(secret));
    return is_made;
}
