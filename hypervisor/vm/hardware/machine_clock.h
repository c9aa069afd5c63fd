// SPDX-License-Identifier: Apache-2.0
// The offset of a VM's RTC, in memory that the VM process shares with its parent, so that it
// outlasts a reset. The parent must not trust it.
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "hypervisor/vm/hardware/hardware.h"

#define RTC_OFFSET_MAX (INT64_C(1) << 40) // more seconds than the registers can express

struct machine_clock {
    _Atomic int64_t offset; // seconds after UTC: at boot, and as the guest has set it since
    atomic_bool is_set;     // by the guest, since the parent last cleared this
    // REPORT_CLOCK was sent, and no other follows until the parent clears this.
    atomic_bool is_reported;
};

// Zeroed. It lasts as long as the process.
struct machine_clock *machine_clock_new(void);
// The seconds after UTC at which the RTC of this hardware is now, unless the guest has set it.
int64_t machine_clock_zone(const struct hardware *hardware);
