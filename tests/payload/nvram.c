// SPDX-License-Identifier: Apache-2.0
// Drivers for the UEFI variable flash and the TPM, as OVMF has them. Each keeps a counter.
#include "tests/payload/payload.h"

// --- flash ---------------------------------------------------------------------------------------

// Below a ROM of 64 KiB; the counter is in a block that the store of variables does not use.
#define FLASH ((volatile uint8_t *)(uintptr_t)(0xffff0000U - (528 << 10)))

enum { PROGRAM = 0x10, ERASE = 0x20, CLEAR = 0x50, STATUS = 0x70, CONFIRM = 0xd0, ARRAY = 0xff };
enum { PROBED = 16, COUNTER = 0x50000 };

static bool is_flash(void)
{
    uint8_t original = FLASH[PROBED];
    FLASH[PROBED] = CLEAR;
    FLASH[PROBED] = STATUS;
    uint8_t status = FLASH[PROBED];
    FLASH[PROBED] = ARRAY;
    return original != 0 && status == 0 && FLASH[PROBED] == original;
}

// Inverted, so that an erased block counts as 0.
static uint32_t flash_count(void)
{
    return ~*(volatile uint32_t *)(FLASH + COUNTER);
}

static void flash_set_count(uint32_t count)
{
    FLASH[COUNTER] = ERASE;
    FLASH[COUNTER] = CONFIRM;
    for (unsigned i = 0; i < sizeof(count); i++) {
        FLASH[COUNTER + i] = PROGRAM;
        FLASH[COUNTER + i] = (uint8_t)(~count >> (8 * i));
    }
    FLASH[COUNTER] = ARRAY;
}

// --- TPM -----------------------------------------------------------------------------------------

#define CRB(offset) (*(volatile uint32_t *)(uintptr_t)(0xfed40000U + (offset)))
#define BUFFER      ((volatile uint8_t *)(uintptr_t)0xfed40080U)

enum { LOCALITY_CONTROL = 0x08, REQUEST = 0x40, START = 0x4c };

#define OWNER    "\x40\0\0\x01"
#define INDEX    "\x01\x50\0\0"
#define PASSWORD "\0\0\0\x09\x40\0\0\x09\0\0\0\0\0"

// The tag and size are added. The last 0 of `text` is not a part of the command.
#define SEND(has_session, text) send(has_session, text, sizeof(text) - 1)

static void send(bool has_session, const char *rest, unsigned length)
{
    const uint8_t head[] = {0x80, has_session ? 2 : 1, 0, 0, 0, (uint8_t)(6 + length)};
    CRB(LOCALITY_CONTROL) = 1;
    CRB(REQUEST) = 1;
    for (unsigned i = 0; i < sizeof(head) + length; i++)
        BUFFER[i] = i < sizeof(head) ? head[i] : (uint8_t)rest[i - sizeof(head)];
    CRB(START) = 1;
}

// Waits for the response, and returns four of its bytes.
static uint32_t response(unsigned offset)
{
    uint32_t word = 0;
    while (CRB(START) != 0)
        __asm__ volatile("hlt");
    for (unsigned i = 0; i < sizeof(word); i++)
        word = word << 8 | BUFFER[offset + i];
    return word;
}

static uint32_t response_code(void)
{
    return response(6);
}

static void send_nv_increment(void)
{
    SEND(true, "\0\0\x01\x34" OWNER INDEX PASSWORD);
}

// Permanent state; 0 if the counter has never been incremented.
static uint32_t tpm_nv_count(void)
{
    SEND(true, "\0\0\x01\x4e" OWNER INDEX PASSWORD "\0\x08\0\0");
    return response_code() == 0 ? response(20) : 0;
}

// Volatile state: TPM2_PCR_Read tells how often any PCR has changed.
static uint32_t tpm_pcr_updates(void)
{
    SEND(false, "\0\0\x01\x7e\0\0\0\x01\0\x0b\x03\0\x01\0");
    return response(10);
}

static void tpm_count(void)
{
    send_nv_increment();
    if (response_code() != 0)
        wrong("NV increment, with code ", response_code());
    SEND(true, "\0\0\x01\x82\0\0\0\x08" PASSWORD "\0\0\0\x01\0\x0b"
               "a digest of SHA-256 has 32 bytes");
    if (response_code() != 0)
        wrong("PCR extension, with code ", response_code());
}

// --- orders --------------------------------------------------------------------------------------

static uint32_t updates_at_start;
static bool keeps_counting;

void nvram_start(uint64_t ignored)
{
    (void)ignored;
    say(is_flash() ? " flash" : " no flash");
    SEND(false, "\0\0\x01\x44\0\0");
    say_number(" startup ", response_code());
    SEND(true, "\0\0\x01\x2a" OWNER PASSWORD "\0\0\0\x0e" INDEX "\0\x0b\x02\x02\0\x12\0\0\0\x08");
    response_code(); // the counter may exist already
    updates_at_start = tpm_pcr_updates();
}

void nvram_count(uint64_t times)
{
    for (uint64_t i = 0; i < times; i++) {
        flash_set_count(flash_count() + 1);
        tpm_count();
    }
    say_number(" flash ", flash_count());
    say_number(" nv ", tpm_nv_count());
    say_number(" pcr ", tpm_pcr_updates() - updates_at_start);
}

void nvram_increment(uint64_t waits)
{
    if (waits == 0)
        send_nv_increment();
    else
        say_number(" code ", response_code());
}

void nvram_keep_counting(uint64_t does)
{
    keeps_counting = does != 0;
}

void nvram_step(void)
{
    if (!keeps_counting)
        return;
    flash_set_count(flash_count() + 1);
    tpm_count();
}
