// SPDX-License-Identifier: Apache-2.0
// The table of guest memory regions is large enough for 1,000 disks of QEMU.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/export/vhost/guest_fault.h"

enum { DISKS = 1000, REGIONS_PER_DISK = 8, REGIONS = DISKS * REGIONS_PER_DISK };

static void test_regions_of_a_thousand_disks_fit(void **state)
{
    static char regions[REGIONS];
    (void)state;
    for (unsigned i = 0; i < REGIONS; i++)
        assert_true(guest_fault_note(&regions[i], 1, 1));
    for (unsigned i = 0; i < REGIONS; i++)
        guest_fault_forget(&regions[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_regions_of_a_thousand_disks_fit)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
