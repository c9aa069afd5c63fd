// SPDX-License-Identifier: Apache-2.0
// What `lunfs cluster` reads and writes as text: host lists, corosync.conf and the join token.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/evp.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/text.h"
#include "fs/format/format.h"
#include "fs/tool/setup/corosync_conf.h"
#include "fs/tool/setup/join_token.h"
#include "fs/tool/setup/key_envelope.h"
#include "fs/tool/setup/link_steps.h"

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
        "=10.0.0.2,fd00::2",      "h 2=10.0.0.2,fd00::2",
        "h2\n}=10.0.0.2,fd00::2", "h2=",
        "h2=10.0.0.256,fd00::2",  "h2=0.0.0.0,fd00::2",
        "h1=10.0.0.2,fd00::2",    "h2=10.0.0.2",
        "h2=10.0.0.2,fd00:0::1",  "h2=fd00::2,10.0.0.2",
        "h2=127.0.1.1,fd00::2",   "h2=224.0.0.1,fd00::2",
        "h2=10.0.0.2,ff02::1",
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
        assert_true(corosync_conf_replace_nodes(before.bytes, &conf, &list, &added));
        corosync_conf_generate("test", &list, &generated);
        assert_string_equal(added.bytes, generated.bytes);
        assert_int_equal(strstr(added.bytes, "two_node: 1") != NULL, list.count == 2);
    }
}

static void replace(char text[4096], const struct node_list *list, struct corosync_conf *conf)
{
    TEXT(changed, 4096);
    assert_true(corosync_conf_replace_nodes(text, conf, list, &changed));
    text_copy(text, 4096, changed.bytes);
    corosync_conf_parse(text, conf);
    assert_memory_equal(&conf->list, list, sizeof(*list));
}

static void test_a_change_keeps_edits_and_never_reuses_an_id(void **)
{
    char text[4096] = "# Written by lunfs cluster.\nnodelist {\n# rack 4\n"
                      "node {\nname: h1\nnodeid: 1\nquorum_votes: 1\nring0_addr: 10.0.0.1\n}\n"
                      "node {\nname: h2\nnodeid: 7\nring0_addr: 10.0.0.2\n}\n}\n"
                      "quorum {\ndevice {\nmodel: net\n}\n}\nsystem {\nsched_rr: no\n}\n"
                      "totem {\nmiss_count_const: 7\ntoken: 5000\n}\n";
    struct corosync_conf conf;
    corosync_conf_parse(text, &conf);
    uint32_t settings = conf.shared_settings;
    struct node_list list = conf.list;
    node_list_remove(&list, "h2");
    replace(text, &list, &conf);
    assert_true(node_list_was_removed(&conf.list, "h2"));
    assert_true(add(&list, "h2=10.0.0.3"));
    replace(text, &list, &conf);
    assert_false(node_list_was_removed(&conf.list, "h2"));
    assert_int_equal(conf.list.nodes[1].id, 8);
    assert_int_equal(conf.shared_settings, settings);
    assert_true(strstr(text, "# rack 4") && strstr(text, "quorum_votes: 1") &&
                strstr(text, "sched_rr"));
    assert_non_null(strstr(text, "totem {\ntoken: 5000\n    miss_count_const: 1\n}\n"));
    assert_null(strstr(text, "two_node"));
}

static void make_random_list(struct random *random, struct node_list *list)
{
    unsigned link_count = 1 + (unsigned)random_below(random, NODE_LINKS_MAX - 1);
    *list = (struct node_list){.count = 0};
    while (list->count < 3) {
        TEXT(node, 256);
        text_add(&node, "h%u", list->count);
        for (unsigned link = 0; link < link_count; link++)
            text_add(&node, "%c10.%u.%u.%u", link == 0 ? '=' : ',', random_below(random, 4) == 0,
                     link, list->count + 1);
        assert_true(add(list, node.bytes));
    }
}

// corosync takes it, and a link that was there before, or that the step has waited for, remains.
static void check_step(const struct node_list *before, const struct node_list *after, int needed)
{
    unsigned kept = 0, lost = 0;
    for (unsigned link = 0; link < NODE_LINKS_MAX; link++) {
        bool had = *before->nodes[0].addresses[link], has = *after->nodes[0].addresses[link];
        for (unsigned i = 0; had && has && i < before->count; i++)
            assert_string_equal(before->nodes[i].addresses[link], after->nodes[i].addresses[link]);
        kept |= (unsigned)(had && has) << link;
        lost += had && !has;
    }
    assert_true(lost == 0 || (needed != LINK_NONE && (kept >> needed & 1) != 0));
}

// Rule 147. After any step the command is killed, and the next has another goal.
static void test_addresses_change_by_reloads_that_corosync_takes(void **)
{
    static struct node_list list, before, goal;
    static struct corosync_conf conf;
    char text[4096];
    struct random random;
    struct text out;
    random_init(&random, 147);
    make_random_list(&random, &list);
    text_init(&out, text, sizeof(text));
    corosync_conf_generate("test", &list, &out);
    corosync_conf_parse(text, &conf);
    for (int round = 0, needed; round < 400; round++) {
        uint64_t steps = round % 2 == 0 ? random_below(&random, 8) : 5 * NODE_LINKS_MAX;
        make_random_list(&random, &goal);
        if (round % 4 == 1) {
            goal = list;
            link_steps_settle(&goal);
        }
        for (before = list; steps > 0 && link_steps_next(&list, &goal, &needed); steps--) {
            check_step(&before, &list, needed);
            replace(text, &list, &conf);
            before = list;
        }
        if (round % 2 == 1)
            assert_memory_equal(&list, &goal, sizeof(list));
    }
}

static void test_only_its_receiver_opens_a_key(void **)
{
    EVP_PKEY *receiver = key_envelope_make_receiver(), *other = key_envelope_make_receiver();
    CLEANUP_JSON struct json_object *announcement = json_object_new_object();
    uint8_t key[COROSYNC_KEY_BYTES_MAX] = {0}, opened[COROSYNC_KEY_BYTES_MAX];
    assert_null(key_envelope_seal(announcement, key, sizeof(key)));
    assert_true(key_envelope_announce(receiver, announcement));
    CLEANUP_JSON struct json_object *envelope = key_envelope_seal(announcement, key, sizeof(key));
    assert_null(strstr(json_object_to_json_string(envelope), "0000000000000000"));
    assert_int_equal(key_envelope_open(other, envelope, opened), 0);
    assert_int_equal(key_envelope_open(receiver, envelope, opened), sizeof(key));
    assert_memory_equal(opened, key, sizeof(key));
    EVP_PKEY_free(receiver);
    EVP_PKEY_free(other);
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
        cmocka_unit_test(test_a_change_keeps_edits_and_never_reuses_an_id),
        cmocka_unit_test(test_addresses_change_by_reloads_that_corosync_takes),
        cmocka_unit_test(test_only_its_receiver_opens_a_key),
        cmocka_unit_test(test_only_the_stock_file_is_no_cluster),
        cmocka_unit_test(test_token_needs_its_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
