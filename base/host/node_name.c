// SPDX-License-Identifier: Apache-2.0
#include "base/host/node_name.h"

#include <string.h>
#include <unistd.h>

#include "base/host/corosync_map.h"
#include "base/text.h"

enum { KEY_BYTES = 64 };

// What a name means in the node list.
enum meaning { MEANS_NONE, MEANS_OWN, MEANS_OTHER };

bool node_name_is_similar(const char *one, const char *other)
{
    size_t length = strcspn(one, ".");
    if (one[strspn(one, "0123456789.")] == '\0')
        return strcmp(one, other) == 0;
    return strcspn(other, ".") == length && strncmp(one, other, length) == 0;
}

static bool read_name(cmap_handle_t cmap, unsigned index, char name[HOST_NAME_MAX + 1])
{
    TEXT(named, KEY_BYTES);
    TEXT(addressed, KEY_BYTES);
    text_add(&named, "nodelist.node.%u.name", index);
    text_add(&addressed, "nodelist.node.%u.ring0_addr", index);
    return corosync_map_string(cmap, named.bytes, name, HOST_NAME_MAX + 1) ||
           corosync_map_string(cmap, addressed.bytes, name, HOST_NAME_MAX + 1);
}

// `own` gets this node's name if there is one.
static enum meaning look_up(const char *name, char own[HOST_NAME_MAX + 1])
{
    char other[HOST_NAME_MAX + 1];
    enum meaning meaning = MEANS_NONE;
    cmap_handle_t cmap;
    uint32_t position;
    if (cmap_initialize(&cmap) != CS_OK)
        return MEANS_NONE;
    if (corosync_map_own_position(cmap, &position) && read_name(cmap, position, own)) {
        meaning = node_name_is_similar(name, own) ? MEANS_OWN : MEANS_NONE;
        for (unsigned i = 0; strcmp(name, own) != 0 && read_name(cmap, i, other); i++)
            meaning = i != position && node_name_is_similar(name, other) ? MEANS_OTHER : meaning;
    }
    cmap_finalize(cmap);
    return meaning;
}

void node_name_own(char name[HOST_NAME_MAX + 1])
{
    char node[HOST_NAME_MAX + 1] = "";
    memset(name, 0, HOST_NAME_MAX + 1);
    gethostname(name, HOST_NAME_MAX);
    if (look_up(name, node) != MEANS_OWN && node[0] != '\0')
        text_copy(name, HOST_NAME_MAX + 1, node);
}

bool node_name_is_own(const char *name)
{
    char node[HOST_NAME_MAX + 1] = "", host[HOST_NAME_MAX + 1] = "";
    enum meaning meaning = look_up(name, node);
    gethostname(host, HOST_NAME_MAX);
    return meaning == MEANS_OWN || (meaning == MEANS_NONE && strcmp(name, host) == 0);
}

bool node_name_is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}
