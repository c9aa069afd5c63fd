// SPDX-License-Identifier: Apache-2.0
// What firmware asks its machine for: items that have a number, and files that have a name, too
// (QEMU, docs/specs/fw_cfg.rst). The guest writes an item's number to the first port and reads its
// bytes, one after the other, from the second one; behind them it reads zeros.
//
//   number ─► item ─► bytes        FW_CFG_DIRECTORY ─► names, lengths and numbers of the files
#pragma once

#include <stdint.h>

#include "base/endian.h"
#include "hypervisor/engine/native/devices/device_state.h"

enum {
    FW_CFG_PORT = 0x510,
    FW_CFG_PORTS = 2,
    FW_CFG_ITEMS_MAX = 24,

    FW_CFG_SIGNATURE = 0x00,
    FW_CFG_FEATURES = 0x01,
    FW_CFG_VCPUS = 0x05,
    FW_CFG_APIC_ID_LIMIT = 0x0f,
    FW_CFG_DIRECTORY = 0x19,
    FW_CFG_FILES = 0x20, // the first one's number
};

struct fw_cfg_item {
    uint16_t number;
    const uint8_t *bytes; // the caller's
    uint32_t length;
};

struct fw_cfg_file { // in the directory
    be32_t length;
    be16_t number;
    uint8_t reserved[2];
    char name[56];
};

struct fw_cfg {
    struct fw_cfg_item items[FW_CFG_ITEMS_MAX];
    unsigned item_count;
    struct {
        be32_t count;
        struct fw_cfg_file files[FW_CFG_ITEMS_MAX];
    } directory;
    uint16_t selected;
    uint32_t offset; // of the next byte
};

void fw_cfg_init(struct fw_cfg *config);
// What the guest may read. `bytes` outlive the device; NULL stands for zeros.
void fw_cfg_add(struct fw_cfg *config, uint16_t number, const void *bytes, uint32_t length);
void fw_cfg_add_file(struct fw_cfg *config, const char *name, const void *bytes, uint32_t length);
uint8_t fw_cfg_read(void *config, uint16_t port);
void fw_cfg_write(void *config, uint16_t port, uint8_t value);
void fw_cfg_state(struct fw_cfg *config, struct device_state *state);
