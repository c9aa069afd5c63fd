// SPDX-License-Identifier: Apache-2.0
// The flash chip that holds the UEFI variables: the part of Intel's command set (CFI 0001) that
// OVMF uses, one byte wide (edk2, OvmfPkg/QemuFlashFvbServicesRuntimeDxe/QemuFlash.c).
//
// It differs from a real chip where that driver needs or allows it:
//   - The status is 0 after it was cleared. That is how OVMF tells flash from RAM and ROM.
//   - Programming and erasing end at once, and reads still return the array. So the guest can read
//     it as memory, without exits, except while it asks for the status.
//   - Programming can also set bits.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/vm/hardware/nvram.h"

enum { FLASH_BLOCK_BYTES = 4096, FLASH_BLOCKS_MAX = NVRAM_BYTES_MAX / FLASH_BLOCK_BYTES };

struct flash_wires {
    void (*changed)(void *context); // nvram_end_change has asked for a report
    // Whether reads may go to flash.bytes in place of flash_read. At first they may.
    void (*set_readable)(void *context, bool is_readable);
    void *context;
};

struct flash {
    struct flash_wires wires;
    struct nvram *nvram;
    uint8_t *bytes;
    uint32_t length;
    uint8_t command; // that waits for its second cycle; 0: none
    uint8_t status;
    bool shows_status;
    uint8_t changed_blocks[FLASH_BLOCKS_MAX / 8]; // a bit each
};

// The contents of `nvram` are a whole number of blocks.
void flash_init(struct flash *flash, struct nvram *nvram, const struct flash_wires *wires);
// For a range_device of flash.length bytes.
void flash_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size);
void flash_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size);

// The state has only the blocks that have changed since flash_init or this call, and a checksum of
// all. It loads into a flash with the contents of any moment in between.
void flash_forget_changes(struct flash *flash);
void flash_state(struct flash *flash, struct device_state *state);
