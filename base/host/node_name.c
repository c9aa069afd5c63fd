// SPDX-License-Identifier: Apache-2.0
#include "base/host/node_name.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/corosync_map.h"
#include "base/text.h"

// What a name means in the node list.
enum meaning { MEANS_NONE, MEANS_OWN, MEANS_OTHER };

bool node_name_is_similar(const char *one, const char *other)
{
    size_t length = strcspn(one, ".");
    if (one[strspn(one, "0123456789.")] == '\0')
        return strcmp(one, other) == 0;
    return strcspn(other, ".") == length && strncmp(one, other, length) == 0;
}

// `own` gets this node's name if there is one.
static enum meaning look_up(const char *name, char own[HOST_NAME_MAX + 1])
{
    cmap_handle_t cmap;
    cs_error_t error;
    if (cmap_initialize(&cmap) != CS_OK)
        return MEANS_NONE;
    CLEANUP_FREE struct corosync_nodes *nodes = corosync_map_read_nodes(cmap, &error);
    cmap_finalize(cmap);
    if (nodes == NULL || nodes->own == nodes->count)
        return MEANS_NONE;
    text_copy(own, HOST_NAME_MAX + 1, corosync_node_label(&nodes->each[nodes->own]));
    for (unsigned i = 0; strcmp(name, own) != 0 && i < nodes->count; i++) {
        if (i != nodes->own && node_name_is_similar(name, corosync_node_label(&nodes->each[i])))
            return MEANS_OTHER;
    }
    return node_name_is_similar(name, own) ? MEANS_OWN : MEANS_NONE;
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
