// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/net/vhost_net.h"

#include <linux/if_tun.h>
#include <linux/vhost.h>
#include <linux/virtio_config.h>
#include <linux/virtio_net.h>
#include <linux/virtio_ring.h>
#include <sys/ioctl.h>

#include "hypervisor/engine/native/devices/vhost/vhost_kernel.h"
#include "hypervisor/vm/hardware/card.h"

enum { QUEUES = 2 }; // what comes in, what goes out

#define BIT(feature) (UINT64_C(1) << (feature))

// Of the rings and the packets' headers: vhost has to know them.
static const uint64_t vhost_features = BIT(VIRTIO_F_VERSION_1) | BIT(VIRTIO_NET_F_MRG_RXBUF) |
                                       BIT(VIRTIO_RING_F_INDIRECT_DESC) |
                                       BIT(VIRTIO_RING_F_EVENT_IDX);
// Checksums and large packets: between the guest and the tap device.
static const uint64_t tap_features = BIT(VIRTIO_NET_F_CSUM) | BIT(VIRTIO_NET_F_HOST_TSO4) |
                                     BIT(VIRTIO_NET_F_HOST_TSO6) | BIT(VIRTIO_NET_F_GUEST_CSUM) |
                                     BIT(VIRTIO_NET_F_GUEST_TSO4) | BIT(VIRTIO_NET_F_GUEST_TSO6);

bool vhost_net_own(const struct card_files *files, uint64_t *features)
{
    uint64_t known = 0;
    for (unsigned i = 0; i < files->count; i++) {
        if (!vhost_kernel_own(files->vhosts[i], &known))
            return false;
    }
    *features |= (known & vhost_features) | tap_features;
    return true;
}

// The kernel refuses large packets without checksum offload.
bool vhost_net_set_offloads(const struct card_files *files, uint64_t features)
{
    unsigned long offload = TUN_F_CSUM;
    if ((features & BIT(VIRTIO_NET_F_GUEST_TSO4)) != 0)
        offload |= TUN_F_TSO4;
    if ((features & BIT(VIRTIO_NET_F_GUEST_TSO6)) != 0)
        offload |= TUN_F_TSO6;
    if ((features & BIT(VIRTIO_NET_F_GUEST_CSUM)) == 0)
        offload = 0;
    return ioctl(files->taps[0], TUNSETOFFLOAD, offload) == 0;
}

bool vhost_net_start(const struct card_files *files, unsigned pair, uint64_t features,
                     const struct virtio_queue queues[2], const struct guest_ram *ram)
{
    int vhost = files->vhosts[pair];
    bool is_good = vhost_kernel_begin(vhost, features & vhost_features, ram);
    for (unsigned i = 0; i < QUEUES && is_good; i++) {
        struct vhost_vring_file tap = {i, files->taps[pair]};
        is_good = !queues[i].is_enabled || (vhost_kernel_start_ring(vhost, i, &queues[i], ram) &&
                                            ioctl(vhost, VHOST_NET_SET_BACKEND, &tap) == 0);
    }
    return is_good;
}

void vhost_net_stop(const struct card_files *files, unsigned pair, struct virtio_queue queues[2])
{
    for (unsigned i = 0; i < QUEUES; i++) {
        struct vhost_vring_file nobody = {i, -1};
        ioctl(files->vhosts[pair], VHOST_NET_SET_BACKEND, &nobody);
        if (queues[i].is_enabled)
            queues[i].next = vhost_kernel_next(files->vhosts[pair], i);
    }
}
