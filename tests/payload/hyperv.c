// SPDX-License-Identifier: Apache-2.0
// Uses the Hyper-V enlightenments as Windows does (Top Level Functional Specification): hypercalls,
// the reference clock, and synthetic timers with messages and without.
#include <stddef.h>

#include "tests/payload/payload.h"

enum {
    MSR_GUEST_OS_ID = 0x40000000,
    MSR_HYPERCALL = 0x40000001,
    MSR_REFERENCE_COUNT = 0x40000020,
    MSR_REFERENCE_TSC = 0x40000021,
    MSR_EOI = 0x40000070,
    MSR_ASSIST_PAGE = 0x40000073,
    MSR_SCONTROL = 0x40000080,
    MSR_MESSAGE_PAGE = 0x40000083,
    MSR_END_OF_MESSAGE = 0x40000084,
    MSR_SINT = 0x40000090,
    MSR_TIMER = 0x400000b0, // a configuration and a count for each
};
enum { ENABLED = 1, TIMER_PERIODIC = 2, TIMER_DIRECT = 1 << 12, SINT = 2 };
enum { PERIOD = 500000 }; // 50 ms, in the units of the reference clock
enum { CALL_SEND_IPI = 0xb, CALL_SIGNAL_EVENT = 0x5d, CALL_IS_FAST = 1 << 16 };

static volatile union {
    struct {
        uint32_t sequence, reserved;
        uint64_t scale, offset;
    } clock;
    uint32_t messages[16][64]; // the first word of each is its type, or 0
    uint8_t bytes[PAGE];
} __attribute__((aligned(PAGE))) call_page, clock_page, message_page, assist_page;

static volatile uint64_t messages, direct_ticks, ipis;

__attribute__((interrupt)) static void on_message(void *frame)
{
    (void)frame;
    messages += message_page.messages[SINT][0] == 0x80000010; // a timer has expired
    message_page.messages[SINT][0] = 0;
    msr_write(MSR_END_OF_MESSAGE, 0);
    msr_write(MSR_EOI, 0);
}

__attribute__((interrupt)) static void on_direct_timer(void *frame)
{
    (void)frame;
    direct_ticks++;
    msr_write(MSR_EOI, 0);
}

__attribute__((interrupt)) static void on_ipi(void *frame)
{
    (void)frame;
    ipis++;
    msr_write(MSR_EOI, 0);
}

void hyperv_start(uint64_t ignored)
{
    (void)ignored;
    processor_handle(VECTOR_MESSAGE, (uintptr_t)on_message);
    processor_handle(VECTOR_DIRECT_TIMER, (uintptr_t)on_direct_timer);
    processor_handle(VECTOR_IPI, (uintptr_t)on_ipi);
    msr_write(MSR_GUEST_OS_ID, UINT64_C(0x8100) << 48);
    msr_write(MSR_HYPERCALL, (uintptr_t)&call_page | ENABLED);
    msr_write(MSR_REFERENCE_TSC, (uintptr_t)&clock_page | ENABLED);
    msr_write(MSR_ASSIST_PAGE, (uintptr_t)&assist_page | ENABLED);
    msr_write(MSR_MESSAGE_PAGE, (uintptr_t)&message_page | ENABLED);
    msr_write(MSR_SINT + SINT, VECTOR_MESSAGE);
    msr_write(MSR_SCONTROL, ENABLED);
    msr_write(MSR_TIMER + 1, PERIOD);
    msr_write(MSR_TIMER, SINT << 16 | TIMER_PERIODIC | ENABLED);
    msr_write(MSR_TIMER + 3, PERIOD);
    msr_write(MSR_TIMER + 2, TIMER_DIRECT | VECTOR_DIRECT_TIMER << 4 | TIMER_PERIODIC | ENABLED);
}

static uint64_t call(uint64_t code, uint64_t first, uint64_t second)
{
    register uint64_t r8 __asm__("r8") = second;
    uint64_t result;
    __asm__ volatile("call *%4"
                     : "=a"(result), "+c"(code), "+d"(first), "+r"(r8)
                     : "r"(&call_page)
                     : "memory", "cc");
    return (uint16_t)result;
}

// 0 while the page is invalid, which it is on a host whose clock is not the TSC.
static uint64_t read_clock_page(void)
{
    uint32_t sequence;
    uint64_t time;
    do {
        sequence = clock_page.clock.sequence;
        time =
            (uint64_t)((unsigned __int128)__builtin_ia32_rdtsc() * clock_page.clock.scale >> 64) +
            clock_page.clock.offset;
    } while (sequence != clock_page.clock.sequence);
    return sequence != 0 ? time : 0;
}

void hyperv_report(uint64_t ignored)
{
    enum { ROUNDING = 10 };
    static uint64_t last;
    uint64_t before = msr_read(MSR_REFERENCE_COUNT), by_page = read_clock_page();
    uint64_t after = msr_read(MSR_REFERENCE_COUNT);
    (void)ignored;
    if (before < last ||
        (by_page != 0 && (by_page + ROUNDING < before || by_page > after + ROUNDING)))
        wrong("reference time ", by_page);
    last = after;
    if (call(CALL_SEND_IPI | CALL_IS_FAST, VECTOR_IPI, 1) != 0)
        wrong("hypercall ", CALL_SEND_IPI);
    say_number(" unanswered ", call(CALL_SIGNAL_EVENT | CALL_IS_FAST, 1, 0));
    say_number(" page_ms ", by_page / 10000);
    say_number(" messages ", messages);
    say_number(" direct ", direct_ticks);
    say_number(" ipis ", ipis);
}
