// SPDX-License-Identifier: Apache-2.0
// Which backups a policy keeps.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>
#include <time.h>

#include "hypervisor/manage/backup/retention.h"

enum { DAY_S = 86400, MONDAY = 4, BACKUPS_MAX = 32 };

// One backup a day from a Monday on: F full, i incremental, X and x the same but damaged.
static void expect_kept(const char *kinds, struct retention_policy policy, const char *kept)
{
    struct retention_backup all[BACKUPS_MAX];
    char found[BACKUPS_MAX] = "";
    size_t count = strlen(kinds);
    for (size_t i = 0; i < count; i++)
        all[i] = (struct retention_backup){.is_full = strchr("FX", kinds[i]) != NULL,
                                           .is_damaged = strchr("Xx", kinds[i]) != NULL,
                                           .time = (MONDAY + i) * DAY_S};
    retention_apply(all, count, &policy);
    for (size_t i = 0; i < count; i++)
        found[i] = (char)(all[i].is_expired ? '.' : kinds[i]);
    assert_string_equal(found, kept);
}

static void keeps_what_a_kept_backup_needs(void **state)
{
    (void)state;
    expect_kept("FiiFiiFi", (struct retention_policy){.last = 4}, "...FiiFi");
    expect_kept("FiiFiiFi", (struct retention_policy){.last = 6}, "FiiFiiFi");
    expect_kept("FiiiiFiiiiF", (struct retention_policy){1, {0, 2, 0}}, ".....Fi...F");
    expect_kept("FFFFFFFFFFFFFFFFF", (struct retention_policy){1, {2, 3, 0}}, "......F......F.FF");
}

static void counts_no_damaged_backup(void **state)
{
    (void)state;
    expect_kept("FFiXii", (struct retention_policy){.last = 1}, ".FiXii");
    expect_kept("XXx", (struct retention_policy){.last = 1}, "XXx");
    expect_kept("FFFFFFXFF", (struct retention_policy){1, {0, 2, 0}}, ".....FX.F");
}

static void knows_the_calendar(void **state)
{
    (void)state;
    for (time_t midnight = DAY_S; midnight < 450L * 366 * DAY_S; midnight += DAY_S) {
        struct retention_backup two[] = {{.is_full = true, .time = (uint64_t)midnight - 1},
                                         {.is_full = true, .time = (uint64_t)midnight}};
        struct tm utc;
        gmtime_r(&midnight, &utc);
        assert_int_equal(retention_apply(two, 2, &(struct retention_policy){1, {0, 2, 0}}),
                         utc.tm_wday != 1);
        assert_int_equal(retention_apply(two, 2, &(struct retention_policy){1, {0, 0, 2}}),
                         utc.tm_mday != 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keeps_what_a_kept_backup_needs),
        cmocka_unit_test(counts_no_damaged_backup),
        cmocka_unit_test(knows_the_calendar),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
