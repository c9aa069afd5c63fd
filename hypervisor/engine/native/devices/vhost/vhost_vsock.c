// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/vhost/vhost_vsock.h"

#include <errno.h>
#include <linux/vhost.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <linux/virtio_ring.h>
#include <linux/virtio_vsock.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/engine/native/devices/vhost/vhost_kernel.h"
#include "hypervisor/errors/codes.h"

// What comes in, what goes out; and events, of which there are none before a guest is moved.
enum { CARRIED = 2, QUEUES = 3, CLASS_OTHER = 0x078000 };

#define BIT(feature) (UINT64_C(1) << (feature))

static const uint64_t ring_features =
    BIT(VIRTIO_F_VERSION_1) | BIT(VIRTIO_RING_F_INDIRECT_DESC) | BIT(VIRTIO_RING_F_EVENT_IDX);

static void on_stop(void *context)
{
    struct vhost_vsock *vsock = context;
    int stops = 0;
    ioctl(vsock->vhost, VHOST_VSOCK_SET_RUNNING, &stops); // waits for what is under way
    for (unsigned i = 0; i < CARRIED; i++)
        vsock->pci.queues[i].next = vhost_kernel_next(vsock->vhost, i);
}

static bool on_start(void *context, uint64_t features, const struct virtio_queue *queues,
                     unsigned count)
{
    const struct vhost_vsock *vsock = context;
    int runs = 1;
    bool is_good = vhost_kernel_begin(vsock->vhost, features & ring_features, vsock->ram);
    for (unsigned i = 0; i < CARRIED && i < count && is_good; i++)
        is_good = vhost_kernel_start_ring(vsock->vhost, i, &queues[i], vsock->ram);
    return is_good && ioctl(vsock->vhost, VHOST_VSOCK_SET_RUNNING, &runs) == 0;
}

static bool fail(struct vhost_vsock *vsock, uint32_t cid, struct text *why)
{
    if (errno == EADDRINUSE)
        text_fail(
            why, CODE_SETTING,
            "vsock context ID %u is in use by another VM on this host; choose another with --vsock",
            cid);
    else
        text_fail(why, CODE_HOST_RESOURCES, "cannot create the vsock device: %s", strerror(errno));
    close(vsock->vhost);
    return false;
}

bool vhost_vsock_init(struct vhost_vsock *vsock, uint32_t cid, const struct virtio_place *place,
                      struct text *why)
{
    const struct virtio_vsock_config config = {.guest_cid = cid};
    uint64_t known = 0, number = cid;
    *vsock = (struct vhost_vsock){.ram = place->ram};
    vsock->work = (struct virtio_work){vsock, on_start, on_stop, NULL};
    vsock->vhost = vhost_kernel_open("/dev/vhost-vsock", "vhost_vsock", why);
    if (vsock->vhost < 0)
        return false;
    if (!vhost_kernel_own(vsock->vhost, &known) ||
        ioctl(vsock->vhost, VHOST_VSOCK_SET_GUEST_CID, &number) != 0)
        return fail(vsock, cid, why);
    const struct virtio_kind kind = {
        .id = VIRTIO_ID_VSOCK,
        .class_code = CLASS_OTHER,
        .features = known & ring_features,
        .queue_count = QUEUES,
        .config = (const uint8_t *)&config,
        .config_bytes = sizeof(config),
    };
    if (virtio_pci_init(&vsock->pci, place, &kind, &vsock->work))
        return true;
    virtio_pci_deinit(&vsock->pci);
    return fail(vsock, cid, why);
}

void vhost_vsock_deinit(struct vhost_vsock *vsock)
{
    virtio_pci_deinit(&vsock->pci);
    close(vsock->vhost);
}
