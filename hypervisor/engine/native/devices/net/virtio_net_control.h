// SPDX-License-Identifier: Apache-2.0
// The commands of a virtio NIC's control queue (virtio 1.2, 5.1.6.5), for virtio_net.c.
#pragma once

#include "hypervisor/engine/native/devices/net/virtio_net.h"

static inline bool virtio_net_has(const struct virtio_net *net, unsigned feature)
{
    return (net->served.features >> feature & 1) != 0;
}

// Carries out one command. Returns how many bytes were written to the chain.
uint32_t virtio_net_control(struct virtio_net *net, const struct virtio_chain *chain);
// Undoes all commands.
void virtio_net_control_reset(struct virtio_net *net);
// Configures the tap device as the commands so far demand. False with errno.
bool virtio_net_control_apply(const struct virtio_net *net);
// Changes bits of the status field, without interrupting the guest.
void virtio_net_set_status(struct virtio_net *net, uint8_t bits, bool are_set);
