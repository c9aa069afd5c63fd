// SPDX-License-Identifier: Apache-2.0
// What fsck.lunfs takes for an access control list, and what a repair makes of one that is none or
// does not say what the mode says.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "fs/check/passes/access_list.h"
#include "fsck/repair/rebuild_access_lists.h"

static const struct acl plain = {
    .count = 3,
    .entries = {{ACL_OWNER, 6, 0}, {ACL_GROUP, 4, 0}, {ACL_OTHERS, 0, 0}},
};
static const struct acl with_mask = {
    .count = 5,
    .entries = {{ACL_OWNER, 6, 0},
                {ACL_USER, 6, 1000},
                {ACL_GROUP, 4, 0},
                {ACL_MASK, 6, 0},
                {ACL_OTHERS, 0, 0}},
};

static enum access_list_verdict judge(const char *name, const struct acl *acl, uint32_t mode)
{
    uint8_t value[ACL_VALUE_BYTES_MAX];
    uint32_t length = (uint32_t)acl_encode(acl, value), part = length < 10 ? length : 10;
    struct format_xattr first = {.value_length = length,
                                 .name_length = (uint8_t)strlen(name),
                                 .name = (const uint8_t *)name,
                                 .value = value,
                                 .part_length = (uint16_t)part};
    struct access_list list;
    struct acl read;
    const char *reason = NULL;
    access_list_begin(&list, &first);
    access_list_add(&list, value + part, length - part);
    enum access_list_verdict verdict = access_list_judge(&list, mode, &read, &reason);
    assert_int_equal(reason == NULL, verdict == ACCESS_LIST_SOUND);
    return verdict;
}

static void test_verdicts(void **state)
{
    static const struct acl empty = {.count = 0};
    (void)state;
    assert_int_equal(judge(ACL_ACCESS_NAME, &with_mask, S_IFREG | 0660), ACCESS_LIST_SOUND);
    assert_int_equal(judge(ACL_ACCESS_NAME, &with_mask, S_IFREG | 0640), ACCESS_LIST_OFF_MODE);
    assert_int_equal(judge(ACL_ACCESS_NAME, &with_mask, S_IFLNK | 0660), ACCESS_LIST_INVALID);
    assert_int_equal(judge(ACL_ACCESS_NAME, &plain, S_IFREG | 0640), ACCESS_LIST_INVALID);
    assert_int_equal(judge(ACL_ACCESS_NAME, &empty, S_IFREG | 0640), ACCESS_LIST_INVALID);
    assert_int_equal(judge(ACL_DEFAULT_NAME, &plain, S_IFDIR | 0700), ACCESS_LIST_SOUND);
    assert_int_equal(judge(ACL_DEFAULT_NAME, &plain, S_IFREG | 0700), ACCESS_LIST_INVALID);
    assert_int_equal(judge("user.posix_acl_access", &empty, S_IFREG), ACCESS_LIST_SOUND);
}

static void test_longer_than_any_list(void **state)
{
    static const uint8_t bytes[1000];
    struct access_list list = {.name = ACL_ACCESS_NAME};
    struct acl acl;
    const char *reason = NULL;
    (void)state;
    for (int i = 0; i < 70; i++)
        access_list_add(&list, bytes, sizeof(bytes));
    assert_int_equal(access_list_judge(&list, S_IFREG, &acl, &reason), ACCESS_LIST_INVALID);
}

// --- the repair --------------------------------------------------------------------------------

// In two chunks, as if a value could only hold 40 bytes.
static void add_attribute(struct tree_build_items *items, uint64_t hash, const char *name,
                          const struct acl *acl)
{
    uint8_t bytes[100 + ACL_VALUE_BYTES_MAX];
    struct xattr_disk head = {.name_length = (uint8_t)strlen(name)};
    size_t value = sizeof(head) + strlen(name), end;
    struct format_key key = {.kind = ITEM_XATTR, .major = hash};
    end = value + acl_encode(acl, bytes + value);
    head.value_length = le32_make((uint32_t)(end - value));
    memcpy(bytes, &head, sizeof(head));
    memcpy(bytes + sizeof(head), name, strlen(name));
    tree_build_items_add(items, &key, bytes, 40);
    key.minor = 1;
    tree_build_items_add(items, &key, bytes + 40, (uint16_t)(end - 40));
}

static void test_repair(void **state)
{
    struct tree_build_items items;
    uint32_t mode = S_IFREG | S_ISGID | 0744, count = 3;
    (void)state;
    tree_build_items_init(&items);
    add_attribute(&items, 1, "user.anything", &with_mask);
    add_attribute(&items, 2, ACL_DEFAULT_NAME, &with_mask);
    add_attribute(&items, 3, ACL_ACCESS_NAME, &with_mask);
    assert_true(rebuild_access_lists(&items, &mode, &count));
    assert_int_equal(mode, S_IFREG | S_ISGID | 0640); // 0744 and 0660: what both grant
    assert_int_equal(count, 2);
    assert_int_equal(items.count, 4);
    assert_int_equal(items.items[1].key.major, 1);
    assert_int_equal(items.items[2].key.major, 3);
    assert_false(rebuild_access_lists(&items, &mode, &count));
    tree_build_items_deinit(&items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_verdicts),
        cmocka_unit_test(test_longer_than_any_list),
        cmocka_unit_test(test_repair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
