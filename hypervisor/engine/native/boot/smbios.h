// SPDX-License-Identifier: Apache-2.0
// The SMBIOS tables (DMTF DSP0134, version 2.8), in which a guest finds its UUID, its processor
// sockets and its memory. A VM has them from hardware level 2 on.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct guest_ram;
struct hardware;

enum {
    SMBIOS_ADDRESS = 0xf0000, // where a kernel without firmware looks for the anchor
    SMBIOS_ANCHOR_BYTES = 31,
    SMBIOS_TABLES_AT = 32,
    SMBIOS_BYTES_MAX = 8192,
};

struct smbios {
    uint8_t bytes[SMBIOS_BYTES_MAX]; // the anchor, and the structures from SMBIOS_TABLES_AT on
    uint32_t length;
};

struct smbios_machine {
    const struct hardware *hardware;
    const struct guest_ram *ram;
    unsigned vcpu_count; // at most 64
    bool has_firmware;   // which adds the structure of type 0 that describes itself
};

// The result is ready to be copied to SMBIOS_ADDRESS. Firmware corrects the anchor for its own
// place.
void smbios_build(struct smbios *smbios, const struct smbios_machine *machine);
