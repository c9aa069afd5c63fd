// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/members.h"

#include <corosync/quorum.h>
#include <corosync/votequorum.h>

#include "base/cleanup.h"
#include "base/host/corosync_map.h"
#include "hypervisor/link/nodes.h"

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

unsigned members_count_spare_votes(void)
{
    struct votequorum_info info = {0};
    votequorum_handle_t handle;
    if (votequorum_initialize(&handle, NULL) != CS_OK)
        return 0;
    cs_error_t result = votequorum_getinfo(handle, 0, &info);
    votequorum_finalize(handle);
    return result == CS_OK && info.total_votes > info.quorum ? info.total_votes - info.quorum : 0;
}

void members_read(struct members *members)
{
    cmap_handle_t cmap;
    uint8_t two_node = 0;
    *members = (struct members){.is_quorate = is_quorate()};
    if (cmap_initialize(&cmap) != CS_OK)
        return;
    cs_error_t error;
    CLEANUP_FREE struct corosync_nodes *nodes = corosync_map_read_nodes(cmap, &error);
    for (unsigned i = 0; nodes != NULL && i < nodes->count && i < NODES_MAX; i++)
        members->online |= (uint64_t)corosync_map_has_joined(cmap, nodes->each[i].id) << i;
    cmap_get_uint8(cmap, "runtime.votequorum.two_node", &two_node);
    members->is_two_node = two_node != 0;
    cmap_finalize(cmap);
}
