// SPDX-License-Identifier: Apache-2.0
// A virtual machine, from its parts to its end.
//
//   thread of each processor ─► KVM_RUN ─► a port ─► port_bus ─► serial, rtc, power
//                                     │ memory of a device ─► pci ─► virtio_pci
//   the caller's thread      ─► what is typed ─► serial
//   another process          ─► I/O of the disks, on the guest's memory
//   the host's kernel        ─► packets, the same way
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/hardware.h"
#include "hypervisor/engine/native/devices/net/card.h"
#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/engine/native/devices/virtio/virtio_console.h"

struct machine_clock;
struct machine_part;
struct text;

enum {
    MACHINE_VCPUS_MAX = 64,
    MACHINE_DISKS_MAX = 16,
    MACHINE_CARDS_MAX = 8,
    // Where they stand on the PCI bus: each has a slot of its own, and can come and go.
    MACHINE_DISK_SLOT = PCI_SLOT_FIRST,
    MACHINE_CARD_SLOT = MACHINE_DISK_SLOT + MACHINE_DISKS_MAX,
    MACHINE_SLOTS_END = MACHINE_CARD_SLOT + MACHINE_CARDS_MAX,
};

#define MACHINE_MEMORY_BYTES_MIN  (UINT64_C(64) << 20)
#define MACHINE_MEMORY_BYTES_MAX  (UINT64_C(1) << 40)
#define MACHINE_MEMORY_BYTES_STEP (UINT64_C(2) << 20)

static inline bool machine_can_have_memory(uint64_t bytes)
{
    return bytes >= MACHINE_MEMORY_BYTES_MIN && bytes <= MACHINE_MEMORY_BYTES_MAX &&
           bytes % MACHINE_MEMORY_BYTES_STEP == 0;
}

// Where disks and cards stand, in their order.
struct machine_slots {
    uint8_t disks[MACHINE_DISKS_MAX], cards[MACHINE_CARDS_MAX];
    uint16_t card_mtus[MACHINE_CARDS_MAX]; // that the guest has taken from a bridge; else 0
    uint32_t video_address;                // of the frame buffer when the move began, or 0
};

// Descriptors that the supervisor opens for the machine's parts, and its process inherits.
enum machine_file {
    MACHINE_FILE_VARIABLES,
    MACHINE_FILE_TPM,
    MACHINE_FILE_TPM_COMMANDS,
    MACHINE_FILE_TPM_CONTROL,
    MACHINE_FILE_SCREEN,
    MACHINE_FILE_INPUT,
    MACHINE_FILES
};

enum { MACHINE_CDROM_SOCKETS = 2 };

struct machine_cdrom {
    bool is_present;
    const char *file; // of its medium; NULL: the drive is empty
    // Set by the supervisor:
    uint64_t medium;                            // tells one medium from another; 0: there is none
    const char *sockets[MACHINE_CDROM_SOCKETS]; // of vhost-user-blk
    unsigned socket;                            // the one that has the medium
};

struct machine_options {
    uint64_t memory_bytes;     // machine_can_have_memory
    uint64_t memory_max_bytes; // that it may get while it runs; 0: no more than it has
    enum guest_pages pages;
    unsigned vcpu_count; // 1 to MACHINE_VCPUS_MAX
    struct boot_options boot;
    struct hardware hardware;
    struct machine_clock *clock; // NULL: the RTC starts at UTC, and nothing is kept of it
    const struct machine_part *const *parts; // that it may have; ends with NULL, or is NULL
    int files[MACHINE_FILES];                // 0: none
    // Sockets of vhost-user-blk; those behind the first `disk_count` are for disks that come later.
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    struct machine_cdrom cdrom;
    struct card_options cards[MACHINE_CARDS_MAX];
    unsigned card_count;
    uint32_t vsock_cid; // of the guest's sockets
                        // (hypervisor/engine/native/devices/vhost/vhost_vsock.h); 0: it has none
    struct virtio_console_options ports[VIRTIO_CONSOLE_PORTS_MAX];
    // Not NULL: it does not boot, it arrives (hypervisor/engine/native/machine/machine_move.h), and
    // its disks are at the sockets of their slots.
    const struct machine_slots *arrives;
    bool is_lazy;       // ... and goes on before its memory is there, where that can be
    bool is_unconfined; // the process keeps its rights
                        // (hypervisor/engine/native/machine/confinement.h)
};

enum machine_end {
    MACHINE_OFF,    // the guest has switched it off
    MACHINE_RESET,  // the guest wants it to begin again
    MACHINE_LEFT,   // Ctrl-] was typed
    MACHINE_FAILED, // `why` has one sentence, and then perhaps lines with a vCPU's registers
};

// An AHCI disk leaves its slot empty, and has only the socket of that.
static inline unsigned machine_disk_slot(const struct machine_options *options, unsigned index)
{
    return options->arrives != NULL ? options->arrives->disks[index] : MACHINE_DISK_SLOT + index;
}

// Of what it may get while it runs.
static inline uint64_t machine_spare_memory(const struct machine_options *options)
{
    return options->memory_max_bytes > options->memory_bytes
               ? options->memory_max_bytes - options->memory_bytes
               : 0;
}

static inline uint64_t machine_video_memory(const struct machine_options *options)
{
    return options->hardware.display == HARDWARE_DISPLAY_VGA ? GUEST_RAM_VIDEO_BYTES : 0;
}

static inline uint64_t machine_all_memory(const struct machine_options *options)
{
    return options->memory_bytes + machine_spare_memory(options) + machine_video_memory(options);
}

// Creates the tap devices that are missing on bridges, so that they outlast the VM process. The
// process tries again for those that fail here, and reports the reason.
void machine_hold_cards(struct machine_options *options);
// Makes the machine, runs it with its console on standard input and output, and takes it down. The
// process is confined from then on, and can make no other one. `channel`: its keeper's orders
// (hypervisor/engine/native/machine/orders.h); -1: it has none.
enum machine_end machine_run(const struct machine_options *options, int channel, struct text *why);
