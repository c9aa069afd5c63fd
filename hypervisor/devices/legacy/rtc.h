// SPDX-License-Identifier: Apache-2.0
// The clock and its 128 bytes of memory (Motorola MC146818A, data sheet): UTC, in BCD, 24 hours.
// Without it Linux waits five seconds for one at its start. There are no alarms.
#pragma once

#include <stdint.h>

#include "hypervisor/devices/device_state.h"

enum { RTC_PORTS = 2, RTC_BYTES = 128 };

struct rtc {
    int64_t (*now)(void); // seconds since 1970, UTC
    int64_t offset;       // of the guest's clock to it
    uint8_t address;
    uint8_t bytes[RTC_BYTES]; // those of the time count while it is being set
};

void rtc_init(struct rtc *rtc, int64_t (*now)(void));
uint8_t rtc_read(void *rtc, uint16_t port);
void rtc_write(void *rtc, uint16_t port, uint8_t value);
void rtc_state(struct rtc *rtc, struct device_state *state);
