// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/vhost_net.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/vhost.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <linux/virtio_net.h>
#include <linux/virtio_ring.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "fs/base/text.h"
#include "hypervisor/devices/vhost_kernel.h"

enum { QUEUES = 2, CLASS_NETWORK = 0x020000 }; // what comes in, what goes out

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

static int open_tap(const char *name)
{
    struct ifreq wish = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
    int header_bytes = sizeof(struct virtio_net_hdr_v1);
    if (if_nametoindex(name) == 0) // else it would be made, without a bridge
        return -1;
    int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    strncpy(wish.ifr_name, name, sizeof(wish.ifr_name) - 1);
    if (tap < 0 ||
        (ioctl(tap, TUNSETIFF, &wish) == 0 && ioctl(tap, TUNSETVNETHDRSZ, &header_bytes) == 0))
        return tap;
    close(tap);
    return -1;
}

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

bool vhost_net_parse_mac(const char *text, uint8_t mac[VHOST_NET_MAC_BYTES])
{
    int length = 0;
    return sscanf(text, "%2hhx:%2hhx:%2hhx:%2hhx:%2hhx:%2hhx%n", &mac[0], &mac[1], &mac[2], &mac[3],
                  &mac[4], &mac[5], &length) == VHOST_NET_MAC_BYTES &&
           text[length] == '\0' && (mac[0] & 1) == 0;
}

void vhost_net_add_mac(struct text *text, const uint8_t mac[VHOST_NET_MAC_BYTES])
{
    text_add(text, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4], mac[5]);
}

// --- life ----------------------------------------------------------------------------------------

void vhost_net_close(struct vhost_net_files *files)
{
    if (files->tap >= 0)
        close(files->tap);
    if (files->vhost >= 0)
        close(files->vhost);
    *files = (struct vhost_net_files){-1, -1};
}

bool vhost_net_open(struct vhost_net_files *files, const char *tap, struct text *why)
{
    *files = (struct vhost_net_files){open_tap(tap), -1};
    if (files->tap < 0)
        text_add(why,
                 "%s: is no tap device that can be used (`ip tuntap add dev NAME mode tap` makes "
                 "one): %s",
                 tap, strerror(errno));
    else
        files->vhost = vhost_kernel_open("/dev/vhost-net", "vhost_net", why);
    if (files->vhost < 0)
        vhost_net_close(files);
    return files->vhost >= 0;
}

static bool fail(struct vhost_net *net, const char *what, struct text *why)
{
    text_add(why, "a network card: %s: %s", what, strerror(errno));
    vhost_net_close(&net->files);
    return false;
}

bool vhost_net_init(struct vhost_net *net, const struct vhost_net_files *files,
                    const uint8_t mac[VHOST_NET_MAC_BYTES], const struct virtio_place *place,
                    struct text *why)
{
    struct virtio_net_config config = {0};
    uint64_t known = 0;
    *net = (struct vhost_net){.files = *files, .ram = place->ram};
    net->work = (struct virtio_work){net, on_start, on_stop, NULL};
    if (!vhost_kernel_own(files->vhost, &known))
        return fail(net, "the host's kernel does not carry its packets", why);
    memcpy(config.mac, mac, sizeof(config.mac));
    struct virtio_kind kind = {
        .id = VIRTIO_ID_NET,
        .class_code = CLASS_NETWORK,
        .features = (known & vhost_features) | tap_features | BIT(VIRTIO_NET_F_MAC),
        .queue_count = QUEUES,
        .config = (const uint8_t *)&config,
        .config_bytes = sizeof(config),
    };
    if (virtio_pci_init(&net->pci, place, &kind, &net->work))
        return true;
    virtio_pci_deinit(&net->pci);
    return fail(net, "its queues cannot be made", why);
}

void vhost_net_deinit(struct vhost_net *net)
{
    virtio_pci_deinit(&net->pci);
    vhost_net_close(&net->files);
}
