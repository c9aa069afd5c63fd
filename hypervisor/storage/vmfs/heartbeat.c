// SPDX-License-Identifier: Apache-2.0
// A host takes a heartbeat slot when it begins to use the datastore, renews it every few seconds,
// and frees it when it unmounts. A host that crashed leaves its slot taken.
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/private.h"

enum { HOSTS_NAMED_MAX = 8 };

static size_t region_bytes(const struct vmfs *vmfs)
{
    return (size_t)vmfs->geometry->heartbeat_count * vmfs->geometry->unit_bytes;
}

bool vmfs_heartbeats_load(struct vmfs *vmfs)
{
    vmfs->heartbeats = memory_new(region_bytes(vmfs));
    return vmfs_volume_read(vmfs, VMFS_HEARTBEATS_OFFSET, vmfs->heartbeats, region_bytes(vmfs));
}

static void describe_host(const uint8_t *slot, struct text *text)
{
    const struct vmfs_heartbeat_disk *heartbeat = (const struct vmfs_heartbeat_disk *)slot;
    const uint8_t *mac = heartbeat->host_mac;
    if (heartbeat->host_address[0] != '\0')
        text_add(text, "%.*s", (int)sizeof(heartbeat->host_address), heartbeat->host_address);
    else if (!memory_is_zero(mac, sizeof(heartbeat->host_mac)))
        text_add(text, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4],
                 mac[5]);
    else
        text_add(text, "an unknown host");
}

// Every state but "free" counts: the others mean that a journal is in use or awaits its replay.
unsigned vmfs_heartbeats_describe(const struct vmfs *vmfs, struct text *hosts)
{
    unsigned count = 0;
    for (size_t at = 0; at < region_bytes(vmfs); at += vmfs->geometry->unit_bytes) {
        const uint8_t *slot = vmfs->heartbeats + at;
        if (le32_get(((const struct vmfs_heartbeat_disk *)slot)->state) == VMFS_HEARTBEAT_FREE ||
            ++count > HOSTS_NAMED_MAX)
            continue;
        text_add(hosts, "%s", count > 1 ? ", " : "");
        describe_host(slot, hosts);
    }
    if (count > HOSTS_NAMED_MAX)
        text_add(hosts, " and %u more", count - HOSTS_NAMED_MAX);
    return count;
}

bool vmfs_heartbeats_verify_unchanged(struct vmfs *vmfs)
{
    CLEANUP_FREE uint8_t *now = memory_new(region_bytes(vmfs));
    if (!vmfs_volume_read(vmfs, VMFS_HEARTBEATS_OFFSET, now, region_bytes(vmfs)))
        return false;
    for (size_t at = 0; at < region_bytes(vmfs); at += vmfs->geometry->unit_bytes) {
        if (memcmp(now + at, vmfs->heartbeats + at, vmfs->geometry->unit_bytes) == 0)
            continue;
        TEXT(host, 64);
        describe_host(now + at, &host);
        return vmfs_fail(vmfs,
                         "the datastore is in use: %s has just written its heartbeat; unmount the "
                         "datastore on that ESXi host",
                         host.bytes);
    }
    return true;
}
