// SPDX-License-Identifier: Apache-2.0
// Queues whose work the host's kernel does (Linux, include/uapi/linux/vhost.h): network cards, and
// sockets between the guest and the host. Nothing of ours runs between the guest and the kernel.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct guest_ram;
struct text;
struct virtio_queue;

// A device such as /dev/vhost-net. -1 with one sentence in `why`, which names the module to load.
int vhost_kernel_open(const char *path, const char *module, struct text *why);
// From now on the kernel works on this process's memory; *features is what it can do. False with
// errno.
bool vhost_kernel_own(int vhost, uint64_t *features);
// What the driver has chosen, of what the kernel has to know; and the guest's memory.
bool vhost_kernel_begin(int vhost, uint64_t features, const struct guest_ram *ram);
// Where the kernel has stopped in a ring that it does not work on any more.
uint16_t vhost_kernel_next(int vhost, unsigned index);
bool vhost_kernel_start_ring(int vhost, unsigned index, const struct virtio_queue *queue,
                             const struct guest_ram *ram);
