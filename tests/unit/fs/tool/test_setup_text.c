// SPDX-License-Identifier: Apache-2.0
// What `lunfs cluster` reads and writes as text: host lists, corosync.conf and the join token.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/format/format.h"
#include "fs/tool/setup/corosync_conf.h"
#include "fs/tool/setup/join_token.h"

static bool add(struct node_list *list, const char *string)
{
    struct node_entry node;
    TEXT(why, 256);
    bool is_added = node_entry_parse(string, &node, &why) && node_list_add(list, &node, &why);
    assert_int_equal(why.length == 0, is_added);
    return is_added;
}

static void add_numbered(struct node_list *list, bool fits)
{
    TEXT(node, 64);
    text_add(&node, "h%u=10.0.0.%u,fd00::%u", list->count + 1, list->count + 1, list->count + 1);
    assert_int_equal(add(list, node.bytes), fits);
}

static void test_hosts_that_are_refused(void **state)
{
    static const char *const strings[] = {
        "=10.0.0.2,fd00::2",     "h 2=10.0.0.2,fd00::2", "h2\n}=10.0.0.2,fd00::2", "h2=",
        "h2=10.0.0.256,fd00::2", "h2=0.0.0.0,fd00::2",   "h1=10.0.0.2,fd00::2",    "h2=10.0.0.2",
        "h2=10.0.0.2,fd00:0::1", "h2=fd00::2,10.0.0.2",  "h2=127.0.1.1,fd00::2",
    };
    struct node_list list = {0};
    (void)state;
    add_numbered(&list, true);
    for (size_t i = 0; i < sizeof(strings) / sizeof(strings[0]); i++)
        assert_false(add(&list, strings[i]));
    while (list.count < NODE_LIST_MAX)
        add_numbered(&list, true);
    add_numbered(&list, false);
}

static void test_adding_equals_generating(void **state)
{
    struct node_list list = {0};
    struct corosync_conf conf;
    (void)state;
    add_numbered(&list, true);
    while (list.count < 5) {
        TEXT(before, 4096);
        TEXT(added, 4096);
        TEXT(generated, 4096);
        corosync_conf_generate("test", &list, &before);
        corosync_conf_parse(before.bytes, &conf);
        assert_int_equal(conf.origin, COROSYNC_OURS);
        assert_memory_equal(&conf.list, &list, sizeof(list));
        add_numbered(&list, true);
        assert_true(
            corosync_conf_add_node(before.bytes, &conf, &list.nodes[list.count - 1], &added));
        corosync_conf_generate("test", &list, &generated);
        assert_string_equal(added.bytes, generated.bytes);
        assert_int_equal(strstr(added.bytes, "two_node: 1") != NULL, list.count == 2);
    }
}

#define TOTEM(name)   "totem {\n\tcluster_name: " name "\n}\n"
#define NODE(address) "\tnode {\n\t\tring0_addr: " address "\n\t\t#ring1_addr: 10.0.0.1\n\t}\n"

static void test_only_the_stock_file_is_no_cluster(void **state)
{
    static const struct {
        const char *text;
        enum corosync_origin origin;
    } rows[] = {
        {"", COROSYNC_NONE},
        {TOTEM("debian") "nodelist {\n" NODE("127.0.0.1") "}\n", COROSYNC_NONE},
        {TOTEM("debian") "nodelist {\n" NODE("10.0.0.1") "}\n", COROSYNC_FOREIGN},
        {TOTEM("debian") "nodelist {\n" NODE("127.0.0.1") NODE("10.0.0.2") "}\n", COROSYNC_FOREIGN},
        {TOTEM("mine") "nodelist {\n" NODE("127.0.0.1") "}\n", COROSYNC_FOREIGN},
        {TOTEM("debian") "nodelist {\n" NODE("127.0.0.1"), COROSYNC_FOREIGN},
        {TOTEM("debian"), COROSYNC_FOREIGN},
        {"}\n", COROSYNC_FOREIGN},
    };
    struct corosync_conf conf;
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        corosync_conf_parse(rows[i].text, &conf);
        assert_int_equal(conf.origin, rows[i].origin);
    }
}

static void test_token_needs_its_volume(void **state)
{
    CLEANUP_FREE struct invitation *sent = memory_new(sizeof(*sent));
    CLEANUP_FREE struct invitation *received = memory_new(sizeof(*received));
    struct geometry volume = {.uuid = {1, 2, 3}, .hash_key = {4, 5, 6}};
    struct node_list list = {0};
    struct text conf;
    uint8_t uuid[16];
    (void)state;
    while (list.count < NODE_LIST_MAX)
        add_numbered(&list, true);
    text_init(&conf, sent->conf, sizeof(sent->conf));
    corosync_conf_generate("test", &list, &conf);
    text_copy(sent->directory, sizeof(sent->directory), "/vm");
    for (sent->key_bytes = 0; sent->key_bytes < 128; sent->key_bytes++)
        sent->key[sent->key_bytes] = (uint8_t)(sent->key_bytes * 37);
    CLEANUP_FREE char *token = join_token_seal(sent, &volume);
    assert_true(join_token_volume(token, uuid));
    assert_memory_equal(uuid, volume.uuid, sizeof(uuid));
    assert_true(join_token_open(token, &volume, received));
    assert_memory_equal(sent, received, sizeof(*sent));

    volume.hash_key[15] ^= 1;
    assert_false(join_token_open(token, &volume, received));
    for (size_t length = strlen(token); length > 0; length--) {
        token[length - 1] = '\0';
        assert_false(join_token_volume(token, uuid));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hosts_that_are_refused),
        cmocka_unit_test(test_adding_equals_generating),
        cmocka_unit_test(test_only_the_stock_file_is_no_cluster),
        cmocka_unit_test(test_token_needs_its_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
