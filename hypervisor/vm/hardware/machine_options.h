// SPDX-License-Identifier: Apache-2.0
// What an engine is to run: a VM's memory, vCPUs and devices, and what the supervisor has opened
// for them on this host.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "hypervisor/vm/hardware/card.h"
#include "hypervisor/vm/hardware/hardware.h"

struct machine_clock;
struct machine_part;

enum { GUEST_RAM_PAGE_BYTES = 4096, GUEST_RAM_VIDEO_BYTES = 16 << 20 };

// Of the host. Without CAP_SYS_ADMIN transparent huge ones need "advise" in
// /sys/kernel/mm/transparent_hugepage/shmem_enabled, or are small ones; hugetlb's 2 MiB come from
// the pool vm.nr_hugepages, all at the start. Those of KSM are small and private, and the host may
// merge equal ones.
enum guest_pages { GUEST_PAGES_THP, GUEST_PAGES_SMALL, GUEST_PAGES_KSM, GUEST_PAGES_HUGETLB };
extern const char *const guest_pages_names[];
bool guest_pages_parse(const char *text, enum guest_pages *pages); // NULL is none

#define BOOT_FIRMWARE "/usr/share/seabios/bios-256k.bin" // of Debian's package seabios

struct boot_options {
    const char *kernel; // NULL: the firmware looks for one on the disks
    const char *initrd; // NULL: none
    const char *command_line;
    const char *firmware;  // NULL: BOOT_FIRMWARE
    const char *uefi_code; // NULL, or what is used in place of `firmware`
};

enum { VIRTIO_CONSOLE_PORTS_MAX = 3 };

struct virtio_console_options {
    const char *name; // in the guest; NULL: there is no such port, and none behind it
    const char *path; // of the socket
};

// 0 to 2 are the hypervisor and the host.
enum { VHOST_VSOCK_CID_MIN = 3 };
#define VHOST_VSOCK_CID_MAX (UINT32_MAX - 1)

enum {
    MACHINE_VCPUS_MAX = 64,
    MACHINE_DISKS_MAX = HARDWARE_DISKS_MAX,
    MACHINE_CARDS_MAX = 8,
    // Where they stand on the PCI bus: each has a slot of its own, and can come and go.
    MACHINE_DISK_SLOT = 8,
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
    MACHINE_FILE_MEMORY, // of a lost standby, for one that catches up
    MACHINE_FILES
};

enum { MACHINE_CDROMS_MAX = 2, MACHINE_CDROM_SOCKETS = 2, ATAPI_BLOCK_BYTES = 2048 };

struct machine_cdrom {
    bool is_present;
    const char *file; // of its medium; NULL: the drive is empty
    // Set by the supervisor:
    uint64_t medium;                            // tells one medium from another; 0: there is none
    const char *sockets[MACHINE_CDROM_SOCKETS]; // of vhost-user-blk
    unsigned socket;                            // the one that has the medium
};

struct machine_options {
    const char *name;          // of the VM, for messages; set by the supervisor
    uint64_t memory_bytes;     // machine_can_have_memory
    uint64_t memory_max_bytes; // that it may get while it runs; 0: no more than it has
    enum guest_pages pages;
    unsigned vcpu_count; // 1 to MACHINE_VCPUS_MAX
    struct boot_options boot;
    struct hardware hardware;
    struct machine_clock *clock; // NULL: the RTC starts at UTC, and nothing is kept of it
    const struct machine_part *const *parts; // the engine's; ends with NULL, or is NULL
    int files[MACHINE_FILES];                // 0: none
    // Sockets of vhost-user-blk by slot, also for disks that come later (machine_disk_slot).
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    uint8_t disk_slots[MACHINE_DISKS_MAX]; // of the PCI bus (pci_places.h); 0: none is recorded
    struct machine_cdrom cdroms[MACHINE_CDROMS_MAX]; // the second only beside the first, on QEMU
    struct card_options cards[MACHINE_CARDS_MAX];
    unsigned card_count;
    // For each empty slot of a NIC, the MAC address of the last one in it, or zeroes.
    uint8_t former_cards[MACHINE_CARDS_MAX][CARD_MAC_BYTES];
    uint32_t vsock_cid; // of the guest's sockets; 0: it has none
    struct virtio_console_options ports[VIRTIO_CONSOLE_PORTS_MAX];
    // Not NULL: it does not boot, it arrives, and its disks are at the sockets of their slots.
    const struct machine_slots *arrives;
    bool is_lazy;         // ... and goes on before its memory is there, where that can be
    bool stands_by;       // ... as a standby, which may wait for months
    bool expects_standby; // it is fault tolerant
    bool is_unconfined;   // the process keeps its rights
};

// On the compact engine an AHCI disk leaves its slot empty, and has only the socket of that.
static inline unsigned machine_disk_slot(const struct machine_options *options, unsigned index)
{
    if (options->arrives != NULL)
        return options->arrives->disks[index];
    return options->disk_slots[index] != 0 ? options->disk_slots[index] : MACHINE_DISK_SLOT + index;
}

static inline unsigned machine_card_slot(const struct machine_options *options, unsigned index)
{
    if (options->arrives != NULL)
        return options->arrives->cards[index];
    return options->cards[index].slot != 0 ? options->cards[index].slot : MACHINE_CARD_SLOT + index;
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

// What the guest was told as the MTU of that card on another host, or 0.
static inline unsigned machine_guest_mtu(const struct machine_options *options, unsigned card)
{
    return options->arrives != NULL ? options->arrives->card_mtus[card] : 0;
}

// Creates the tap devices that are missing on bridges, so that they outlast the VM process. The
// process tries again for those that fail here, and reports the reason.
void machine_hold_cards(struct machine_options *options);
