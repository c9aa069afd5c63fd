// SPDX-License-Identifier: Apache-2.0
// What a revert does with owner, mode and ACL, against a model of the kernel's access check: seeded
// pairs of files, and every user in every combination of groups.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/random.h"
#include "fs/trees/tool_access.h"

enum { IDS = 4, ROUNDS = 20000 }; // users and groups are 0 to IDS - 1

// `groups` has a bit for each group that the user is in. `wanted` is a set of rwx bits.
static bool may(const struct tool_access *file, unsigned user, unsigned groups, unsigned wanted)
{
    unsigned mask = file->mode >> 3 & 7;
    bool is_in_a_group = false;
    if (user == file->uid)
        return (wanted & ~(file->mode >> 6)) == 0;
    if (file->acl.count == 0 || mask == 0)
        return (wanted & ~((groups >> file->gid & 1) != 0 ? mask : file->mode)) == 0;
    for (unsigned i = 0; i < file->acl.count; i++) {
        const struct acl_entry *entry = &file->acl.entries[i];
        bool grants = (wanted & ~(entry->permissions & mask)) == 0;
        unsigned group = entry->tag == ACL_GROUP ? file->gid : entry->id;
        if (entry->tag == ACL_USER && entry->id == user)
            return grants;
        if ((entry->tag == ACL_GROUP || entry->tag == ACL_GROUP_NAMED) && (groups >> group & 1)) {
            if (grants)
                return true;
            is_in_a_group = true;
        }
    }
    return !is_in_a_group && (wanted & ~file->mode) == 0;
}

static unsigned below(struct random *random, unsigned count)
{
    return (unsigned)(random_u64(random) % count);
}

static void add_entry(struct tool_access *file, uint16_t tag, unsigned rights, unsigned id)
{
    file->acl.entries[file->acl.count++] = (struct acl_entry){tag, (uint16_t)(rights & 7), id};
}

static void add_named(struct random *random, struct tool_access *file, uint16_t tag)
{
    for (unsigned id = 0; id < IDS; id++) {
        if (below(random, 4) == 0)
            add_entry(file, tag, below(random, 8) & 6, id);
    }
}

// Few owners and two kinds of rights, so that one file is often within the other.
static void make_file(struct random *random, struct tool_access *file)
{
    file->uid = below(random, 8) == 0;
    file->gid = below(random, 8) == 0;
    file->mode = S_IFREG | 0600 | (below(random, 0100) & 0066);
    file->acl.count = 0;
    if (below(random, 3) == 0)
        return;
    add_entry(file, ACL_OWNER, file->mode >> 6, ~0u);
    add_named(random, file, ACL_USER);
    add_entry(file, ACL_GROUP, below(random, 8) & 6, ~0u);
    add_named(random, file, ACL_GROUP_NAMED);
    add_entry(file, ACL_MASK, file->mode >> 3, ~0u);
    add_entry(file, ACL_OTHERS, file->mode, ~0u);
}

// From `first_user` on.
static void assert_not_wider(const struct tool_access *file, const struct tool_access *limit,
                             unsigned first_user)
{
    for (unsigned user = first_user; user <= IDS; user++) {
        for (unsigned groups = 0; groups < 1u << IDS; groups++) {
            for (unsigned wanted = 2; wanted <= 6; wanted += 2) {
                if (may(file, user, groups, wanted) && !may(limit, user, groups, wanted))
                    fail_msg("user %u in groups %#x gains %u", user, groups, wanted);
            }
        }
    }
}

static void test_revert_lets_nobody_in(void **state)
{
    struct tool_access snapshot, present;
    struct random random;
    unsigned restored = 0;
    (void)state;
    random_init(&random, 1);
    for (int round = 0; round < ROUNDS; round++) {
        make_file(&random, &snapshot);
        make_file(&random, &present);
        assert_true(tool_access_is_within(&snapshot, &snapshot));
        restored += tool_access_limit(&snapshot, &present);
        assert_not_wider(&snapshot, &present, 0);
    }
    assert_in_range(restored, ROUNDS / 50, ROUNDS / 2);
}

static void test_copy_with_another_group_lets_nobody_in(void **state)
{
    struct tool_access original;
    struct random random;
    (void)state;
    random_init(&random, 2);
    for (int round = 0; round < ROUNDS; round++) {
        make_file(&random, &original);
        struct tool_access copy = original;
        tool_access_change_owner(&copy, copy.uid, 2);
        assert_not_wider(&copy, &original, 0);
    }
}

static void test_set_id_bits_stay_with_their_owner(void **state)
{
    struct tool_access file = {.uid = 1, .gid = 1, .mode = S_IFREG | 06755};
    struct tool_access present = {.uid = 0, .gid = 0, .mode = S_IFREG | 06755};
    struct tool_access copy = file;
    (void)state;
    assert_false(tool_access_limit(&file, &present));
    assert_int_equal(file.uid, 0);
    assert_int_equal(file.mode, S_IFREG | 0755);
    tool_access_change_owner(&copy, 2, 1);
    assert_int_equal(copy.mode, S_IFREG | 02755);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_revert_lets_nobody_in),
        cmocka_unit_test(test_copy_with_another_group_lets_nobody_in),
        cmocka_unit_test(test_set_id_bits_stay_with_their_owner),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
