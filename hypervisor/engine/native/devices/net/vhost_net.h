// SPDX-License-Identifier: Apache-2.0
// One pair of a virtio NIC's queues, whose packets the host's kernel carries (vhost-net): nothing
// of ours runs between the guest and the bridge that the tap device is on.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

struct card_files;

// Takes all vhost devices of `files`, and adds to `features` what they can do. False with errno.
bool vhost_net_own(const struct card_files *files, uint64_t *features);
// Which of VIRTIO_NET_F_GUEST_* the guest accepts. False with errno.
bool vhost_net_set_offloads(const struct card_files *files, uint64_t features);
// `queues` are the pair's receive and transmit queue. After a failure the pair must be stopped.
bool vhost_net_start(const struct card_files *files, unsigned pair, uint64_t features,
                     const struct virtio_queue queues[2], const struct guest_ram *ram);
// Waits for packets that are under way, and records where the queues continue.
void vhost_net_stop(const struct card_files *files, unsigned pair, struct virtio_queue queues[2]);
