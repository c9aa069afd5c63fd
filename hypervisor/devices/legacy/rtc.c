// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/legacy/rtc.h"

#include <stdbool.h>
#include <time.h>

enum {
    SECONDS = 0,
    MINUTES = 2,
    HOURS = 4,
    WEEKDAY = 6, // 1: Sunday
    DAY = 7,
    MONTH = 8,
    YEAR = 9,
    REGISTER_A = 10,
    REGISTER_B = 11,
    REGISTER_C = 12,
    REGISTER_D = 13,
    CENTURY = 50, // where PCs and the FADT of ours have it

    A_DIVIDER = 0x26,
    B_SET = 0x80, // the time stands still and may be written
    B_24_HOURS = 0x02,
    D_VALID = 0x80,
};

void rtc_init(struct rtc *rtc, int64_t (*now)(void))
{
    *rtc = (struct rtc){.now = now};
    rtc->bytes[REGISTER_A] = A_DIVIDER;
    rtc->bytes[REGISTER_B] = B_24_HOURS;
}

static uint8_t to_bcd(int value)
{
    return (uint8_t)(value / 10 << 4 | value % 10);
}

static int from_bcd(uint8_t value)
{
    return (value >> 4) * 10 + (value & 15);
}

static bool is_of_time(uint8_t address)
{
    return address == SECONDS || address == MINUTES || address == HOURS || address == CENTURY ||
           (address >= WEEKDAY && address <= YEAR);
}

static bool is_being_set(const struct rtc *rtc)
{
    return (rtc->bytes[REGISTER_B] & B_SET) != 0;
}

// The bytes become the time that it is.
static void look(struct rtc *rtc)
{
    struct tm tm;
    time_t now = (time_t)(rtc->now() + rtc->offset);
    if (gmtime_r(&now, &tm) == NULL)
        return;
    rtc->bytes[SECONDS] = to_bcd(tm.tm_sec);
    rtc->bytes[MINUTES] = to_bcd(tm.tm_min);
    rtc->bytes[HOURS] = to_bcd(tm.tm_hour);
    rtc->bytes[WEEKDAY] = (uint8_t)(tm.tm_wday + 1);
    rtc->bytes[DAY] = to_bcd(tm.tm_mday);
    rtc->bytes[MONTH] = to_bcd(tm.tm_mon + 1);
    rtc->bytes[YEAR] = to_bcd(tm.tm_year % 100);
    rtc->bytes[CENTURY] = to_bcd((tm.tm_year + 1900) / 100);
}

// The time becomes what the bytes say.
static void set(struct rtc *rtc)
{
    struct tm tm = {
        .tm_sec = from_bcd(rtc->bytes[SECONDS]),
        .tm_min = from_bcd(rtc->bytes[MINUTES]),
        .tm_hour = from_bcd(rtc->bytes[HOURS]),
        .tm_mday = from_bcd(rtc->bytes[DAY]),
        .tm_mon = from_bcd(rtc->bytes[MONTH]) - 1,
        .tm_year = from_bcd(rtc->bytes[CENTURY]) * 100 + from_bcd(rtc->bytes[YEAR]) - 1900,
    };
    rtc->offset = (int64_t)timegm(&tm) - rtc->now();
}

uint8_t rtc_read(void *device, uint16_t port)
{
    struct rtc *rtc = device;
    if (port == 0)
        return 0xff; // the address cannot be read
    if (rtc->address == REGISTER_C)
        return 0; // no interrupt is pending
    if (rtc->address == REGISTER_D)
        return D_VALID;
    if (is_of_time(rtc->address) && !is_being_set(rtc))
        look(rtc);
    return rtc->bytes[rtc->address];
}

void rtc_write(void *device, uint16_t port, uint8_t value)
{
    struct rtc *rtc = device;
    if (port == 0) {
        rtc->address = value % RTC_BYTES; // the highest bit masks NMIs
        return;
    }
    bool was_being_set = is_being_set(rtc);
    if (rtc->address == REGISTER_B && !was_being_set)
        look(rtc);
    rtc->bytes[rtc->address] = value;
    if (rtc->address == REGISTER_B)
        rtc->bytes[REGISTER_B] = (uint8_t)((value & B_SET) | B_24_HOURS);
    if (was_being_set && !is_being_set(rtc))
        set(rtc);
}

void rtc_state(struct rtc *rtc, struct device_state *state)
{
    uint64_t offset = (uint64_t)rtc->offset;
    device_state_u64(state, &offset);
    rtc->offset = (int64_t)offset;
    device_state_u8(state, &rtc->address);
    device_state_bytes(state, rtc->bytes, sizeof(rtc->bytes));
    rtc->address %= RTC_BYTES;
}
