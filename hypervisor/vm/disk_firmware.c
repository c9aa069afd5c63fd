// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/disk_firmware.h"

#include <string.h>

enum { // UEFI 2.10, 5.3: the GUID partition table
    SECTOR_BYTES = 512,
    ENTRIES_AT = 2 * SECTOR_BYTES,
    ENTRY_BYTES = 128,
    TYPE_BYTES = 16,
};

static const uint8_t efi_system[TYPE_BYTES] = {0x28, 0x73, 0x2a, 0xc1, 0x1f, 0xf8, 0xd2, 0x11,
                                               0xba, 0x4b, 0x00, 0xa0, 0xc9, 0x3e, 0xc9, 0x3b};
// Where GRUB keeps what a BIOS starts.
static const uint8_t bios_boot[TYPE_BYTES] = {0x48, 0x61, 0x68, 0x21, 0x49, 0x64, 0x6f, 0x6e,
                                              0x74, 0x4e, 0x65, 0x65, 0x64, 0x45, 0x46, 0x49};

bool disk_firmware_is_uefi(const uint8_t *bytes, size_t count)
{
    bool has_efi = false;
    if (count < ENTRIES_AT || memcmp(bytes + SECTOR_BYTES, "EFI PART", 8) != 0)
        return false;
    for (size_t at = ENTRIES_AT; at + ENTRY_BYTES <= count; at += ENTRY_BYTES) {
        if (memcmp(bytes + at, bios_boot, TYPE_BYTES) == 0)
            return false;
        has_efi = has_efi || memcmp(bytes + at, efi_system, TYPE_BYTES) == 0;
    }
    return has_efi;
}
