// SPDX-License-Identifier: Apache-2.0
// Which of the volumes that a scan has found the LUN belongs to, and when that must stay open.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "fsck/rescue/found_volume.h"

struct remains {
    uint64_t lowest_block, base_block, created_ns;
    bool has_first_group;
};

enum { NEITHER = -1 };

static const struct {
    const char *name;
    struct remains volumes[2];
    int chosen;
} pairs[] = {
    {"formatted again with the same layout", {{2321, 8704, 9, true}, {9728, 8704, 0, false}}, 0},
    {"the same, and the clock was set back", {{2321, 8704, 1, true}, {9729, 8704, 9, false}}, 0},
    {"the earlier one had more slots", {{2321, 8704, 9, true}, {2322, 16896, 1, true}}, 0},
    {"the earlier one had fewer slots", {{2321, 8704, 9, true}, {4608, 4608, 1, true}}, 0},
    {"an older image in a file", {{2321, 8704, 9, true}, {41472, 41472, 1, true}}, 0},
    {"a newer image in a file", {{2321, 8704, 1, true}, {41472, 41472, 9, true}}, NEITHER},
    {"the one that starts first may be the real one, overwritten",
     {{12800, 8704, 9, true}, {5632, 4608, 0, false}},
     NEITHER},
    {"neither has a root directory", {{2321, 8704, 0, false}, {2322, 4608, 0, false}}, NEITHER},
};

static void add(struct found_volumes *found, uint8_t id, const struct remains *remains)
{
    const uint8_t format_id[16] = {id};
    struct found_volume *volume = found_volumes_note(found, format_id, remains->lowest_block + 7);
    assert_ptr_equal(found_volumes_note(found, format_id, remains->lowest_block), volume);
    if (volume == NULL)
        return;
    volume->geometry.ag_base_block = remains->base_block;
    volume->geometry.created_ns = remains->created_ns;
    volume->has_first_group = remains->has_first_group;
}

static void test_pairs_in_either_order(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
        for (uint8_t first = 0; first < 2; first++) {
            struct found_volumes found = {.count = 0};
            add(&found, first, &pairs[i].volumes[first]);
            add(&found, 1 - first, &pairs[i].volumes[1 - first]);
            const struct found_volume *chosen = found_volumes_choose(&found);
            if ((chosen != NULL ? chosen->geometry.format_id[0] : NEITHER) != pairs[i].chosen)
                fail_msg("%s", pairs[i].name);
        }
    }
}

// One that was not recorded may be the real one.
static void test_too_many(void **state)
{
    const struct remains real = {2321, 8704, 9, true}, other = {41472, 41472, 1, true};
    struct found_volumes found = {.count = 0};
    (void)state;
    assert_null(found_volumes_choose(&found));
    add(&found, 0, &real);
    for (unsigned id = 1; id < FOUND_VOLUMES_MAX; id++)
        add(&found, (uint8_t)id, &other);
    assert_ptr_equal(found_volumes_choose(&found), &found.volumes[0]);
    add(&found, FOUND_VOLUMES_MAX, &other);
    assert_null(found_volumes_choose(&found));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pairs_in_either_order),
        cmocka_unit_test(test_too_many),
    };
    return cmocka_run_group_tests_name("found volumes", tests, NULL, NULL);
}
