// SPDX-License-Identifier: Apache-2.0
#include "base/host/corosync_map.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"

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

uint32_t corosync_map_node_id(cmap_handle_t cmap, uint32_t position)
{
    char host[NI_MAXHOST];
    uint32_t id = 0;
    TEXT(id_key, CMAP_KEYNAME_MAXLEN);
    TEXT(host_key, CMAP_KEYNAME_MAXLEN);
    text_add(&id_key, "nodelist.node.%u.nodeid", position);
    text_add(&host_key, "nodelist.node.%u.ring0_addr", position);
    if (cmap_get_uint32(cmap, id_key.bytes, &id) == CS_OK && id != 0)
        return id;
    return corosync_map_string(cmap, host_key.bytes, host, sizeof(host)) ? generate_id(cmap, host)
                                                                         : 0;
}

uint32_t corosync_map_own_id(cmap_handle_t cmap)
{
    uint32_t id = 0;
    return cmap_get_uint32(cmap, "runtime.votequorum.this_node_id", &id) == CS_OK ? id : 0;
}

bool corosync_map_own_position(cmap_handle_t cmap, uint32_t *position)
{
    uint32_t own = corosync_map_own_id(cmap);
    for (uint32_t at = 0; own != 0 && at < COROSYNC_POSITIONS_MAX; at++) {
        if (corosync_map_node_id(cmap, at) == own) {
            *position = at;
            return true;
        }
    }
    return false;
}
