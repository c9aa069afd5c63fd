// SPDX-License-Identifier: Apache-2.0
// A network card on a tap device, whose packets the host's kernel carries (vhost-net): nothing of
// ours runs between the guest and the bridge that the tap device is on.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/devices/virtio_pci.h"

enum { VHOST_NET_MAC_BYTES = 6 };

struct guest_ram;
struct text;

struct vhost_net_options {
    const char *tap; // the name of a device that is there
    uint8_t mac[VHOST_NET_MAC_BYTES];
};

// Only who has the host's rights can open these; the process whose guest has the card need not.
struct vhost_net_files {
    int tap, vhost; // -1: not open
};

struct vhost_net {
    struct vhost_net_files files;
    const struct guest_ram *ram;
    struct virtio_work work;
    struct virtio_pci pci;
};

// 02:12:34:56:78:9a, of one card. False if it is anything else.
bool vhost_net_parse_mac(const char *text, uint8_t mac[VHOST_NET_MAC_BYTES]);
void vhost_net_add_mac(struct text *text, const uint8_t mac[VHOST_NET_MAC_BYTES]);
// `tap`: the name of a device that is there. False with one sentence in `why`, and nothing is open.
bool vhost_net_open(struct vhost_net_files *files, const char *tap, struct text *why);
void vhost_net_close(struct vhost_net_files *files);
// Puts the card on the bus; the files are its own from now on. False with one sentence in `why`,
// and nothing is left, nor open.
bool vhost_net_init(struct vhost_net *net, const struct vhost_net_files *files,
                    const uint8_t mac[VHOST_NET_MAC_BYTES], const struct virtio_place *place,
                    struct text *why);
void vhost_net_deinit(struct vhost_net *net);
