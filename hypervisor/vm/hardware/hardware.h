// SPDX-License-Identifier: Apache-2.0
// The hardware of a VM besides its memory, vCPU count, disks and NICs. A zeroed member has its
// default, so a zeroed struct is the hardware of a description that names none of this.
// hypervisor/vm/vm_settings.c has the names of the members in vm.json and on the command line.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// The level selects what every VM has: the board, and the features of its virtio devices. A level
// never changes, because guests and saved states depend on it.
enum { HARDWARE_LEVEL_LATEST = 3 };

enum { HARDWARE_UUID_BYTES = 16, HARDWARE_GENERATION_BYTES = 16, HARDWARE_DISKS_MAX = 16 };

enum hardware_engine { HARDWARE_ENGINE_COMPACT, HARDWARE_ENGINE_QEMU };
enum hardware_clock { HARDWARE_CLOCK_UTC, HARDWARE_CLOCK_LOCAL };
enum hardware_uefi { HARDWARE_UEFI_OFF, HARDWARE_UEFI_ON, HARDWARE_UEFI_SECURE };
enum hardware_display { HARDWARE_DISPLAY_NONE, HARDWARE_DISPLAY_VGA };

enum hardware_bus {
    HARDWARE_BUS_VIRTIO,
    HARDWARE_BUS_AHCI,
    // Only QEMU has these:
    HARDWARE_BUS_VIRTIO_SCSI,
    HARDWARE_BUS_PVSCSI,
    HARDWARE_BUS_LSI,
    HARDWARE_BUS_LSI_SAS,
    HARDWARE_BUS_NVME,
    HARDWARE_BUSES
};

// The CPU baseline. The default is that of the volume.
enum hardware_cpu {
    HARDWARE_CPU_DEFAULT,
    HARDWARE_CPU_HOST,
    HARDWARE_CPU_V2,
    HARDWARE_CPU_V3,
    HARDWARE_CPU_V4,
    HARDWARE_CPU_COMMON,
};

enum { CPU_FEATURE_WORDS = 28 };
enum { HARDWARE_PASSED_MAX = 8, HARDWARE_PASSED_NAME_BYTES = 32 };

// A set of CPU features (hypervisor/vm/hardware/cpu_features.h).
struct cpu_features {
    unsigned baseline; // enum hardware_cpu, from which the set was made; 0: there is no set
    unsigned address_bits;
    char vendor[13];
    uint32_t words[CPU_FEATURE_WORDS];
};

// What a VM may use of its host. 0: no limit.
struct hardware_limits {
    unsigned cpu_percent; // of one CPU of the host, for the whole VM
    unsigned disk_iops;   // of each disk, as the next
    uint64_t disk_bytes_per_s;
    uint64_t nic_bytes_per_s; // of each NIC, in each direction
};

struct hardware {
    unsigned level;  // 0 is 1
    unsigned engine; // enum hardware_engine
    // The version of QEMU's machine type, as 702 for pc-q35-7.2; 0: the oldest that lunvm supports.
    unsigned machine_type;

    // Processors
    unsigned sockets, cores, threads; // 0: derived from the vCPU count
    unsigned vcpus_max;               // that it may get while it runs; 0: no more than it has
    unsigned has_nested, has_pmu, has_hyperv;
    unsigned cpu;                     // enum hardware_cpu
    struct cpu_features cpu_features; // of the baseline (hypervisor/manage/host/cpu_baseline.h)

    // Pass-through: names that each host maps to its devices (hypervisor/vm/passthrough)
    char passed[HARDWARE_PASSED_MAX][HARDWARE_PASSED_NAME_BYTES];
    unsigned passed_count;

    // Board
    unsigned clock;                    // enum hardware_clock
    uint8_t uuid[HARDWARE_UUID_BYTES]; // in the order of its text
    // The VM generation ID as it is in the guest's memory. Not a setting: the supervisor sets it
    // (hypervisor/vm/files/vm_generation.h).
    uint8_t generation[HARDWARE_GENERATION_BYTES];

    // Drives
    uint8_t disk_buses[HARDWARE_DISKS_MAX]; // enum hardware_bus of each disk, by its index
    unsigned boots_cdrom_first;
    unsigned has_small_sectors; // a disk's physical sector is its logical one, not 4096 bytes
    unsigned disk_shares;       // I/O shares of each disk; 0: normal

    // Firmware
    unsigned uefi; // enum hardware_uefi
    unsigned has_tpm;

    // Screen, keyboard and pointer
    unsigned display; // enum hardware_display

    struct hardware_limits limits;
};

static inline bool hardware_has_level(const struct hardware *hardware, unsigned level)
{
    return level <= 1 || hardware->level >= level;
}

// The last bus applies to all further disks.
static inline enum hardware_bus hardware_disk_bus(const struct hardware *hardware, unsigned index)
{
    return hardware->disk_buses[index < HARDWARE_DISKS_MAX ? index : HARDWARE_DISKS_MAX - 1];
}

static inline bool hardware_is_ahci_disk(const struct hardware *hardware, unsigned index)
{
    return hardware_disk_bus(hardware, index) == HARDWARE_BUS_AHCI;
}
