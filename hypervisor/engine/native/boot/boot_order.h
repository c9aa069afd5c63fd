// SPDX-License-Identifier: Apache-2.0
// The devices that firmware tries to boot from, first to last: fw_cfg's file "bootorder", with an
// Open Firmware path in each line. The node names are those that OVMF can translate.
#pragma once

#include <stdint.h>

struct fw_cfg;

// Zeroed: empty. It has room for all disks and the CD-ROM drive.
struct boot_order {
    char bytes[1024];
    uint32_t length;
};

void boot_order_add_virtio(struct boot_order *order, unsigned slot);
void boot_order_add_ahci(struct boot_order *order, unsigned port);
// `order` outlives `config`.
void boot_order_tell(const struct boot_order *order, struct fw_cfg *config);
