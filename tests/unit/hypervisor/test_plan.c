// SPDX-License-Identifier: Apache-2.0
// The file of a recovery plan: what is accepted, and what each mistake is called.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/manage/plan/plan.h"

#define SITES                                                                                      \
    "'protected': {'hosts': ['a1'], 'volume': '/vm'},"                                             \
    "'recovery': {'hosts': ['b1', 'b2'], 'volume': '/dr'},"
#define GROUPS       "'groups': [{'name': 'all', 'vms': ['db']}]"
#define GROUP(text)  "{" SITES "'groups': [{'name': 'all', " text "}]}"
#define PAIRS(text)  "{" SITES GROUPS ", 'networks': [" text "]}"
#define BESIDE(text) "{" SITES GROUPS ", " text "}"

// Single quotes stand for double ones.
static struct plan *parse(const char *file, struct text *why)
{
    char copy[1024];
    text_copy(copy, sizeof(copy), file);
    for (char *quote = strchr(copy, '\''); quote != NULL; quote = strchr(quote, '\''))
        *quote = '"';
    return plan_parse(copy, why);
}

static void reads_order_paths_and_networks(void **state)
{
    (void)state;
    TEXT(why, PLAN_WHY_BYTES);
    struct plan *plan =
        parse("\xef\xbb\xbf{" SITES "'keep': 3,\r\n'groups': ["
              "{'name': 'data', 'vms': ['db', './top'], 'directories': ['a b/'], 'delay': '1 min'},"
              "{'name': 'rest', 'vms': ['x/web'], 'start': false}],"
              "'networks': [{'protected': 'VLAN=20, bridge=br0', 'recovery': 'tap1'}]}\r\n",
              &why);
    assert_string_equal(why.bytes, "");
    static const char *const paths[] = {"a b", "vms/db", "top", "x/web"};
    assert_int_equal(plan->member_count, 4);
    for (size_t i = 0; i < plan->member_count; i++)
        assert_string_equal(plan->members[i].path, paths[i]);
    assert_int_equal(plan->groups[0].delay_ms, 60000);
    assert_int_equal(plan->groups[1].first, 3);
    assert_true(plan->groups[0].starts && !plan->groups[1].starts);
    assert_string_equal(plan->keep, "3");
    assert_string_equal(
        plan_find_network(plan, PLAN_PROTECTED, "bridge=br0,vlan=20")->at[PLAN_RECOVERY], "tap1");
    assert_null(plan_find_network(plan, PLAN_PROTECTED, "bridge=br0"));
    plan_free(plan);
}

static void names_each_mistake(void **state)
{
    static const char *const cases[][2] = {
        {"", "line 1: unexpected end"},
        {"{\n\n,}", "line 3"},
        {"[]", "not a JSON object"},
        {"{" GROUPS "}", "protected is missing"},
        {"{'protected': {'hosts': ['-oProxyCommand'], 'volume': '/vm'}}", "invalid host"},
        {"{'protected': {'hosts': 'a1', 'volume': '/vm'}}", "hosts must be a list"},
        {"{'protected': {'hosts': ['a1'], 'volume': 'vm'}}", "needs volume"},
        {"{" SITES "'groups': []}", "at least one"},
        {BESIDE("'network': []"), "unknown member 'network'"},
        {BESIDE("'interval': 'often'"), "interval"},
        {GROUP("'vms': []"), "neither vms nor directories"},
        {GROUP("'vms': [null]"), "lists of strings"},
        {GROUP("'vms': ['']"), "invalid VM"},
        {GROUP("'vms': ['db'], 'delay': '2h'"), "delay"},
        {GROUP("'vms': ['db', 'vms/db']"), "the same directory"},
        {GROUP("'vms': ['db'], 'directories': ['vms']"), "contains the other"},
        {GROUP("'directories': ['a/../../etc']"), "invalid directory"},
        {GROUP("'directories': ['/vm/a']"), "relative to the volume"},
        {PAIRS("{'protected': 'bridge=a'}"), "needs recovery"},
        {PAIRS("{'protected': 'bridge=a,mtu=9000', 'recovery': 'b'}"), "only bridge and vlan"},
        {PAIRS("{'protected': 'a', 'recovery': 'b'}, {'protected': 'a', 'recovery': 'c'}"),
         "mapped twice"},
        {PAIRS("{'protected': 'a', 'recovery': 'b', 'test': 'b'}"), "production network"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        TEXT(why, PLAN_WHY_BYTES);
        assert_null(parse(cases[i][0], &why));
        if (strstr(why.bytes, cases[i][1]) == NULL)
            fail_msg("%s: %s", cases[i][0], why.bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(reads_order_paths_and_networks),
                                       cmocka_unit_test(names_each_mistake)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
