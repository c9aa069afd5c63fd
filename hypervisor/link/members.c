// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/members.h"

#include <corosync/quorum.h>
#include <string.h>

#include "base/host/corosync_map.h"
#include "base/text.h"
#include "hypervisor/link/nodes.h"

enum { KEY_BYTES = 64 };

static bool is_quorate(void)
{
    quorum_handle_t quorum;
    uint32_t type;
    int quorate = 0;
    if (quorum_initialize(&quorum, NULL, &type) != CS_OK)
        return false;
    quorum_getquorate(quorum, &quorate);
    quorum_finalize(quorum);
    return quorate != 0;
}

void members_read(struct members *members)
{
    cmap_handle_t cmap;
    uint8_t two_node = 0;
    *members = (struct members){.is_quorate = is_quorate()};
    if (cmap_initialize(&cmap) != CS_OK)
        return;
    uint32_t id;
    for (unsigned index = 0; index < NODES_MAX && (id = corosync_map_node_id(cmap, index)) != 0;
         index++) {
        char status[KEY_BYTES] = "";
        TEXT(key, KEY_BYTES);
        text_add(&key, "runtime.members.%u.status", id);
        corosync_map_string(cmap, key.bytes, status, sizeof(status));
        if (strcmp(status, "joined") == 0)
            members->online |= UINT64_C(1) << index;
    }
    cmap_get_uint8(cmap, "runtime.votequorum.two_node", &two_node);
    members->is_two_node = two_node != 0;
    cmap_finalize(cmap);
}
