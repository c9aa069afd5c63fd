// SPDX-License-Identifier: Apache-2.0
// A network card whose frames the machine's own thread carries: to passt, or to a tap device on a
// host without vhost-net. One frame waits in either direction; the rest stays in the guest's ring
// or the host's queue. No offloads.
//
//   the guest, a tap device   │ header of virtio, 12 │ frame │
//   passt                                │ length, 4 │ frame │   big-endian, in a stream
#pragma once

#include <linux/virtio_net.h>

#include "hypervisor/devices/net/card.h"
#include "hypervisor/devices/virtio/virtio_served.h"

struct virtio_net_frame {
    size_t at, end; // of `bytes`: what is still to be read, or written
    uint8_t bytes[sizeof(struct virtio_net_hdr_v1) + 65550];
};

struct virtio_net {
    struct virtio_served served;
    struct card_files files;
    bool is_stream;
    int news; // to be polled: virtio_net_work has something to do
    struct virtio_net_frame *in, *out;
};

// Puts the card on the bus; the files are its own from now on. False with one sentence in `why`,
// and nothing is left, nor open.
bool virtio_net_init(struct virtio_net *net, const struct card_files *files,
                     const uint8_t mac[CARD_MAC_BYTES], const struct virtio_place *place,
                     struct text *why);
void virtio_net_deinit(struct virtio_net *net);
// Under the lock of the machine's devices.
void virtio_net_work(struct virtio_net *net);
