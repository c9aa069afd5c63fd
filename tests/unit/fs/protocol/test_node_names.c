// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/text.h"
#include "fs/protocol/node_names.h"

static void expect_annotated(const struct node_names *names, const char *message,
                             const char *expected)
{
    TEXT(text, 128);
    node_names_annotate(names, message, &text);
    assert_string_equal(text.bytes, expected);
}

static void test_known_nodes_get_their_names(void **state)
{
    struct node_names names = {0};
    (void)state;
    node_names_set(&names, 2, "hv2");
    node_names_set(&names, UINT32_MAX, "last");
    expect_annotated(&names, "node 2", "node 2 (hv2)");
    expect_annotated(&names, "fenced by node 2 in slot 2: node 4294967295 is down",
                     "fenced by node 2 (hv2) in slot 2: node 4294967295 (last) is down");
    expect_annotated(&names, "node 3, node 2: x", "node 3, node 2 (hv2): x");
}

static void test_other_text_is_unchanged(void **state)
{
    static const char *const messages[] = {
        "",
        "node ",
        "this node is",
        "inode 2",
        "node 22",
        "node 2 (hv2) was added",
        "/vm/node 2",
        "node 2.raw",
        "node 4294967298",
        "node 18446744073709551618",
    };
    struct node_names names = {0};
    (void)state;
    node_names_set(&names, 2, "hv2");
    for (size_t i = 0; i < sizeof(messages) / sizeof(messages[0]); i++)
        expect_annotated(&names, messages[i], messages[i]);
}

static void test_a_name_is_replaced(void **state)
{
    struct node_names names = {0};
    (void)state;
    node_names_set(&names, 2, "old");
    node_names_set(&names, 2, "new");
    node_names_set(&names, 2, "");
    expect_annotated(&names, "node 2", "node 2 (new)");
}

static void test_a_full_table_drops_the_oldest(void **state)
{
    struct node_names names = {0};
    (void)state;
    for (uint32_t id = 1; id <= NODE_NAMES_MAX; id++)
        node_names_set(&names, id, "early");
    node_names_set(&names, 1000, "late");
    expect_annotated(&names, "node 1, node 2, node 1000",
                     "node 1, node 2 (early), node 1000 (late)");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known_nodes_get_their_names),
        cmocka_unit_test(test_other_text_is_unchanged),
        cmocka_unit_test(test_a_name_is_replaced),
        cmocka_unit_test(test_a_full_table_drops_the_oldest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
