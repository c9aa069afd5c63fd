// SPDX-License-Identifier: Apache-2.0
// A disk that another process serves: `lunfs export`, or any back end of vhost-user-blk. It maps
// the guest's memory and does the I/O of the guest's queues; we tell it where these are.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/virtio/vhost_user.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

struct guest_ram;
struct text;

struct vhost_user_disk {
    const char *path; // of the socket
    int socket;       // -1: it is not there any more
    int news;         // of the other process: readable, vhost_user_disk_hear has something to do
    int its_news;     // its end
    const struct guest_ram *ram;
    struct bounce *bounce;      // NULL: the other process has the guest's own memory and queues
    int bounce_news;            // readable: vhost_user_disk_bounce has something to do
    struct cached_disk *cached; // not NULL: that has the connection and the queues
    struct virtio_work work;
    struct virtio_pci pci;
    uint64_t backend_features, protocol_features;
    uint64_t features; // of the guest's driver, if it has started the device
    bool is_started;
    bool has_small_sectors;
    bool waits_for_space;
    bool has_unanswered; // when its rings were stopped
    int inflight;        // the region's descriptor; -1: none
    struct vhost_user_inflight region;
};

// Connects, and puts the disk on the bus. False with one sentence in `why`, and nothing is left.
// `is_absent`: nobody serves it yet; its state says what it is, and it has the queues of `lunfs
// export`.
bool vhost_user_disk_init(struct vhost_user_disk *disk, const char *path, bool is_absent,
                          const struct virtio_place *place, struct text *why);
// Before the guest sees the disk: its physical sector is its logical one, whatever the back end
// says.
void vhost_user_disk_use_small_sectors(struct vhost_user_disk *disk);
// The other process has hung up, or has been gone for a while: goes on with the one that is there
// now; if there is none yet `socket` is -1. Standard error is told of both.
void vhost_user_disk_resume(struct vhost_user_disk *disk);
// `news` is readable: the disk may have grown, or found no space, or some again.
void vhost_user_disk_hear(struct vhost_user_disk *disk);
void vhost_user_disk_bounce(struct vhost_user_disk *disk);
// Whether the guest waits for no request just now.
bool vhost_user_disk_is_idle(const struct vhost_user_disk *disk);
// Of a disk that rests with no open request: `cached` serves it from now on, or no longer. It has
// no connection until vhost_user_disk_return. False with errno.
bool vhost_user_disk_begin_caching(struct vhost_user_disk *disk, struct cache_image *image);
void vhost_user_disk_end_caching(struct vhost_user_disk *disk);
// Of a disk that rests: hangs up. False: not all that the guest has asked for is answered or still
// in its rings, so the machine cannot go on elsewhere.
bool vhost_user_disk_leave(struct vhost_user_disk *disk);
// Connects with whoever serves it now, if somebody does.
void vhost_user_disk_return(struct vhost_user_disk *disk);
void vhost_user_disk_state(struct vhost_user_disk *disk, struct device_state *state);
void vhost_user_disk_deinit(struct vhost_user_disk *disk);
