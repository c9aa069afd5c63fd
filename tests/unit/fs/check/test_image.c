// SPDX-License-Identifier: Apache-2.0
// Images with scrambled names: new names keep the order of the old ones, whatever lengths a
// directory has; and nothing of contents and names is left in a block, also not what an item that
// was deleted has left behind.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/random.h"
#include "fs/check/dump/image_content.h"
#include "fs/format/acl.h"
#include "fs/format/format_decode.h"

// --- names ---------------------------------------------------------------------------------------

struct name {
    uint64_t hash;
    uint8_t length;
    uint8_t bytes[FORMAT_NAME_BYTES_MAX];
};

static void make_keys(struct image_keys *keys, uint64_t seed)
{
    struct random random;
    random_init(&random, seed);
    for (size_t i = 0; i < sizeof(keys->old); i++) {
        keys->old[i] = (uint8_t)random_u64(&random);
        keys->secret[i] = (uint8_t)random_u64(&random);
    }
    do {
        for (size_t i = 0; i < sizeof(keys->new); i++)
            keys->new[i] = (uint8_t)random_u64(&random);
    } while (!image_keys_fit(keys));
}

static int compare_names(const void *a, const void *b)
{
    const struct name *x = a, *y = b;
    return x->hash < y->hash ? -1 : x->hash > y->hash;
}

// Also the keys of inner nodes, which lie between names.
static void expect_order_is_kept(struct name *all, size_t count, bool are_attributes, uint64_t seed)
{
    struct image_keys keys;
    struct image_names names;
    uint64_t last = 0;
    make_keys(&keys, seed);
    image_names_init(&names, &keys, are_attributes);
    for (size_t i = 0; i < count; i++) {
        all[i].hash = format_name_hash(keys.old, all[i].bytes, all[i].length);
        image_names_add(&names, all[i].hash, all[i].bytes, all[i].length);
        if (i % 50 == 7)
            image_names_add(&names, all[i].hash + 1, NULL, 0);
    }
    qsort(all, count, sizeof(*all), compare_names);
    image_names_choose(&names);
    assert_int_equal(names.misplaced_count, 0);
    for (size_t i = 0; i < count; i++) {
        uint8_t name[FORMAT_NAME_BYTES_MAX];
        memcpy(name, all[i].bytes, all[i].length);
        image_names_replace(&names, all[i].hash, name, all[i].length);
        uint64_t hash = format_name_hash(keys.new, name, all[i].length);
        assert_true(hash == image_names_hash(&names, all[i].hash));
        assert_true(i == 0 || hash > last);
        assert_true(memchr(name, '/', all[i].length) == NULL &&
                    memchr(name, 0, all[i].length) == NULL);
        if (all[i].length > 4 && !image_names_stays(&names, all[i].hash))
            assert_memory_not_equal(name, all[i].bytes, all[i].length);
        last = hash;
    }
    image_names_deinit(&names);
}

static void set_name(struct name *name, const char *text)
{
    name->length = (uint8_t)strlen(text);
    memcpy(name->bytes, text, name->length);
}

static void test_directories(void **state)
{
    enum { COUNT = 20000 };
    struct name *all = calloc(COUNT, sizeof(*all));
    char text[FORMAT_NAME_BYTES_MAX + 1];
    (void)state;
    for (int i = 0; i < COUNT; i++) {
        snprintf(text, sizeof(text), "%0*d", i % 3 == 0 ? 40 : 6, i);
        set_name(&all[i], text);
    }
    for (size_t count = 1; count <= COUNT; count *= 27)
        expect_order_is_kept(all, count, false, count);
    free(all);
}

// So few names are short that the order leaves little choice.
static void test_short_names(void **state)
{
    enum { ONE = 62, TWO = 256, LONG = 3000 };
    struct name all[ONE + TWO + LONG];
    char text[16];
    (void)state;
    for (int i = 0; i < ONE; i++) {
        snprintf(text, sizeof(text), "%c", i < 10 ? '0' + i : i < 36 ? 'a' + i - 10 : 'A' + i - 36);
        set_name(&all[i], text);
    }
    expect_order_is_kept(all, 1, false, 1);
    expect_order_is_kept(all, ONE, false, 2);
    for (int i = 0; i < TWO; i++) {
        snprintf(text, sizeof(text), "%02x", i);
        set_name(&all[i], text);
    }
    expect_order_is_kept(all, TWO, false, 3);
    for (int i = 0; i < LONG; i++) {
        snprintf(text, sizeof(text),
                 i < 20   ? "%c"
                 : i < 60 ? "%02d"
                          : "image-%d",
                 i < 20 ? 'a' + i : i);
        set_name(&all[i], text);
    }
    expect_order_is_kept(all, LONG, false, 4);
}

static void test_attributes(void **state)
{
    struct name all[8];
    (void)state;
    set_name(&all[0], ACL_ACCESS_NAME);
    set_name(&all[1], ACL_DEFAULT_NAME);
    set_name(&all[2], "security.capability");
    set_name(&all[3], "user.a");
    set_name(&all[4], "user.b");
    set_name(&all[5], "trusted.overlay.opaque");
    set_name(&all[6], "user.comment");
    set_name(&all[7], "nothing");
    for (uint64_t seed = 1; seed < 200; seed++)
        expect_order_is_kept(all, 8, true, seed);
}

// --- blocks --------------------------------------------------------------------------------------

static void put_item(struct inode_disk *inode, uint8_t kind, uint64_t major, const void *value,
                     uint16_t length)
{
    struct tree_node_disk *head = (struct tree_node_disk *)inode->root;
    struct tree_slot_disk slot = {.key = {.kind = kind, .major = le64_make(major)}};
    uint16_t count = le16_get(head->item_count);
    uint16_t start = (uint16_t)(le16_get(head->heap_start) - length);
    slot.offset = le16_make(start);
    slot.length = le16_make(length);
    memcpy(inode->root + start, value, length);
    memcpy(inode->root + sizeof(*head) + count * sizeof(slot), &slot, sizeof(slot));
    head->heap_start = slot.offset;
    head->item_count = le16_make((uint16_t)(count + 1));
}

static void put_remains(struct inode_disk *inode)
{
    struct tree_node_disk *head = (struct tree_node_disk *)inode->root;
    memcpy(inode->root + le16_get(head->heap_start) - 100, "secret remains", 14);
}

static bool holds(const void *bytes, const char *text)
{
    return memmem(bytes, BLOCK_BYTES, text, strlen(text)) != NULL;
}

static void strip(const struct image_keys *keys, struct inode_disk *inode)
{
    struct image_owner owner;
    image_owner_init(&owner, keys, true);
    image_owner_gather(&owner, (const uint8_t *)inode);
    image_owner_choose(&owner);
    image_block_strip(&owner, (uint8_t *)inode);
    image_owner_deinit(&owner);
}

static void make_inode(struct inode_disk *inode, uint32_t mode)
{
    memset(inode, 0, sizeof(*inode));
    inode->header.type = le16_make(BLOCK_TYPE_INODE);
    inode->mode = le32_make(mode);
    format_node_init(inode->root, sizeof(inode->root), 0);
}

static void test_contents(void **state)
{
    struct inode_disk inode;
    struct format_node node;
    (void)state;
    make_inode(&inode, S_IFREG | 0644);
    put_item(&inode, ITEM_INLINE, 0, "secret content", 14);
    put_remains(&inode);
    strip(NULL, &inode);
    assert_false(holds(&inode, "secret"));
    assert_int_equal(format_node_open(&node, inode.root, sizeof(inode.root), NULL), 0);
    assert_int_equal(format_node_item(&node, 0).length, 14);

    make_inode(&inode, S_IFLNK | 0777);
    put_item(&inode, ITEM_INLINE, 0, "secret target", 13);
    strip(NULL, &inode);
    assert_true(holds(&inode, "secret target"));
    struct image_keys keys;
    make_keys(&keys, 1);
    strip(&keys, &inode);
    assert_false(holds(&inode, "secret"));
    assert_true(holds(&inode, "xxxxxxxxxxxxx"));
}

static void test_names_in_blocks(void **state)
{
    static const char name[] = "secret name", attribute[] = "user.secret";
    struct inode_disk inode;
    struct image_keys keys;
    uint8_t value[100] = {0};
    struct dirent_disk entry = {
        .inode = le64_make(5000), .type = 8, .name_length = sizeof(name) - 1};
    struct xattr_disk xattr = {.value_length = le32_make(12), .name_length = sizeof(attribute) - 1};
    (void)state;
    make_keys(&keys, 2);
    make_inode(&inode, S_IFDIR | 0755);
    memcpy(value, &xattr, sizeof(xattr));
    memcpy(value + sizeof(xattr), attribute, sizeof(attribute) - 1);
    memcpy(value + sizeof(xattr) + sizeof(attribute) - 1, "secret value", 12);
    put_item(&inode, ITEM_XATTR, format_name_hash(keys.old, attribute, sizeof(attribute) - 1),
             value, sizeof(xattr) + sizeof(attribute) - 1 + 12);
    memcpy(value, &entry, sizeof(entry));
    memcpy(value + sizeof(entry), name, sizeof(name) - 1);
    put_item(&inode, ITEM_DIRENT, format_name_hash(keys.old, name, sizeof(name) - 1), value,
             sizeof(entry) + sizeof(name) - 1);
    put_remains(&inode);
    strip(&keys, &inode);
    assert_false(holds(&inode, "secret"));
    assert_true(holds(&inode, "user."));
    struct format_node node;
    struct format_dirent moved;
    assert_int_equal(format_node_open(&node, inode.root, sizeof(inode.root), NULL), 0);
    struct format_item item = format_node_item(&node, 1);
    assert_int_equal(format_dirent_decode(&item, &moved, NULL), 0);
    assert_int_equal(moved.inode, 5000);
    assert_true(item.key.major == format_name_hash(keys.new, moved.name, moved.name_length));
}

// A node that cannot be read keeps what makes it so.
static void test_unreadable_node(void **state)
{
    struct inode_disk inode;
    struct format_node node;
    const char *before = NULL, *after = NULL;
    (void)state;
    make_inode(&inode, S_IFREG | 0644);
    put_item(&inode, ITEM_INLINE, 0, "secret content", 14);
    ((struct tree_node_disk *)inode.root)->heap_free = le16_make(3000);
    assert_true(format_node_open(&node, inode.root, sizeof(inode.root), &before) < 0);
    strip(NULL, &inode);
    assert_false(holds(&inode, "secret"));
    assert_true(format_node_open(&node, inode.root, sizeof(inode.root), &after) < 0);
    assert_string_equal(before, after);
}

static void test_texts(void **state)
{
    struct image_keys keys;
    struct image_owner nobody;
    struct superblock_disk superblock = {.header.type = le16_make(BLOCK_TYPE_SUPERBLOCK)};
    struct claim_disk claim = {.header.type = le16_make(BLOCK_TYPE_CLAIM)};
    struct heartbeat_disk heartbeat = {.header.type = le16_make(BLOCK_TYPE_HEARTBEAT)};
    struct mailbox_disk mailbox = {.header.type = le16_make(BLOCK_TYPE_MAILBOX)};
    (void)state;
    make_keys(&keys, 3);
    memcpy(superblock.label, "secret", 6);
    memcpy(superblock.hash_key, keys.old, sizeof(keys.old));
    memcpy(claim.host_name, "secret-host", 11);
    memcpy(heartbeat.node_name, "secret-host", 11);
    memcpy(mailbox.reason, "secret-host says so", 19);
    void *blocks[] = {&superblock, &claim, &heartbeat, &mailbox};
    image_owner_init(&nobody, &keys, false);
    for (size_t i = 0; i < sizeof(blocks) / sizeof(blocks[0]); i++) {
        image_block_strip(&nobody, blocks[i]);
        assert_false(holds(blocks[i], "secret"));
    }
    assert_int_equal(strnlen((const char *)superblock.label, sizeof(superblock.label)), 6);
    assert_memory_equal(superblock.hash_key, keys.new, sizeof(keys.new));
    assert_memory_equal(claim.host_name, heartbeat.node_name, sizeof(claim.host_name));
    image_owner_deinit(&nobody);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_directories),     cmocka_unit_test(test_short_names),
        cmocka_unit_test(test_attributes),      cmocka_unit_test(test_contents),
        cmocka_unit_test(test_names_in_blocks), cmocka_unit_test(test_unreadable_node),
        cmocka_unit_test(test_texts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
