// SPDX-License-Identifier: Apache-2.0
// A virtio disk while its VM has a standby, and until its cache is empty afterwards. It has its own
// connection to the back end, which lasts whatever the guest's driver does.
//
//   guest ─► block_queues.h ─► write_cache.h ─► vhost_user_driver.h ─► lunfsd
//
// The lock of the machine's devices is held by whoever calls these functions.
#pragma once

#include "hypervisor/engine/channel/vhost_user_driver.h"
#include "hypervisor/engine/native/devices/cache/block_queues.h"
#include "hypervisor/engine/native/devices/cache/write_cache.h"

struct cached_disk {
    const char *path; // of the back end's socket
    struct vhost_user_driver driver;
    struct write_cache cache;
    struct block_queues queues; // the caller starts and stops them
};

// It is not connected yet. NULL with errno.
struct cached_disk *cached_disk_new(struct virtio_pci *device, struct cache_image *image,
                                    const char *path);
void cached_disk_free(struct cached_disk *disk); // NULL: nothing

// When `queues.news` is readable or the gate lets more through; now and then without a connection.
void cached_disk_work(struct cached_disk *disk);
// Whether draining would come to an end. It does not if the guest has stopped the device with open
// requests, and may continue it; or while a request is open that the last attempt has waited for.
bool cached_disk_can_drain(const struct cached_disk *disk);
// Stops taking new requests, or takes them again. True: none is open.
bool cached_disk_drain(struct cached_disk *disk, bool drains);
