// SPDX-License-Identifier: Apache-2.0
// Machines' disks and who may write to them (tests/sim/export/disk_owners.h).
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/sim/export/disk_owners.h"
#include "tests/sim/export/guest_lives.h"
#include "tests/sim/export/migrations.h"

enum { SEEDS = 200 };

static void a_disk_has_one_owner(void **state)
{
    char failure[DISK_OWNERS_FAILURE_BYTES];
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        if (disk_owners_run(seed, failure))
            fail_msg("seed %llu: %s", (unsigned long long)seed, failure);
    }
}

static void a_guest_outlives_its_workers(void **state)
{
    char failure[GUEST_LIVES_FAILURE_BYTES];
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        if (guest_lives_run(seed, failure))
            fail_msg("seed %llu: %s", (unsigned long long)seed, failure);
    }
}

static void a_migrating_disk_has_one_guest(void **state)
{
    char failure[MIGRATIONS_FAILURE_BYTES];
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        if (migrations_run(seed, failure))
            fail_msg("seed %llu: %s", (unsigned long long)seed, failure);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_disk_has_one_owner),
                                       cmocka_unit_test(a_guest_outlives_its_workers),
                                       cmocka_unit_test(a_migrating_disk_has_one_guest)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
