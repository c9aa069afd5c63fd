// SPDX-License-Identifier: Apache-2.0
// Which rights of the users who chose a path count when root opens it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <linux/posix_acl.h>

#include "base/endian.h"
#include "base/host/path_owners.h"

enum { ALICE = 1001, BOB = 1002 };

static void add_acl_entry(struct path_permissions *file, unsigned tag, unsigned rights, uint32_t id)
{
    if (file->acl_bytes == 0)
        file->acl_bytes = 4;
    const le32_t entry[] = {le32_make(tag | rights << 16), le32_make(id)};
    memcpy(file->acl + file->acl_bytes, entry, sizeof(entry));
    file->acl_bytes += 8;
}

static void only_certain_rights_count(void **state)
{
    struct path_owners owners = {0};
    struct path_permissions file = {.uid = BOB, .mode = 0660};
    (void)state;
    path_owners_add(&owners, 0);
    path_owners_add(&owners, BOB);
    assert_true(path_owners_may_open(&owners, &file, true));
    path_owners_add(&owners, ALICE);
    assert_false(path_owners_may_open(&owners, &file, false));
    file.mode = 0604; // she may be in the group
    assert_false(path_owners_may_open(&owners, &file, false));
    file.mode = 0664;
    assert_true(path_owners_may_open(&owners, &file, false));
    assert_false(path_owners_may_open(&owners, &file, true));
    file.acl_bytes = -1;
    assert_false(path_owners_may_open(&owners, &file, false));
}

static void the_group_of_the_image_counts(void **state)
{
    struct path_owners member = {0}, of_root = {0};
    struct path_permissions template = {.gid = 50, .mode = 0640}, secret = {.mode = 0640};
    (void)state;
    path_owners_add_image(&member, ALICE, 50);
    path_owners_add_image(&of_root, ALICE, 0);
    assert_true(path_owners_may_open(&member, &template, false));
    assert_false(path_owners_may_open(&member, &template, true));
    assert_false(path_owners_may_open(&member, &secret, false));
    assert_false(path_owners_may_open(&of_root, &secret, false));
    add_acl_entry(&template, ACL_GROUP_OBJ, 0, 0);
    assert_false(path_owners_may_open(&member, &template, false));
}

static void an_acl_grants_and_denies(void **state)
{
    struct path_owners owners = {0};
    struct path_permissions granted = {.mode = 0640}, denied = {.mode = 0644}, group = denied;
    (void)state;
    path_owners_add(&owners, ALICE);
    add_acl_entry(&granted, ACL_USER, ACL_READ | ACL_WRITE, ALICE);
    assert_true(path_owners_may_open(&owners, &granted, false));
    assert_false(path_owners_may_open(&owners, &granted, true)); // the mask
    add_acl_entry(&denied, ACL_USER, 0, ALICE);
    assert_false(path_owners_may_open(&owners, &denied, false));
    add_acl_entry(&group, ACL_GROUP, 0, 50);
    assert_false(path_owners_may_open(&owners, &group, false));
}

static void a_closed_directory_hides_the_files_of_others(void **state)
{
    struct path_owners owners = {0}, many = {0};
    const struct path_permissions directory = {.mode = 0744}, public = {.mode = 0644},
                                  own = {.uid = ALICE, .mode = 0600};
    (void)state;
    path_owners_add(&owners, ALICE);
    path_owners_enter(&owners, &directory);
    assert_false(path_owners_may_open(&owners, &public, false));
    assert_true(path_owners_may_open(&owners, &own, true));
    for (uid_t uid = 1; uid <= 2 * PATH_OWNERS_MAX; uid++) {
        path_owners_add(&many, uid);
        assert_int_equal(path_owners_may_open(&many, &public, false), uid <= PATH_OWNERS_MAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_certain_rights_count),
        cmocka_unit_test(the_group_of_the_image_counts),
        cmocka_unit_test(an_acl_grants_and_denies),
        cmocka_unit_test(a_closed_directory_hides_the_files_of_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
