// SPDX-License-Identifier: Apache-2.0
// Which firmware a disk was made for: one that was installed by UEFI has a partition for it, and
// nothing that a BIOS could start.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DISK_FIRMWARE_UEFI "/usr/share/ovmf/OVMF.fd" // of Debian's package ovmf

enum { DISK_FIRMWARE_SECTORS = 34 }; // of 512 bytes: as far as the partition table goes

// `bytes`: the disk's first sectors, whatever stands there.
bool disk_firmware_is_uefi(const uint8_t *bytes, size_t count);
