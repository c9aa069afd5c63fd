// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/legacy/rtc.h"

#include <stdbool.h>
#include <time.h>

enum {
    SECONDS = 0, // each of the first three is followed by its alarm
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

    A_UPDATING = 0x80,
    A_DIVIDER_STOPPED = 0x40,
    A_RATE = 0x0f,
    A_DEFAULT = 0x26,
    B_SET = 0x80, // the time stands still and may be written
    B_BINARY = 0x04,
    B_24_HOURS = 0x02,
    C_INTERRUPT = 0x80,
    D_VALID = 0x80,
    PERIODIC = 0x40, // this and the next two: enabled in B, and flagged in C
    ALARM = 0x20,
    UPDATE = 0x10,
    HOURS_PM = 0x80,
    ALARM_ANY = 0xc0,

    HZ = 32768,
    UPDATING_CYCLES = 8, // 244 microseconds
    OWED_MAX = RTC_OWED_SECONDS_MAX * HZ,
    MINUTE_SECONDS = 60,
    HOUR_SECONDS = 3600,
    DAY_SECONDS = 86400,
    SECOND_NS = 1000000000,
};

static bool is_connected(const struct rtc *rtc)
{
    return rtc->wires.interrupt != NULL;
}

static bool has_mode(const struct rtc *rtc, uint8_t bit)
{
    return (rtc->bytes[REGISTER_B] & bit) != 0;
}

static bool is_stopped(const struct rtc *rtc)
{
    return is_connected(rtc) && (rtc->bytes[REGISTER_A] & A_DIVIDER_STOPPED) != 0;
}

static bool is_held(const struct rtc *rtc)
{
    return has_mode(rtc, B_SET) || is_stopped(rtc);
}

static uint64_t cycles_now(const struct rtc *rtc)
{
    uint64_t ns = (uint64_t)rtc->now_ns();
    return ns / SECOND_NS * HZ + ns % SECOND_NS * HZ / SECOND_NS + rtc->phase;
}

static int64_t time_at(const struct rtc *rtc, uint64_t cycle)
{
    return (int64_t)(cycle / HZ) + rtc->offset;
}

// --- the time ------------------------------------------------------------------------------------

static uint8_t encode(const struct rtc *rtc, int value)
{
    return (uint8_t)(has_mode(rtc, B_BINARY) ? value : value / 10 * 16 + value % 10);
}

static int decode(const struct rtc *rtc, uint8_t value)
{
    return has_mode(rtc, B_BINARY) ? value : (value >> 4) * 10 + (value & 15);
}

static uint8_t encode_hour(const struct rtc *rtc, int hour)
{
    if (has_mode(rtc, B_24_HOURS))
        return encode(rtc, hour);
    return encode(rtc, (hour + 11) % 12 + 1) | (hour >= 12 ? HOURS_PM : 0);
}

static int decode_hour(const struct rtc *rtc, uint8_t value)
{
    if (has_mode(rtc, B_24_HOURS))
        return decode(rtc, value);
    return decode(rtc, value & (HOURS_PM - 1)) % 12 + ((value & HOURS_PM) != 0 ? 12 : 0);
}

static bool is_of_time(uint8_t address)
{
    return address == SECONDS || address == MINUTES || address == HOURS || address == CENTURY ||
           (address >= WEEKDAY && address <= YEAR);
}

// The bytes become the time that it is.
static void look(struct rtc *rtc)
{
    struct tm tm;
    time_t now = time_at(rtc, rtc->seen);
    if (gmtime_r(&now, &tm) == NULL)
        return;
    rtc->bytes[SECONDS] = encode(rtc, tm.tm_sec);
    rtc->bytes[MINUTES] = encode(rtc, tm.tm_min);
    rtc->bytes[HOURS] = encode_hour(rtc, tm.tm_hour);
    rtc->bytes[WEEKDAY] = (uint8_t)(tm.tm_wday + 1);
    rtc->bytes[DAY] = encode(rtc, tm.tm_mday);
    rtc->bytes[MONTH] = encode(rtc, tm.tm_mon + 1);
    rtc->bytes[YEAR] = encode(rtc, (tm.tm_year + 1900) % 100);
    rtc->bytes[CENTURY] = encode(rtc, (tm.tm_year + 1900) / 100);
}

// The time becomes what the bytes say.
static void set(struct rtc *rtc)
{
    struct tm tm = {
        .tm_sec = decode(rtc, rtc->bytes[SECONDS]),
        .tm_min = decode(rtc, rtc->bytes[MINUTES]),
        .tm_hour = decode_hour(rtc, rtc->bytes[HOURS]),
        .tm_mday = decode(rtc, rtc->bytes[DAY]),
        .tm_mon = decode(rtc, rtc->bytes[MONTH]) - 1,
        .tm_year = decode(rtc, rtc->bytes[CENTURY]) * 100 + decode(rtc, rtc->bytes[YEAR]) - 1900,
    };
    rtc->offset = (int64_t)timegm(&tm) - (int64_t)(rtc->seen / HZ);
    if (is_connected(rtc))
        rtc->wires.was_set(rtc->wires.context, rtc->offset + (rtc->phase >= HZ / 2));
}

// --- the alarm -----------------------------------------------------------------------------------

static bool alarm_matches(const struct rtc *rtc, uint8_t field, int value)
{
    uint8_t wanted = rtc->bytes[field + 1];
    return wanted >= ALARM_ANY ||
           wanted == (field == HOURS ? encode_hour(rtc, value) : encode(rtc, value));
}

// The first value of a field from `first` on that the alarm accepts; `end` if there is none.
static int next_match(const struct rtc *rtc, uint8_t field, int first, int end)
{
    while (first < end && !alarm_matches(rtc, field, first))
        first++;
    return first;
}

// The seconds from the one that has `cycle` to the next alarm; 0: the alarm names no valid time.
static unsigned seconds_to_alarm(const struct rtc *rtc, uint64_t cycle)
{
    if (next_match(rtc, HOURS, 0, 24) == 24 || next_match(rtc, MINUTES, 0, 60) == 60 ||
        next_match(rtc, SECONDS, 0, 60) == 60)
        return 0;
    int from = (int)((time_at(rtc, cycle) % DAY_SECONDS + DAY_SECONDS) % DAY_SECONDS);
    for (int at = from + 1;;) {
        if (!alarm_matches(rtc, HOURS, at / HOUR_SECONDS % 24))
            at += HOUR_SECONDS - at % HOUR_SECONDS;
        else if (!alarm_matches(rtc, MINUTES, at / MINUTE_SECONDS % 60))
            at += MINUTE_SECONDS - at % MINUTE_SECONDS;
        else if (!alarm_matches(rtc, SECONDS, at % MINUTE_SECONDS))
            at++;
        else
            return (unsigned)(at - from);
    }
}

// --- interrupts ----------------------------------------------------------------------------------

// 0: there is no periodic interrupt. The rates 1 and 2 repeat 8 and 9.
static unsigned period_of(const struct rtc *rtc)
{
    unsigned rate = rtc->bytes[REGISTER_A] & A_RATE;
    return rate == 0 ? 0 : 1U << ((rate <= 2 ? rate + 7 : rate) - 1);
}

// A guest's handler may read register C until it is clear, and would swallow a tick that came at
// once.
static uint64_t earliest_tick(const struct rtc *rtc)
{
    return rtc->acknowledged + period_of(rtc) / 4;
}

static void count_ticks(struct rtc *rtc, uint64_t before)
{
    unsigned period = period_of(rtc);
    uint64_t passed = period > 0 ? (rtc->seen / period - before / period) * period : 0;
    if (period == 0 || !has_mode(rtc, PERIODIC)) {
        rtc->bytes[REGISTER_C] |= passed > 0 ? PERIODIC : 0;
        rtc->owed = 0;
        return;
    }
    rtc->owed = rtc->owed + passed < OWED_MAX ? (uint32_t)(rtc->owed + passed) : OWED_MAX;
    if (rtc->owed >= period && (rtc->bytes[REGISTER_C] & PERIODIC) == 0 &&
        rtc->seen >= earliest_tick(rtc)) {
        rtc->bytes[REGISTER_C] |= PERIODIC;
        rtc->owed -= period;
    }
}

static void count_seconds(struct rtc *rtc, uint64_t before)
{
    uint64_t seconds = rtc->seen / HZ - before / HZ;
    if (seconds == 0 || has_mode(rtc, B_SET))
        return;
    unsigned to_alarm = seconds_to_alarm(rtc, before);
    rtc->bytes[REGISTER_C] |= UPDATE | (to_alarm > 0 && to_alarm <= seconds ? ALARM : 0);
}

static void catch_up(struct rtc *rtc)
{
    uint64_t before = rtc->seen;
    rtc->seen = cycles_now(rtc);
    if (rtc->acknowledged > rtc->seen) // the host's clock was set back
        rtc->acknowledged = 0;
    if (!is_connected(rtc) || is_stopped(rtc) || rtc->seen < before)
        return;
    count_ticks(rtc, before);
    count_seconds(rtc, before);
}

static uint64_t next_tick(const struct rtc *rtc)
{
    unsigned period = period_of(rtc);
    if (period == 0 || !has_mode(rtc, PERIODIC))
        return UINT64_MAX;
    uint64_t next = rtc->owed >= period ? rtc->seen + 1 : (rtc->seen / period + 1) * period;
    return next > earliest_tick(rtc) ? next : earliest_tick(rtc);
}

static uint64_t next_update_or_alarm(const struct rtc *rtc)
{
    unsigned seconds = has_mode(rtc, UPDATE);
    if (seconds == 0 && has_mode(rtc, ALARM))
        seconds = seconds_to_alarm(rtc, rtc->seen);
    return seconds == 0 || has_mode(rtc, B_SET) ? UINT64_MAX : (rtc->seen / HZ + seconds) * HZ;
}

static void schedule(struct rtc *rtc)
{
    uint64_t tick = next_tick(rtc), other = next_update_or_alarm(rtc);
    uint64_t due = tick < other ? tick : other;
    if (due == UINT64_MAX || is_stopped(rtc) || (rtc->bytes[REGISTER_C] & C_INTERRUPT) != 0)
        due = 0;
    if (due != rtc->due)
        rtc->wires.wait(rtc->wires.context, due == 0 ? 0 : (due - rtc->seen) * SECOND_NS / HZ + 1);
    rtc->due = due;
}

// After the flags or the settings have changed.
static void update(struct rtc *rtc)
{
    uint8_t *flags = &rtc->bytes[REGISTER_C];
    if (!is_connected(rtc))
        return;
    bool is_high = has_mode(rtc, *flags & (PERIODIC | ALARM | UPDATE));
    if (is_high != ((*flags & C_INTERRUPT) != 0)) {
        *flags ^= C_INTERRUPT;
        rtc->wires.interrupt(rtc->wires.context, is_high);
    }
    schedule(rtc);
}

void rtc_expire(struct rtc *rtc)
{
    rtc->due = 0;
    catch_up(rtc);
    update(rtc);
}

// --- registers -----------------------------------------------------------------------------------

static uint8_t acknowledge(struct rtc *rtc)
{
    uint8_t flags = rtc->bytes[REGISTER_C];
    if ((flags & PERIODIC) != 0)
        rtc->acknowledged = rtc->seen;
    rtc->bytes[REGISTER_C] &= C_INTERRUPT;
    update(rtc);
    return flags;
}

static bool is_updating(const struct rtc *rtc)
{
    return is_connected(rtc) && !is_held(rtc) && rtc->seen % HZ >= HZ - UPDATING_CYCLES;
}

uint8_t rtc_read(void *device, uint16_t port)
{
    struct rtc *rtc = device;
    if (port == 0)
        return 0xff; // the address cannot be read
    catch_up(rtc);
    update(rtc);
    if (rtc->address == REGISTER_A && is_updating(rtc))
        return rtc->bytes[REGISTER_A] | A_UPDATING;
    if (rtc->address == REGISTER_C)
        return is_connected(rtc) ? acknowledge(rtc) : 0;
    if (rtc->address == REGISTER_D)
        return D_VALID;
    if (is_of_time(rtc->address) && !is_held(rtc))
        look(rtc);
    return rtc->bytes[rtc->address];
}

// The first update comes half a second after the divider leaves its reset.
static void write_a(struct rtc *rtc, uint8_t value)
{
    bool was_stopped = is_stopped(rtc);
    rtc->bytes[REGISTER_A] = value & (A_UPDATING - 1);
    if (!was_stopped || is_stopped(rtc))
        return;
    uint64_t host_cycle = rtc->seen - rtc->phase;
    rtc->phase = (uint16_t)((HZ + HZ / 2 - host_cycle % HZ) % HZ);
    rtc->seen = host_cycle + rtc->phase;
    rtc->acknowledged = 0;
}

static void write_connected(struct rtc *rtc, uint8_t value)
{
    bool sets_time = is_of_time(rtc->address) && !is_held(rtc);
    if (sets_time)
        look(rtc);
    if (rtc->address == REGISTER_A)
        write_a(rtc, value);
    else if (rtc->address == REGISTER_B && (value & B_SET) != 0 && !has_mode(rtc, B_SET))
        rtc->bytes[REGISTER_B] = value & (uint8_t)~UPDATE;
    else if (rtc->address != REGISTER_C)
        rtc->bytes[rtc->address] = value;
    if (sets_time)
        set(rtc);
}

void rtc_write(void *device, uint16_t port, uint8_t value)
{
    struct rtc *rtc = device;
    if (port == 0) {
        rtc->address = value % RTC_BYTES; // the highest bit masks NMIs
        return;
    }
    bool was_held = is_held(rtc);
    catch_up(rtc);
    if (is_connected(rtc))
        write_connected(rtc, value);
    else
        rtc->bytes[rtc->address] =
            rtc->address == REGISTER_B ? (value & B_SET) | B_24_HOURS : value;
    if (!was_held && is_held(rtc))
        look(rtc);
    if (was_held && !is_held(rtc))
        set(rtc);
    update(rtc);
}

// --- life ----------------------------------------------------------------------------------------

void rtc_init(struct rtc *rtc, int64_t (*now_ns)(void))
{
    *rtc = (struct rtc){.now_ns = now_ns};
    rtc->bytes[REGISTER_A] = A_DEFAULT;
    rtc->bytes[REGISTER_B] = B_24_HOURS;
}

void rtc_connect(struct rtc *rtc, const struct rtc_wires *wires, int64_t offset)
{
    rtc->wires = *wires;
    rtc->offset = offset;
    rtc->seen = cycles_now(rtc);
}

void rtc_state(struct rtc *rtc, struct device_state *state)
{
    uint64_t offset = (uint64_t)rtc->offset;
    device_state_u64(state, &offset);
    if (offset + RTC_OFFSET_MAX <= 2 * RTC_OFFSET_MAX)
        rtc->offset = (int64_t)offset;
    else
        state->is_cut = true;
    device_state_u8(state, &rtc->address);
    device_state_bytes(state, rtc->bytes, sizeof(rtc->bytes));
    rtc->address %= RTC_BYTES;
    if (!is_connected(rtc))
        return;
    device_state_u16(state, &rtc->phase);
    device_state_u64(state, &rtc->seen);
    device_state_u32(state, &rtc->owed);
    rtc->phase %= HZ;
    if (state->loads)
        rtc->wires.wait(rtc->wires.context, 1); // to catch up once the guest runs
}
