// SPDX-License-Identifier: Apache-2.0
// A network card on a tap device, whose packets the host's kernel carries (vhost-net): nothing of
// ours runs between the guest and the bridge that the tap device is on.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/devices/net/card.h"
#include "hypervisor/devices/virtio/virtio_pci.h"

struct guest_ram;
struct text;

struct vhost_net {
    struct card_files files;
    const struct guest_ram *ram;
    struct virtio_work work;
    struct virtio_pci pci;
};

// Puts the card on the bus; the files are its own from now on. False with one sentence in `why`,
// and nothing is left, nor open.
bool vhost_net_init(struct vhost_net *net, const struct card_files *files,
                    const uint8_t mac[CARD_MAC_BYTES], const struct virtio_place *place,
                    struct text *why);
void vhost_net_deinit(struct vhost_net *net);
