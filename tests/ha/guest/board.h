// SPDX-License-Identifier: Apache-2.0
// What the ROMs here need of a board: that of the compact engine, or QEMU's q35 as lunvm builds it.
// A ROM is the VM's firmware, so it is ready within milliseconds, also under emulation.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// The power button, a tick in each period, and the bus of the disks as `pci_bus`.
void board_start(unsigned tick_ms);
bool board_is_q35(void);
// Waits for the next tick, and powers off if the power button has been pressed.
void board_rest(void);
// The slots that the host has asked for since the last call, one bit each. As an operating system
// does, it looks only when the board has signalled a request.
uint32_t board_take_eject_requests(void);
void board_eject(unsigned slot);
// The next byte from the serial port, or 0.
uint8_t board_read_serial(void);
void board_write_serial(uint8_t byte);

_Noreturn void board_hang(void);
_Noreturn void board_power_off(void);
_Noreturn void board_panic(void);
_Noreturn void board_starve_watchdog(void);

// Each ROM has its own.
_Noreturn void payload_main(void);
