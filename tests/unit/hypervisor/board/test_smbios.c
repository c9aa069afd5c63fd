// SPDX-License-Identifier: Apache-2.0
// The SMBIOS tables as a guest walks them, and the spellings of a UUID.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/smbios.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/vm/vm_uuid.h"

static struct smbios smbios;

static uint64_t number_at(const uint8_t *bytes, size_t size)
{
    uint64_t number = 0;
    memcpy(&number, bytes, size);
    return number;
}

static uint8_t sum_of(const uint8_t *bytes, size_t length)
{
    uint8_t sum = 0;
    for (size_t i = 0; i < length; i++)
        sum = (uint8_t)(sum + bytes[i]);
    return sum;
}

// Checks the anchor against all structures. Returns how many have this type, and the last of them.
static unsigned find(uint8_t type, const uint8_t **found)
{
    const uint8_t *anchor = smbios.bytes, *at = smbios.bytes + SMBIOS_TABLES_AT;
    const uint8_t *end = at + number_at(anchor + 0x16, 2);
    unsigned count = 0;
    assert_int_equal(sum_of(anchor, anchor[5]), 0);
    assert_int_equal(sum_of(anchor + 0x10, 15), 0);
    for (uint64_t left = number_at(anchor + 0x1c, 2); left > 0; left--) {
        const uint8_t *zeros = memmem(at + at[1], (size_t)(end - at - at[1]), "\0", 2);
        assert_non_null(zeros);
        assert_true(zeros + 2 - at <= (ptrdiff_t)number_at(anchor + 8, 2));
        assert_int_equal(at[0] == 127, left == 1);
        *found = at[0] == type ? at : *found;
        count += at[0] == type;
        at = zeros + 2;
    }
    assert_ptr_equal(at, end);
    return count;
}

static void a_small_vm_has_each_type(void **state)
{
    static const uint8_t types[] = {0, 1, 2, 3, 4, 16, 17, 19, 32, 127};
    const struct guest_ram ram = {.region_count = 1, .regions = {{.length = 64 << 20}}};
    struct hardware hardware = {.level = 2, .threads = 2};
    const uint8_t *found = smbios.bytes;
    (void)state;
    assert_true(vm_uuid_parse(&hardware, "00112233-4455-6677-8899-aabbccddeeff", NULL));
    smbios_build(&smbios, &(struct smbios_machine){&hardware, &ram, 6, false});
    for (size_t i = 0; i < sizeof(types); i++)
        assert_int_equal(find(types[i], &found), 1);
    find(1, &found); // the example of the specification, 7.2.1
    assert_memory_equal(found + 8,
                        "\x33\x22\x11\x00\x55\x44\x77\x66\x88\x99\xaa\xbb\xcc\xdd\xee\xff", 16);
    find(4, &found);
    assert_memory_equal(found + 0x23, "\3\3\6", 3);
    find(17, &found);
    assert_int_equal(number_at(found + 0x0c, 2), 64);
}

static void the_largest_vm_fits(void **state)
{
    const uint64_t gib = UINT64_C(1) << 30;
    const struct guest_ram ram = {
        .region_count = 2,
        .regions = {{.length = 3 * gib}, {.address = 4 * gib, .length = 1021 * gib}}};
    const struct hardware hardware = {.level = 2, .sockets = 64};
    const uint8_t *found = smbios.bytes;
    (void)state;
    smbios_build(&smbios, &(struct smbios_machine){&hardware, &ram, 64, true});
    assert_int_equal(find(0, &found), 0);
    assert_int_equal(find(4, &found), 64);
    find(16, &found);
    assert_int_equal(number_at(found + 7, 4), gib);
    find(17, &found);
    assert_int_equal(number_at(found + 0x0c, 2), 0x7fff);
    assert_int_equal(number_at(found + 0x1c, 4), 1 << 20);
    assert_int_equal(find(19, &found), 2);
    assert_int_equal(number_at(found + 8, 4), (1025 << 20) - 1);
}

static void a_uuid_has_many_spellings(void **state)
{
    static const char *const spellings[] = {
        "564d2f1a-7c3e-4b90-8d52-0e6f1a2b3c4d",
        "{564D2F1A-7C3E-4B90-8D52-0E6F1A2B3C4D}",
        "564d2f1a7c3e4b908d520e6f1a2b3c4d",
        "URN:uuid:564d2f1a-7c3e-4b90-8d52-0e6f1a2b3c4d",
        "\"56 4d 2f 1a 7c 3e 4b 90-8d 52 0e 6f 1a 2b 3c 4d\"",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(spellings) / sizeof(spellings[0]); i++) {
        struct hardware hardware = {.level = 2};
        TEXT(text, 200);
        assert_true(vm_uuid_parse(&hardware, spellings[i], &text));
        vm_uuid_complete(&hardware);
        vm_uuid_format(&hardware, &text);
        assert_string_equal(text.bytes, spellings[0]);
    }
}

static void an_invalid_uuid_changes_nothing(void **state)
{
    static const char *const invalid[] = {
        "",
        "564d2f1a-7c3e-4b90-8d52-0e6f1a2b3c4",
        "564d2f1a-7c3e-4b90-8d52-0e6f1a2b3c4d0",
        "564d2f1a-7c3e-4b90-8d52-0e6f1a2b3c4g",
        "00000000-0000-0000-0000-000000000000",
        "ffffffff-ffff-ffff-ffff-ffffffffffff",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++) {
        struct hardware hardware = {.level = 2};
        TEXT(why, 200);
        assert_false(vm_uuid_parse(&hardware, invalid[i], &why));
        assert_true(why.length > 0);
        assert_int_equal(number_at(hardware.uuid, 8), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_vm_has_each_type),
        cmocka_unit_test(the_largest_vm_fits),
        cmocka_unit_test(a_uuid_has_many_spellings),
        cmocka_unit_test(an_invalid_uuid_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
