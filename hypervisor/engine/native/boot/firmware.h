// SPDX-License-Identifier: Apache-2.0
// A machine that begins in firmware, as a PC does: SeaBIOS finds the disks and starts what is on
// them. It is told what the machine has through fw_cfg and the clock's memory.
//
//   the file ─► the end of the first 4 GiB, read only: where a processor begins
//            └► its last 256 KiB: below 1 MiB, where a PC's firmware works
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/endian.h"
#include "hypervisor/engine/native/boot/acpi.h"
#include "hypervisor/engine/native/boot/fw_cfg.h"
#include "hypervisor/engine/native/boot/smbios.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/legacy/pc_power.h"
#include "hypervisor/engine/native/devices/pci/pc_bridges.h"

struct port_bus;
struct power;
struct rtc;
struct text;

enum {
    FIRMWARE_STEPS_MAX = 4 + 2 * ACPI_LINKS_MAX,
    FIRMWARE_BYTES_MIN = 64 << 10,
    FIRMWARE_BYTES_MAX = 8 << 20
};

// What firmware does with the ACPI tables: puts them into memory, fills in addresses and sums
// (QEMU, hw/acpi/bios-linker-loader.c).
struct firmware_step {
    le32_t command;
    union {
        struct {
            char file[56];
            le32_t alignment;
            uint8_t zone;
        } place;
        struct {
            char file[56], target[56];
            le32_t at;
            uint8_t size;
        } link;
        struct {
            char file[56];
            le32_t at, first, length;
        } sum;
        uint8_t bytes[124];
    };
} __attribute__((packed));

struct firmware_memory { // a row of the memory map
    le64_t first, length;
    le32_t type;
} __attribute__((packed));

struct firmware {
    uint8_t *bytes; // of the file; NULL: it has not been loaded
    uint64_t length;
    struct fw_cfg fw_cfg;
    struct pc_power pc_power;
    struct pc_bridges bridges;
    struct acpi_tables tables;
    struct smbios smbios;
    struct firmware_step steps[FIRMWARE_STEPS_MAX];
    uint32_t step_count;
    struct firmware_memory memory[GUEST_RAM_REGIONS_MAX + 1];
    le16_t vcpu_count, apic_id_limit, console_port;
};

// The devices that only firmware asks for, and the kernels that it starts.
void firmware_init(struct firmware *firmware, struct port_bus *ports, const struct power *power,
                   struct pci *pci);
// What it will be told.
void firmware_tell(struct firmware *firmware, const struct guest_ram *ram,
                   const struct hardware *hardware, unsigned vcpu_count, struct rtc *rtc);
// False with one sentence in `why`, and nothing is left.
bool firmware_load(struct firmware *firmware, const char *path, const struct guest_ram *ram,
                   struct text *why);
void firmware_deinit(struct firmware *firmware);
