// SPDX-License-Identifier: Apache-2.0
// The CD-ROM drive's packets, with the bytes that MMC-5 gives for them.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/ahci/atapi.h"

enum { GOOD = 0, CHANGED = 0x062800, EMPTY = 0x023a01, OPEN = 0x023a02, LOCKED = 0x055302 };
enum { NO_SUCH_BLOCK = 0x052100, INVALID_FIELD = 0x052400, UNKNOWN_COMMAND = 0x052000 };

static uint8_t reply[ATAPI_REPLY_BYTES];
static struct atapi_result result;

// Returns the sense key, code and qualifier, as REQUEST SENSE reports them after a failure.
static uint32_t send(struct atapi *drive, const uint8_t packet[ATAPI_PACKET_BYTES])
{
    result = atapi_decode(drive, packet, reply);
    if (result.sense_key == 0)
        return GOOD;
    atapi_decode(drive, (uint8_t[ATAPI_PACKET_BYTES]){0x03, 0, 0, 0, 18}, reply);
    assert_int_equal(reply[2], result.sense_key);
    return (uint32_t)reply[2] << 16 | (uint32_t)reply[12] << 8 | reply[13];
}

#define SEND(drive, ...) send(drive, (uint8_t[ATAPI_PACKET_BYTES]){__VA_ARGS__})

#define ASSERT_REPLY(...)                                                                          \
    do {                                                                                           \
        const uint8_t expected[] = {__VA_ARGS__};                                                  \
        assert_int_equal(result.bytes, sizeof(expected));                                          \
        assert_memory_equal(reply, expected, sizeof(expected));                                    \
    } while (0)

// The event code, and then the status of the medium.
static unsigned poll_event(struct atapi *drive)
{
    assert_int_equal(SEND(drive, 0x4a, 1, 0, 0, 0x10, 0, 0, 0, 8), GOOD);
    assert_memory_equal(reply, "\0\6\4\x10", 4);
    return (unsigned)reply[4] << 8 | reply[5];
}

static void reads_to_the_last_block(void **state)
{
    struct atapi drive = {.blocks = UINT32_MAX};
    (void)state;
    assert_int_equal(SEND(&drive, 0x25), GOOD);
    ASSERT_REPLY(0xff, 0xff, 0xff, 0xfe, 0, 0, 8, 0);
    assert_int_equal(SEND(&drive, 0x28, 0, 0xff, 0xff, 0, 0, 0, 0xff, 0xff), GOOD);
    assert_int_equal(result.offset, UINT64_C(0xffff0000) * 2048);
    assert_int_equal(result.bytes, 0xffff * 2048);
    assert_int_equal(SEND(&drive, 0x28, 0, 0xff, 0xff, 0, 1, 0, 0xff, 0xff), NO_SUCH_BLOCK);
    assert_int_equal(SEND(&drive, 0xa8, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff), GOOD);
    assert_int_equal(result.bytes, (uint64_t)UINT32_MAX * 2048);
    assert_int_equal(SEND(&drive, 0xa8, 0, 0, 0, 0, 2, 0xff, 0xff, 0xff, 0xff), NO_SUCH_BLOCK);
    assert_int_equal(SEND(&drive, 0x28), GOOD);
    assert_int_equal(result.bytes, 0);
    assert_int_equal(SEND(&drive, 0xbe, 0, 0, 0, 0, 0, 0, 0, 1, 0xf8), INVALID_FIELD); // raw
    assert_int_equal(SEND(&drive, 0x2a), UNKNOWN_COMMAND);                             // WRITE
}

static void has_one_data_track(void **state)
{
    struct atapi drive = {.blocks = 4500};
    (void)state;
    assert_int_equal(SEND(&drive, 0x43, 0, 0, 0, 0, 0, 0, 0xff, 0xff), GOOD);
    ASSERT_REPLY(0, 18, 1, 1, 0, 0x14, 1, 0, 0, 0, 0, 0, 0, 0x14, 0xaa, 0, 0, 0, 0x11, 0x94);
    assert_int_equal(SEND(&drive, 0x43, 2, 0, 0, 0, 0, 0xaa, 0, 12), GOOD);
    ASSERT_REPLY(0, 10, 1, 1, 0, 0x14, 0xaa, 0, 0, 1, 2, 0);
    assert_int_equal(SEND(&drive, 0x43, 0, 0, 0, 0, 0, 0, 0, 12, 0x40), GOOD); // Linux: sessions
    ASSERT_REPLY(0, 10, 1, 1, 0, 0x14, 1, 0, 0, 0, 0, 0);
    assert_int_equal(SEND(&drive, 0x43, 0, 0, 0, 0, 0, 0, 0, 2), GOOD);
    ASSERT_REPLY(0, 18);
    assert_int_equal(SEND(&drive, 0x43, 0, 0, 0, 0, 0, 2, 0, 12), INVALID_FIELD);
}

static void is_a_dvd_beyond_80_minutes(void **state)
{
    struct atapi drive = {.blocks = 360000};
    (void)state;
    assert_int_equal(SEND(&drive, 0x46, 2, 0, 0, 0, 0, 0, 0, 20), GOOD);
    ASSERT_REPLY(0, 0, 0, 16, 0, 0, 0, 0x08, 0, 0, 3, 8, 0, 0x10, 0, 0, 0, 0x08, 1, 0);
    assert_int_equal(SEND(&drive, 0xad, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff), INVALID_FIELD);
    drive.blocks++;
    assert_int_equal(SEND(&drive, 0x46, 2, 0, 0x1f, 0, 0, 0, 0, 12), GOOD);
    ASSERT_REPLY(0, 0, 0, 12, 0, 0, 0, 0x10, 0, 0x1f, 5, 4);
    assert_int_equal(SEND(&drive, 0xad, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff), GOOD);
    assert_int_equal(result.bytes, 2052);
}

static void announces_a_change_once(void **state)
{
    struct atapi drive = {0};
    (void)state;
    assert_int_equal(SEND(&drive, 0x00), EMPTY);
    assert_int_equal(poll_event(&drive), 0x000);
    atapi_change_medium(&drive, 10);
    assert_int_equal(SEND(&drive, 0x12, 0, 0, 0, 2), GOOD); // INQUIRY keeps the unit attention
    ASSERT_REPLY(0x05, 0x80);
    assert_int_equal(SEND(&drive, 0x4a, 1, 0, 0, 0x10, 0, 0, 0, 4), GOOD); // no room for the event
    assert_int_equal(poll_event(&drive), 0x202);
    assert_int_equal(SEND(&drive, 0x00), CHANGED);
    assert_int_equal(SEND(&drive, 0x00), GOOD);
    atapi_change_medium(&drive, 10);
    assert_int_equal(poll_event(&drive), 0x302);
    assert_int_equal(poll_event(&drive), 0x202);
    assert_int_equal(poll_event(&drive), 0x002);
    assert_int_equal(SEND(&drive, 0x28, 0, 0, 0, 0, 0, 0, 0, 1), CHANGED);
}

static void opens_only_when_unlocked(void **state)
{
    struct atapi drive = {.blocks = 10};
    (void)state;
    assert_int_equal(SEND(&drive, 0x1e, 0, 0, 0, 1), GOOD);
    assert_int_equal(SEND(&drive, 0x1b, 0, 0, 0, 2), LOCKED);
    assert_int_equal(SEND(&drive, 0x5a, 0, 0x2a, 0, 0, 0, 0, 0, 15), GOOD);
    ASSERT_REPLY(0, 28, 0, 0, 0, 0, 0, 0, 0x2a, 20, 0x08, 0, 0, 0, 0x2b);
    atapi_request_eject(&drive);
    assert_int_equal(poll_event(&drive), 0x102);
    atapi_reset(&drive);
    assert_int_equal(SEND(&drive, 0x1b, 0, 0, 0, 2), GOOD);
    assert_int_equal(SEND(&drive, 0x25), OPEN);
    assert_int_equal(poll_event(&drive), 0x301);
    assert_int_equal(SEND(&drive, 0x1b, 0, 0, 0, 3), GOOD);
    assert_int_equal(SEND(&drive, 0x25), CHANGED);
    assert_int_equal(SEND(&drive, 0x25), GOOD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_to_the_last_block),    cmocka_unit_test(has_one_data_track),
        cmocka_unit_test(is_a_dvd_beyond_80_minutes), cmocka_unit_test(announces_a_change_once),
        cmocka_unit_test(opens_only_when_unlocked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
