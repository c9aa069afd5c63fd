// SPDX-License-Identifier: Apache-2.0
// A virtio device on the PCI bus, modern only (virtio 1.2, 4.1): what the guest's driver
// negotiates, where it has put its queues, and when they are started. Who does the device's work
// stands behind struct virtio_work; the guest wakes it, and it the guest, through eventfds of KVM:
// nothing of ours runs between them.
//
//   driver ─► features, queues ─► DRIVER_OK ─► start ── kick ◄── notify ── guest
//                                              stop      call ──► msix ───►
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/output_gate.h"
#include "hypervisor/engine/native/devices/pci/msix.h"
#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/engine/native/devices/virtio/virtio_intx.h"

enum { VIRTIO_QUEUES_MAX = 32, VIRTIO_QUEUE_SIZE_MAX = 256, VIRTIO_CONFIG_BYTES_MAX = 256 };

struct cache_image;
struct device_state;
struct guest_ram;

// Where a device is put.
struct virtio_place {
    int machine; // what KVM_CREATE_VM gave
    struct pci *pci;
    struct interrupts *interrupts;
    const struct guest_ram *ram;
    struct output_gate *gate;   // may be NULL
    struct cache_image *caches; // of the disks, by their slots
    unsigned slot;              // of the bus; 0: with those that always stay
    // The device has QEMU's subsystem ID, and works only while it is a bus master. Before that
    // level it stops when the guest clears that bit, but a driver need not have set it.
    bool is_level_3;
};

struct virtio_queue {
    uint16_t size;
    uint8_t is_enabled;
    uint64_t descriptors, available, used; // addresses of the guest, unchecked
    uint16_t next;                         // where who works on it goes on; `stop` sets it
    int kick, call;                        // eventfds
};

struct virtio_work {
    void *context;
    // The driver's features are `features`; enabled queues may be used from now on. False: what the
    // guest has set up makes no sense, and the device must be reset.
    bool (*start)(void *context, uint64_t features, const struct virtio_queue *queues,
                  unsigned count);
    void (*stop)(void *context); // when it returns no queue is touched any more
    // The driver has written to the device's configuration. NULL: it may not.
    void (*configured)(void *context);
    // At a checkpoint: sets each queue's `next` to the first request that is not answered, and
    // continues. NULL: there is nothing to set.
    void (*note_progress)(void *context);
    void (*reset)(void *context); // the driver wants none of its requests any more; may be NULL
};

struct virtio_pci {
    int machine; // for ioeventfds
    struct pci *bus;
    struct pci_device pci;
    struct msix msix;
    struct virtio_intx intx;
    uint8_t msix_at;                         // in the configuration
    uint64_t notified_at[VIRTIO_QUEUES_MAX]; // where the kicks are connected; 0: nowhere
    const struct virtio_work *work;
    struct output_gate *gate; // its state changes only while the device rests, or to open
    uint64_t offered, accepted;
    uint32_t offered_select, accepted_select;
    uint16_t queue_select;
    uint8_t status;
    bool is_started;
    bool is_resting; // whatever the driver has said
    bool is_level_3, was_master;
    bool is_barred; // from the guest's memory, because it is no bus master
    unsigned queue_count;
    struct virtio_queue queues[VIRTIO_QUEUES_MAX];
    uint8_t config[VIRTIO_CONFIG_BYTES_MAX];
    uint8_t config_generation;
    unsigned written_first, written_end; // of `config`: what the driver writes
    int config_call;                     // an eventfd: `config` or `status` has changed
};

struct virtio_kind {
    uint16_t id; // VIRTIO_ID_*
    uint32_t class_code;
    uint64_t features; // of the device; the transport adds its own
    unsigned queue_count;
    const uint8_t *config;
    unsigned config_bytes;
    unsigned written_first, written_end; // of `config`: what the driver may write
};

// Puts the device on the bus. False: no eventfds are left.
bool virtio_pci_init(struct virtio_pci *device, const struct virtio_place *place,
                     const struct virtio_kind *kind, const struct virtio_work *work);
// The guest does not run meanwhile: the device's work rests for a moment, and goes on where it was,
// here or where it was loaded. Behind a closed gate it is saved without a rest.
void virtio_pci_state(struct virtio_pci *device, struct device_state *state);
// Between the two the device touches nothing of the guest's memory, and what it was asked for
// waits.
void virtio_pci_rest(struct virtio_pci *device);
void virtio_pci_wake(struct virtio_pci *device);
// Interrupts that were on their way, or masked, are in no state: the driver is told to look at all.
void virtio_pci_call_all(const struct virtio_pci *device);
// Takes it from the bus; the guest may run.
void virtio_pci_deinit(struct virtio_pci *device);
// The device says something else of itself from now on, and that it does.
void virtio_pci_set_config(struct virtio_pci *device, unsigned offset, const void *bytes,
                           unsigned size);
// The device cannot go on with what the guest has set up; it says so until it is reset.
void virtio_pci_break(struct virtio_pci *device);
