// SPDX-License-Identifier: Apache-2.0
// The route tables, the reading of paths and members, and the limit on login attempts.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/login_limit.h"

// --- the tables ----------------------------------------------------------------------------------

static void test_every_route_is_reached_by_its_own_path(void **state)
{
    (void)state;
    for (size_t i = 0; route_at(i) != NULL; i++) {
        struct route_match match;
        assert_int_equal(route_find(route_at(i)->method, route_at(i)->path, &match), 0);
        assert_ptr_equal(match.route, route_at(i));
        for (size_t j = 0; j < i; j++)
            assert_string_not_equal(route_at(i)->id, route_at(j)->id);
    }
}

static void test_only_the_login_is_open_and_no_viewer_runs_a_task(void **state)
{
    (void)state;
    for (size_t i = 0; route_at(i) != NULL; i++) {
        const struct route *route = route_at(i);
        assert_int_equal(route->role == ROLE_NONE, route->handler == HANDLER_LOGIN);
        if (route->handler != HANDLER_TASK)
            continue;
        assert_true(route->role >= ROLE_OPERATOR);
        assert_string_not_equal(route->method, "GET"); // which needs no CSRF token
    }
}

static void check_words(const struct route *route, const char *template, bool must_be_given)
{
    for (const char *at = strchr(template, '{'); at != NULL; at = strchr(at + 1, '{')) {
        char word[ROUTE_NAME_BYTES + 2], name[ROUTE_NAME_BYTES];
        text_copy(word, strcspn(at, "}") + 2, at);
        text_copy(name, strcspn(at, "}"), at + 1);
        const struct field *field = route_find_field(route, name);
        if (strstr(route->path, word) == NULL &&
            (field == NULL || (must_be_given && !field->is_required)))
            fail_msg("%s: nothing gives %s a value", route->id, word);
    }
}

static void test_commands_and_titles_name_existing_values(void **state)
{
    (void)state;
    for (size_t i = 0; route_at(i) != NULL; i++) {
        const struct route *route = route_at(i);
        if (route->command != NULL)
            check_words(route, route->command, false);
        if (route->handler == HANDLER_TASK)
            check_words(route, route->title, true);
        for (size_t j = 0; route_field_at(route, j) != NULL; j++)
            assert_ptr_equal(route_find_field(route, route_field_at(route, j)->name),
                             route_field_at(route, j));
    }
}

// --- paths ---------------------------------------------------------------------------------------

static void test_segments_are_decoded_after_the_split(void **state)
{
    struct route_match match;
    (void)state;
    assert_int_equal(route_find("DELETE", "/api/v1/vms/%2Fvm%2fa%20b/snapshots/x+y", &match), 0);
    assert_string_equal(route_parameter(&match, "vm"), "/vm/a b");
    assert_string_equal(route_parameter(&match, "snapshot"), "x+y");
    assert_null(route_parameter(&match, "host"));
}

static void test_invalid_paths_find_no_route(void **state)
{
    static const char *const paths[] = {"",
                                        "/api/v1/vms/",
                                        "/api/v1//vms",
                                        "/api/v1/vms/a%00b",
                                        "/api/v1/vms/a%4",
                                        "/api/v1/vms/%zz",
                                        "/api/v1/vms/a/b"};
    struct route_match match;
    (void)state;
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++)
        assert_int_equal(route_find("GET", paths[i], &match), 404);
    assert_int_equal(route_find("PUT", "/api/v1/session", &match), 405);
    assert_string_equal(match.allowed, "POST, GET, DELETE");
}

// --- members -------------------------------------------------------------------------------------

// `expected` is the values as JSON, or the refusal.
static void check_creation(const char *body, const char *expected)
{
    struct route_match match;
    TEXT(why, 400);
    assert_int_equal(route_find("POST", "/api/v1/vms", &match), 0);
    CLEANUP_JSON struct json_object *values =
        fields_read(match.route, NULL, body, strlen(body), &why);
    assert_string_equal(
        values != NULL ? json_object_to_json_string_ext(values, JSON_C_TO_STRING_PLAIN) : why.bytes,
        expected);
}

static void test_values_as_clients_write_them(void **state)
{
    static const char clean[] = "{\"name\":[\"a\"],\"vcpus\":[\"2\"],\"tpm\":[\"on\"],"
                                "\"disk\":[\"4G\"]}";
    (void)state;
    check_creation("{\"name\":\"a\",\"vcpus\":2,\"tpm\":true,\"disk\":[\"4G\"]}", clean);
    check_creation("\xef\xbb\xbf{\r\n\"name\": \"a\", \"vcpus\": \"2\", \"tpm\": \"on\",\r\n"
                   "\"disk\": \"4G\", \"memory\": null, \"net\": []}\r\n",
                   clean);
}

static void test_refusals_name_the_member(void **state)
{
    (void)state;
    check_creation("", "'name' is required");
    check_creation("{\"name\":\"a\",\"memroy\":1}", "unknown member 'memroy'");
    check_creation("{\"name\":\"a\",\"wait\":1}", "unknown member 'wait'");
    check_creation("{\"name\":[\"a\"]}", "'name' must be a string");
    check_creation("{\"name\":\"a\\u0000b\"}", "'name' contains a zero byte");
    check_creation("{\"vcpus\":1.5}", "'vcpus' must be a whole number");
    check_creation("{\"vcpus\":-1}", "'vcpus' must be a whole number that is not negative");
    check_creation("{\"name\":", "the body is not a valid JSON object: it is incomplete");
    check_creation("{\"a\":[[[[[[1]]]]]]}",
                   "the body is not a valid JSON object: it is nested more than 4 deep");
}

// --- logins --------------------------------------------------------------------------------------

enum { HOME = 1, ELSEWHERE, ALICE, BOB, PERIOD_MS = WEB_LOGIN_PERIOD_S * 1000 };

static int make_limit(void **state)
{
    *state = calloc(1, sizeof(struct login_limit));
    return *state == NULL;
}

static int free_limit(void **state)
{
    free(*state);
    return 0;
}

static void test_guessing_locks_out_only_the_guesser(void **state)
{
    for (int64_t i = 0; i < WEB_LOGINS_PER_USER_AND_ADDRESS; i++)
        assert_int_equal(login_limit_admit(*state, ELSEWHERE, ALICE, i * 1000), 0);
    assert_int_equal(login_limit_admit(*state, ELSEWHERE, ALICE, 10000), WEB_LOGIN_PERIOD_S - 10);
    assert_int_equal(login_limit_admit(*state, HOME, ALICE, 10000), 0);
    assert_int_equal(login_limit_admit(*state, ELSEWHERE, ALICE, PERIOD_MS), 0);
    assert_int_equal(login_limit_admit(*state, ELSEWHERE, ALICE, PERIOD_MS), 1);
}

static void test_an_own_account_does_not_reset_the_count(void **state)
{
    for (int i = 0; i < WEB_LOGINS_PER_USER_AND_ADDRESS; i++) {
        assert_int_equal(login_limit_admit(*state, HOME, ALICE, 0), 0);
        assert_int_equal(login_limit_admit(*state, HOME, BOB, 0), 0);
        login_limit_forgive(*state, HOME, BOB);
    }
    assert_int_equal(login_limit_admit(*state, HOME, BOB, 0), 0);
    assert_int_equal(login_limit_admit(*state, HOME, ALICE, 0), WEB_LOGIN_PERIOD_S);
}

static void test_many_names_and_many_addresses_are_limited(void **state)
{
    for (uint64_t i = 0; i < WEB_LOGINS_PER_ADDRESS; i++)
        assert_int_equal(login_limit_admit(*state, HOME, 100 + i, 0), 0);
    assert_int_equal(login_limit_admit(*state, HOME, ALICE, 0), WEB_LOGIN_PERIOD_S);
    for (uint64_t i = WEB_LOGINS_PER_ADDRESS; i < WEB_LOGINS_IN_ALL; i++)
        assert_int_equal(login_limit_admit(*state, 100 + i, ALICE, 0), 0);
    assert_int_equal(login_limit_admit(*state, ELSEWHERE, BOB, 0), WEB_LOGIN_PERIOD_S);
}

#define LOGIN_TEST(name) cmocka_unit_test_setup_teardown(name, make_limit, free_limit)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_route_is_reached_by_its_own_path),
        cmocka_unit_test(test_only_the_login_is_open_and_no_viewer_runs_a_task),
        cmocka_unit_test(test_commands_and_titles_name_existing_values),
        cmocka_unit_test(test_segments_are_decoded_after_the_split),
        cmocka_unit_test(test_invalid_paths_find_no_route),
        cmocka_unit_test(test_values_as_clients_write_them),
        cmocka_unit_test(test_refusals_name_the_member),
        LOGIN_TEST(test_guessing_locks_out_only_the_guesser),
        LOGIN_TEST(test_an_own_account_does_not_reset_the_count),
        LOGIN_TEST(test_many_names_and_many_addresses_are_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
