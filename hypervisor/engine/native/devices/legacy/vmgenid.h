// SPDX-License-Identifier: Apache-2.0
// Where a guest that was taken back to a snapshot gets its next generation's number
// (hypervisor/engine/native/boot/acpi.h): ports that are read as random bytes. It has no state.
#pragma once

#include <stdint.h>

uint8_t vmgenid_read(void *nothing, uint16_t port);
void vmgenid_write(void *nothing, uint16_t port, uint8_t value);
