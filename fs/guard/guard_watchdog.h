// SPDX-License-Identifier: Apache-2.0
// /dev/watchdog in the guard's hands: a machine whose guard stops petting is reset by its hardware.
//
// A device can be opened only once. The guards of several volumes share one open description and a
// table in RUN_DIRECTORY, and pet only while all of them are safe. Where Proxmox's watchdog-mux has
// the device, each guard is one of its clients.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct watchdog_table;

struct guard_watchdog {
    int descriptor; // -1: none
    uint64_t next_pet_ms;
    uint32_t period_ms;
    bool keeps_timeout;           // the timeout could not be set to the one that was asked for
    bool is_multiplexed;          // the descriptor is a connection to watchdog-mux
    struct watchdog_table *table; // NULL: not shared. A child process does not inherit it
    unsigned entry;               // this guard's
};

// Opens the device, or the socket of watchdog-mux, and lowers the timeout to `timeout_ms`, rounded
// up to seconds, or as far as the device allows. 0; -EBUSY: another program has the device; -errno.
int guard_watchdog_open(struct guard_watchdog *watchdog, const char *path, uint32_t timeout_ms);
// What the administrator can do about an error of guard_watchdog_open; may be empty.
const char *guard_watchdog_advice(int error);
// Pets it if it is time; to be called at least each second. `now_ms` is CLOCK_BOOTTIME.
void guard_watchdog_pet(struct guard_watchdog *watchdog, uint64_t now_ms);
// `disarms`: nobody can write any more. Else the device goes on and resets the machine.
void guard_watchdog_close(struct guard_watchdog *watchdog, bool disarms);
