// SPDX-License-Identifier: Apache-2.0
// All virtio devices of a machine: disks and network cards, whose work others do, and those that
// the machine's own thread serves. The lock of the machine's devices is held while the guest runs.
#pragma once

#include <poll.h>

#include "hypervisor/engine/native/devices/net/nic.h"
#include "hypervisor/engine/native/devices/vhost/vhost_user_disk.h"
#include "hypervisor/engine/native/devices/vhost/vhost_vsock.h"
#include "hypervisor/engine/native/devices/virtio/served_devices.h"
#include "hypervisor/engine/native/machine/machine.h"

enum { VIRTIO_DEVICES_FILES_MAX = 2 + 3 * MACHINE_DISKS_MAX + MACHINE_CARDS_MAX };

struct virtio_devices {
    struct virtio_place place;
    struct vhost_user_disk disks[MACHINE_DISKS_MAX];
    struct nic *cards[MACHINE_CARDS_MAX]; // NULL: the slot is empty
    bool is_level_2, has_small_sectors;
    unsigned announcements_left;
    uint64_t announce_at_ns; // of CLOCK_MONOTONIC
    uint32_t slots;          // of the PCI bus that have one of these, a bit each
    struct vhost_vsock vsock;
    bool has_vsock;
    bool lacks_disks; // they are still another machine's
    struct served_devices served;
};

// False with one sentence in `why`; what there is so far waits for virtio_devices_deinit.
bool virtio_devices_init(struct virtio_devices *devices, const struct machine_options *options,
                         const struct virtio_place *place,
                         const struct virtio_balloon_wires *balloon, struct text *why);
void virtio_devices_deinit(struct virtio_devices *devices); // one of zeros has nothing
// Into an empty slot (MACHINE_DISK_SLOT, MACHINE_CARD_SLOT), also while the guest runs. False with
// one sentence in `why`: the slot is still empty. The files are the device's in any case.
bool virtio_devices_add_disk(struct virtio_devices *devices, unsigned slot, const char *socket,
                             struct text *why);
bool virtio_devices_add_card(struct virtio_devices *devices, unsigned slot,
                             const struct card_options *card, const struct card_files *files,
                             struct text *why);
void virtio_devices_remove(struct virtio_devices *devices, unsigned slot); // which may be empty
// What to wait for; returns for how long at most, in ms: disks without a process are looked for
// again and again. -1: for ever.
int virtio_devices_list(const struct virtio_devices *devices,
                        struct pollfd files[VIRTIO_DEVICES_FILES_MAX]);
// Nobody serves one of the disks.
bool virtio_devices_lack_disk(const struct virtio_devices *devices);
void virtio_devices_work(struct virtio_devices *devices,
                         const struct pollfd files[VIRTIO_DEVICES_FILES_MAX]);

// --- when the machine moves ----------------------------------------------------------------------

// Of a disk or card; NULL: the slot is empty, or has an e1000.
struct virtio_pci *virtio_devices_in_slot(struct virtio_devices *devices, unsigned slot);
// As virtio_pci_rest and virtio_pci_wake, for all. Disks that were left are connected again.
void virtio_devices_rest(struct virtio_devices *devices);
void virtio_devices_wake(struct virtio_devices *devices);
// They rest. As vhost_user_disk_leave, for all.
bool virtio_devices_leave_disks(struct virtio_devices *devices);
// Awake on another host: drivers look for news, and switches learn where the cards are, which
// virtio_devices_work repeats a few times.
void virtio_devices_announce(struct virtio_devices *devices);

// --- with a standby ------------------------------------------------------------------------------

// As vhost_user_disk_is_idle, for all.
bool virtio_devices_are_idle(const struct virtio_devices *devices);
// They rest. Whether each disk has answered all that it had taken.
bool virtio_devices_are_answered(const struct virtio_devices *devices);
// Around a checkpoint: nothing writes to the guest's memory in between.
void virtio_devices_seal(struct virtio_devices *devices);
void virtio_devices_continue(struct virtio_devices *devices);
// The output gate lets more through.
void virtio_devices_release(struct virtio_devices *devices);
// They rest. All disks go through cached_disk.h from their next wake on, or none. False with errno.
bool virtio_devices_begin_caching(struct virtio_devices *devices);
void virtio_devices_end_caching(struct virtio_devices *devices);
// As those of cached_disk.h, for all.
bool virtio_devices_can_drain(const struct virtio_devices *devices);
bool virtio_devices_drain(struct virtio_devices *devices, bool drains);
// They rest. Drops the frames that have gathered for the NICs.
void virtio_devices_discard_input(struct virtio_devices *devices);
// The features that the NIC with this index offers; 0: there is none, or it is an e1000.
uint64_t virtio_devices_card_features(const struct virtio_devices *devices, unsigned index);
