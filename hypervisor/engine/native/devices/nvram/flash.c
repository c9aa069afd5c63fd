// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/nvram/flash.h"

#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "hypervisor/engine/native/devices/nvram/nvram_state.h"

enum {
    PROGRAM = 0x10,
    ERASE = 0x20,
    PROGRAM_TOO = 0x40,
    CLEAR_STATUS = 0x50,
    READ_STATUS = 0x70,
    CONFIRM = 0xd0,
};

enum { STATUS_BAD_SEQUENCE = 0x30, STATUS_READY = 0x80 };

void flash_init(struct flash *flash, struct nvram *nvram, const struct flash_wires *wires)
{
    *flash = (struct flash){.wires = *wires, .nvram = nvram, .status = STATUS_READY};
    flash->bytes = nvram_bytes(nvram, &flash->length);
    CHECK(flash->length % FLASH_BLOCK_BYTES == 0);
}

static void show_status(struct flash *flash, bool shows_status)
{
    if (flash->shows_status != shows_status)
        flash->wires.set_readable(flash->wires.context, !shows_status);
    flash->shows_status = shows_status;
}

// Within one block.
static void fill(struct flash *flash, uint32_t offset, uint8_t value, uint32_t count)
{
    uint32_t block = offset / FLASH_BLOCK_BYTES;
    uint8_t *first = flash->bytes + offset;
    flash->status |= STATUS_READY;
    if (*first == value && memcmp(first, first + 1, count - 1) == 0)
        return;
    flash->changed_blocks[block / 8] |= (uint8_t)(1 << block % 8);
    nvram_begin_change(flash->nvram);
    memset(first, value, count);
    if (nvram_end_change(flash->nvram))
        flash->wires.changed(flash->wires.context);
}

static void finish_command(struct flash *flash, uint32_t offset, uint8_t value)
{
    if (flash->command != ERASE)
        fill(flash, offset, value, 1);
    else if (value == CONFIRM)
        fill(flash, offset - offset % FLASH_BLOCK_BYTES, 0xff, FLASH_BLOCK_BYTES);
    else
        flash->status |= STATUS_READY | STATUS_BAD_SEQUENCE;
    flash->command = 0;
}

// An unknown command is "read array".
static void begin_command(struct flash *flash, uint8_t command)
{
    if (command == PROGRAM || command == PROGRAM_TOO || command == ERASE)
        flash->command = command;
    if (command == CLEAR_STATUS)
        flash->status = 0;
    show_status(flash, command == READ_STATUS);
}

void flash_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    const struct flash *flash = context;
    if (flash->shows_status)
        memset(bytes, flash->status, size);
    else
        memcpy(bytes, flash->bytes + offset, size);
}

// The bus turns a wider access into one cycle for each byte.
void flash_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    struct flash *flash = context;
    for (unsigned i = 0; i < size; i++) {
        if (flash->command != 0)
            finish_command(flash, offset + i, bytes[i]);
        else
            begin_command(flash, bytes[i]);
    }
}

void flash_forget_changes(struct flash *flash)
{
    memset(flash->changed_blocks, 0, sizeof(flash->changed_blocks));
}

void flash_state(struct flash *flash, struct device_state *state)
{
    bool shows_status = flash->shows_status;
    device_state_u8(state, &flash->command);
    device_state_u8(state, &flash->status);
    device_state_flag(state, &shows_status);
    show_status(flash, shows_status);
    device_state_bytes(state, flash->changed_blocks, sizeof(flash->changed_blocks));
    for (size_t block = 0; block < flash->length / FLASH_BLOCK_BYTES; block++) {
        if ((flash->changed_blocks[block / 8] >> block % 8 & 1) != 0)
            device_state_bytes(state, flash->bytes + block * FLASH_BLOCK_BYTES, FLASH_BLOCK_BYTES);
    }
    uint32_t checksum = crc32c(0, flash->bytes, flash->length), expected = checksum;
    device_state_u32(state, &expected);
    state->is_cut |= checksum != expected;
    if (nvram_state(flash->nvram, state))
        flash->wires.changed(flash->wires.context);
}
