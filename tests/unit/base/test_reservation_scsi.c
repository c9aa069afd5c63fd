// SPDX-License-Identifier: Apache-2.0
// Lists of registrations from a target that cuts them as LIO does: with the length of what fits.
#include <endian.h>
#include <scsi/sg.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/block/reservation_path.h"

#define NAME "iqn.2026-12.test.lunfs:host"
enum { READ_KEYS, READ_RESERVATION, READ_FULL_STATUS = 3, ID_BYTES = 72 };

static unsigned key_count, longest_request;

int target_ioctl(int fd, unsigned long request, sg_io_hdr_t *io) __asm__("__wrap_ioctl");
int target_ioctl(int fd, unsigned long request, sg_io_hdr_t *io)
{
    (void)fd, (void)request;
    uint8_t *answer = io->dxferp, action = io->cmdp[1];
    unsigned count = action == READ_RESERVATION ? 0 : key_count;
    uint32_t at = 8, entry_bytes = action == READ_KEYS ? 8 : 24 + ID_BYTES;
    for (uint64_t key = 1; key <= count && at + entry_bytes <= io->dxfer_len; key++) {
        memcpy(answer + at, &(uint64_t){htobe64(key)}, 8);
        if (action == READ_FULL_STATUS) {
            answer[at + 23] = ID_BYTES;
            answer[at + 24] = 5; // iSCSI
            memcpy(answer + at + 28, NAME, sizeof(NAME));
        }
        at += entry_bytes;
    }
    memcpy(answer + 4, &(uint32_t){htobe32(at - 8)}, 4);
    if (io->dxfer_len > longest_request)
        longest_request = io->dxfer_len;
    return 0;
}

static void test_twin_is_found_among_many_paths(void **state)
{
    (void)state;
    for (key_count = 1; key_count <= 512; key_count++)
        assert_true(reservation_protocol_scsi()->is_of_name(-1, key_count, NAME));
}

static void test_all_keys_are_listed(void **state)
{
    struct reservation_report report;
    (void)state;
    for (key_count = 1020; key_count < 1030; key_count++) {
        assert_int_equal(reservation_protocol_scsi()->report(-1, &report), 0);
        assert_int_equal(report.key_count, key_count);
    }
}

static void test_few_keys_need_only_8_kib(void **state)
{
    struct reservation_report report;
    (void)state;
    key_count = 12;
    longest_request = 0;
    assert_int_equal(reservation_protocol_scsi()->report(-1, &report), 0);
    assert_true(reservation_protocol_scsi()->is_of_name(-1, 1, NAME));
    assert_int_equal(longest_request, 8192);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_twin_is_found_among_many_paths),
        cmocka_unit_test(test_all_keys_are_listed),
        cmocka_unit_test(test_few_keys_need_only_8_kib),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
