// SPDX-License-Identifier: Apache-2.0
#include "base/host/corosync_map.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"

#define NODE_PREFIX "nodelist.node."

bool corosync_map_string(cmap_handle_t cmap, const char *name, char *text, size_t bytes)
{
    CLEANUP_FREE char *value = NULL;
    if (cmap_get_string(cmap, name, &value) != CS_OK)
        return false;
    text_copy(text, bytes, value);
    return true;
}

static bool has_value(cmap_handle_t cmap, const char *name, const char *wanted)
{
    char value[16];
    return corosync_map_string(cmap, name, value, sizeof(value)) && strcmp(value, wanted) == 0;
}

// --- the key ---------------------------------------------------------------------------------

static size_t read_key_file(const char *path, uint8_t *key, struct text *why)
{
    CLEANUP_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd >= 0 ? read(fd, key, COROSYNC_KEY_BYTES_MAX) : -1;
    if (length > 0)
        return (size_t)length;
    text_add(why,
             "cannot read corosync's key %s: %s (run corosync-keygen and copy the key to all "
             "hosts; it is needed even if corosync does not encrypt)",
             path, length < 0 ? strerror(errno) : "the file is empty");
    return 0;
}

size_t corosync_map_key(cmap_handle_t cmap, uint8_t key[COROSYNC_KEY_BYTES_MAX], struct text *why)
{
    char path[PATH_MAX] = "/etc/corosync/authkey";
    size_t length = 0;
    if (corosync_map_string(cmap, "totem.keyfile", path, sizeof(path)) ||
        cmap_get(cmap, "totem.key", NULL, &length, NULL) != CS_OK)
        return read_key_file(path, key, why);
    if (length > 0 && length <= COROSYNC_KEY_BYTES_MAX &&
        cmap_get(cmap, "totem.key", key, &length, NULL) == CS_OK)
        return length;
    text_add(why, "corosync's totem.key cannot be read, or is longer than %d bytes",
             COROSYNC_KEY_BYTES_MAX);
    return 0;
}

// --- addresses -------------------------------------------------------------------------------

// `family` restricts the lookup; among its results the first one of `preferred` wins.
static bool resolve(const char *host, int family, int preferred, struct sockaddr_storage *address)
{
    struct addrinfo hints = {.ai_family = family, .ai_socktype = SOCK_STREAM}, *found = NULL;
    if (getaddrinfo(host, NULL, &hints, &found) != 0 || found == NULL)
        return false;
    const struct addrinfo *chosen = found;
    while (chosen != NULL && chosen->ai_family != preferred)
        chosen = chosen->ai_next;
    if (chosen == NULL)
        chosen = found;
    memset(address, 0, sizeof(*address));
    memcpy(address, chosen->ai_addr, chosen->ai_addrlen);
    freeaddrinfo(found);
    return true;
}

bool corosync_map_resolve(cmap_handle_t cmap, const char *host, struct sockaddr_storage *address)
{
    char version[16];
    if (!corosync_map_string(cmap, "totem.ip_version", version, sizeof(version)))
        text_copy(version, sizeof(version),
                  has_value(cmap, "totem.transport", "udp") ? "ipv4" : "ipv6-4");
    int first = strncmp(version, "ipv4", 4) == 0 ? AF_INET : AF_INET6;
    bool has_fallback = strchr(version, '-') != NULL;
    return resolve(host, has_fallback ? AF_UNSPEC : first, first, address);
}

// --- nodes -----------------------------------------------------------------------------------

static uint32_t generate_id(cmap_handle_t cmap, const char *host)
{
    struct sockaddr_storage address;
    if (!resolve(host, AF_INET, AF_INET, &address))
        return 0;
    uint32_t id = ntohl(((const struct sockaddr_in *)&address)->sin_addr.s_addr);
    return has_value(cmap, "totem.clear_node_high_bit", "yes") ? id & INT32_MAX : id;
}

static size_t nodes_bytes(unsigned count)
{
    return sizeof(struct corosync_nodes) + count * sizeof(struct corosync_node);
}

static struct corosync_node *node_at(struct corosync_nodes **nodes, unsigned position)
{
    size_t before = nodes_bytes((*nodes)->count), after = nodes_bytes(position + 1);
    if (after > before) {
        *nodes = memory_resize(*nodes, 1, after);
        memset((char *)*nodes + before, 0, after - before);
        (*nodes)->count = position + 1;
    }
    return &(*nodes)->each[position];
}

static cs_error_t read_entry(cmap_handle_t cmap, const char *key, struct corosync_nodes **nodes)
{
    enum { POSITIONS_MAX = 384 }; // PROCESSOR_COUNT_MAX
    CLEANUP_FREE char *value = NULL;
    char *field;
    unsigned long position = strtoul(key + strlen(NODE_PREFIX), &field, 10);
    if (position >= POSITIONS_MAX)
        return CS_ERR_TOO_BIG;
    struct corosync_node *node = node_at(nodes, (unsigned)position);
    if (strcmp(field, ".nodeid") == 0)
        return cmap_get_uint32(cmap, key, &node->id);
    char *place = strcmp(field, ".name") == 0 ? node->name : NULL;
    for (unsigned link = 0; link < COROSYNC_LINKS_MAX; link++) {
        TEXT(wanted, 16);
        text_add(&wanted, ".ring%u_addr", link);
        place = strcmp(field, wanted.bytes) == 0 ? node->addresses[link] : place;
    }
    cs_error_t result = place != NULL ? cmap_get_string(cmap, key, &value) : CS_OK;
    if (value != NULL)
        text_copy(place, COROSYNC_TEXT_BYTES, value);
    return result;
}

// Each node is at its position, and some positions may be empty.
static cs_error_t read_positions(cmap_handle_t cmap, struct corosync_nodes **nodes)
{
    char key[CMAP_KEYNAME_MAXLEN + 1];
    cmap_iter_handle_t iterator;
    *nodes = memory_new(nodes_bytes(0));
    cs_error_t result = cmap_iter_init(cmap, NODE_PREFIX, &iterator);
    if (result != CS_OK)
        return result;
    while (result == CS_OK && (result = cmap_iter_next(cmap, iterator, key, NULL, NULL)) == CS_OK)
        result = read_entry(cmap, key, nodes);
    cmap_iter_finalize(cmap, iterator);
    return result == CS_ERR_NO_SECTIONS ? CS_OK : result;
}

// A reload between two calls can delete an entry, or move a node to another position.
static cs_error_t read_settled(cmap_handle_t cmap, struct corosync_nodes **nodes)
{
    enum { READS_MAX = 8 };
    cs_error_t result = read_positions(cmap, nodes);
    for (int i = 1; i < READS_MAX && (result == CS_OK || result == CS_ERR_NOT_EXIST); i++) {
        CLEANUP_FREE struct corosync_nodes *before = *nodes;
        bool was_whole = result == CS_OK;
        result = read_positions(cmap, nodes);
        if (was_whole && result == CS_OK && before->count == (*nodes)->count &&
            memcmp(before, *nodes, nodes_bytes(before->count)) == 0)
            return CS_OK;
    }
    return result == CS_OK || result == CS_ERR_NOT_EXIST ? CS_ERR_TRY_AGAIN : result;
}

// corosync's own nodelist.local_node_pos is gone after a reload that it has refused.
struct corosync_nodes *corosync_map_read_nodes(cmap_handle_t cmap, cs_error_t *error)
{
    struct corosync_nodes *nodes;
    uint32_t own = 0;
    unsigned count = 0;
    *error = read_settled(cmap, &nodes);
    if (*error == CS_OK)
        *error = cmap_get_uint32(cmap, "runtime.votequorum.this_node_id", &own);
    if (*error != CS_OK && *error != CS_ERR_NOT_EXIST) {
        free(nodes);
        return NULL;
    }
    *error = CS_OK;
    for (struct corosync_node *node = nodes->each; node < nodes->each + nodes->count; node++) {
        if (node->id == 0 && node->addresses[0][0] != '\0')
            node->id = generate_id(cmap, node->addresses[0]);
        if (*corosync_node_label(node) != '\0')
            nodes->each[count++] = *node;
    }
    nodes->count = count;
    while (nodes->own < count && (own == 0 || nodes->each[nodes->own].id != own))
        nodes->own++;
    return nodes;
}

const char *corosync_node_label(const struct corosync_node *node)
{
    const char *label = node->name;
    for (unsigned link = 0; *label == '\0' && link < COROSYNC_LINKS_MAX; link++)
        label = node->addresses[link];
    return label;
}

bool corosync_map_has_joined(cmap_handle_t cmap, uint32_t node_id)
{
    TEXT(key, CMAP_KEYNAME_MAXLEN);
    text_add(&key, "runtime.members.%u.status", node_id);
    return has_value(cmap, key.bytes, "joined");
}
