// SPDX-License-Identifier: Apache-2.0
// The real-time clock and its 128 bytes of memory (Motorola MC146818A, data sheet). Without it
// Linux waits five seconds for one at its start.
//
// At hardware level 1 it only tells the time, in BCD and 24 hours. From level 2 on it is connected,
// and then has the other formats, the divider, and the periodic, alarm and update interrupts.
//
// Nothing ticks: each access derives the flags from the time since the last one. A timer runs only
// while an interrupt is enabled and the previous one has been acknowledged.
//
// Windows keeps time by counting periodic interrupts. Those that the host or the guest was too late
// for are therefore owed, up to RTC_OWED_SECONDS_MAX, and follow at up to four times the rate.
#pragma once

#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/vm/hardware/machine_clock.h"

enum { RTC_PORTS = 2, RTC_BYTES = 128, RTC_INTERRUPT = 8, RTC_OWED_SECONDS_MAX = 10 };

struct rtc_wires {
    void (*interrupt)(void *context, bool is_high); // the line has changed
    // rtc_expire is wanted `ns` from now, in place of any earlier wish; 0: never.
    void (*wait)(void *context, uint64_t ns);
    void (*was_set)(void *context, int64_t offset); // by the guest, to so many seconds after UTC
    void *context;
};

// Cycles are those of the crystal, 32768 a second.
struct rtc {
    int64_t (*now_ns)(void); // since 1970, UTC
    int64_t offset;          // of the guest's clock to it, in seconds
    uint8_t address;
    uint8_t bytes[RTC_BYTES]; // those of the time count while the clock is held

    struct rtc_wires wires; // zeroed: not connected
    uint16_t phase;         // cycles by which the divider is ahead of the host's second
    uint64_t seen;          // the cycle up to which the flags are right
    uint64_t acknowledged;  // the cycle in which the guest last took a periodic interrupt
    uint64_t due;           // the cycle that `wait` was last called for; 0: none
    uint32_t owed;          // cycles of periodic interrupts that have not been raised yet
};

void rtc_init(struct rtc *rtc, int64_t (*now_ns)(void));
// Before the guest runs or a state is loaded. The clock starts `offset` seconds after UTC.
void rtc_connect(struct rtc *rtc, const struct rtc_wires *wires, int64_t offset);
uint8_t rtc_read(void *rtc, uint16_t port);
void rtc_write(void *rtc, uint16_t port, uint8_t value);
void rtc_expire(struct rtc *rtc);
// A connected clock has more state. Loading does not raise the line: the interrupt controllers
// bring their own state, and another edge would be another interrupt.
void rtc_state(struct rtc *rtc, struct device_state *state);
