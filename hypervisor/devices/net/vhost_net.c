// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/net/vhost_net.h"

#include <errno.h>
#include <linux/if_tun.h>
#include <linux/vhost.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <linux/virtio_net.h>
#include <linux/virtio_ring.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/text.h"
#include "hypervisor/devices/vhost/vhost_kernel.h"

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

// --- the tap device ------------------------------------------------------------------------------

// What the guest takes as it is.
static int set_offload(int tap, uint64_t features)
{
    unsigned long offload = 0;
    if ((features & BIT(VIRTIO_NET_F_GUEST_CSUM)) != 0)
        offload |= TUN_F_CSUM;
    if ((features & BIT(VIRTIO_NET_F_GUEST_TSO4)) != 0)
        offload |= TUN_F_TSO4;
    if ((features & BIT(VIRTIO_NET_F_GUEST_TSO6)) != 0)
        offload |= TUN_F_TSO6;
    return ioctl(tap, TUNSETOFFLOAD, offload);
}

// --- work ----------------------------------------------------------------------------------------

static bool start_ring(const struct vhost_net *net, unsigned index,
                       const struct virtio_queue *queue)
{
    struct vhost_vring_file tap = {index, net->files.tap};
    return vhost_kernel_start_ring(net->files.vhost, index, queue, net->ram) &&
           ioctl(net->files.vhost, VHOST_NET_SET_BACKEND, &tap) == 0;
}

static void on_stop(void *context)
{
    struct vhost_net *net = context;
    for (unsigned i = 0; i < QUEUES; i++) {
        struct vhost_vring_file nobody = {i, -1};
        ioctl(net->files.vhost, VHOST_NET_SET_BACKEND, &nobody); // waits for what is under way
        net->pci.queues[i].next = vhost_kernel_next(net->files.vhost, i);
    }
}

static bool on_start(void *context, uint64_t features, const struct virtio_queue *queues,
                     unsigned count)
{
    struct vhost_net *net = context;
    bool is_good = set_offload(net->files.tap, features) == 0 &&
                   vhost_kernel_begin(net->files.vhost, features & vhost_features, net->ram);
    for (unsigned i = 0; i < count && is_good; i++)
        is_good = !queues[i].is_enabled || start_ring(net, i, &queues[i]);
    if (!is_good)
        on_stop(net);
    return is_good;
}

// --- life ----------------------------------------------------------------------------------------

static bool fail(struct vhost_net *net, const char *what, struct text *why)
{
    text_add(why, "cannot set up a NIC: %s: %s", what, strerror(errno));
    card_close(&net->files);
    return false;
}

bool vhost_net_init(struct vhost_net *net, const struct card_files *files,
                    const uint8_t mac[CARD_MAC_BYTES], const struct virtio_place *place,
                    struct text *why)
{
    struct virtio_net_config config = {0};
    uint64_t known = 0;
    *net = (struct vhost_net){.files = *files, .ram = place->ram};
    net->work = (struct virtio_work){net, on_start, on_stop, NULL};
    if (!vhost_kernel_own(files->vhost, &known))
        return fail(net, "vhost-net setup failed", why);
    memcpy(config.mac, mac, sizeof(config.mac));
    struct virtio_kind kind = {
        .id = VIRTIO_ID_NET,
        .class_code = CARD_PCI_CLASS,
        .features = (known & vhost_features) | tap_features | BIT(VIRTIO_NET_F_MAC),
        .queue_count = QUEUES,
        .config = (const uint8_t *)&config,
        .config_bytes = sizeof(config),
    };
    if (virtio_pci_init(&net->pci, place, &kind, &net->work))
        return true;
    virtio_pci_deinit(&net->pci);
    return fail(net, "cannot create its queues", why);
}

void vhost_net_deinit(struct vhost_net *net)
{
    virtio_pci_deinit(&net->pci);
    card_close(&net->files);
}
