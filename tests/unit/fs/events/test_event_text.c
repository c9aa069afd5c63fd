// SPDX-License-Identifier: Apache-2.0
// The sentences of commands' events, and the times that `lunfs events --since` takes.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "base/cli/cli.h"
#include "base/cli/event_time.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"

static const struct cli_option options[] = {
    {.name = "memory"}, {.name = "text"}, {.name = "json"}, {.name = "apply"}};

static void test_sentence(void **state)
{
    (void)state;
    const struct command_event_row row = {"x", "x", "set", "put", "%1[ to %2]", 0, NULL};
    struct cli_given given[] = {{&options[0], (char *)"4G"},
                                {&options[1], (char *)"secret"},
                                {&options[2], NULL},
                                {&options[3], NULL}};
    char *operands[] = {(char *)"%2[", (char *)"", (char *)"secret"};
    struct cli_call call = {.given = given, .operands = operands, .operand_count = 1};
    TEXT(failed, 200);
    TEXT(done, 200);
    command_event_describe(&row, &call, false, &failed);
    assert_string_equal(failed.bytes, "failed to set %2[");
    call.operand_count = 3;
    call.given_count = 4;
    command_event_describe(&row, &call, true, &done);
    assert_string_equal(done.bytes, "put %2[ to '' with --memory 4G --text (hidden) --apply");
}

static void test_conditions(void **state)
{
    (void)state;
    struct cli_given given = {&options[3], NULL};
    const struct cli_call call = {.given = &given, .given_count = 1, .operand_count = 2};
    const struct {
        const char *when;
        bool is_due;
    } cases[] = {{NULL, true}, {"apply", true}, {"app", false},    {"!apply", false},
                 {"2", true},  {"3", false},    {"3 apply", true}, {"!dry-run", true}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct command_event_row row = {.kind = "x", .when = cases[i].when};
        assert_int_equal(command_event_is_due(&row, &call), cases[i].is_due);
    }
    assert_false(command_event_is_due(&(struct command_event_row){.name = "list"}, &call));
}

static void test_times(void **state)
{
    (void)state;
    const uint64_t midnight = 1740783600000, hour = 3600000; // 1 March 2025 at UTC+1
    const uint64_t now = midnight + 15 * hour;
    const struct {
        const char *text;
        uint64_t ms;
    } cases[] = {
        {"2h", now - 2 * hour},
        {"2 hours ago", now - 2 * hour},
        {"-1d", now - 24 * hour},
        {"90", now - 90000},
        {"today", midnight},
        {"yesterday", midnight - 24 * hour},
        {"14:00", midnight + 14 * hour},
        {"2025-03-01", midnight},
        {"2025-03-01 02:00:01", midnight + 2 * hour + 1000},
        {"2025-03-01T02:00:00.25Z", midnight + 3 * hour + 250},
        {"2025-03-01T02:00+03:00", midnight},
        {"@1740783600", midnight},
        {"1740783600", midnight},
        {"1740783600001", midnight + 1},
    };
    const char *const invalid[] = {"", "soon", "2025-02-30", "25:00", "2025-03-01 x", "@", "5M"};
    uint64_t ms;
    TEXT(shown, 32);
    setenv("TZ", "CET-1", 1);
    tzset();
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        TEXT(why, 200);
        if (!event_time_parse(cases[i].text, now, &ms, &why) || ms != cases[i].ms)
            fail_msg("%s: %s", cases[i].text, why.bytes);
    }
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++) {
        TEXT(why, 200);
        if (event_time_parse(invalid[i], now, &ms, &why) || why.length == 0)
            fail_msg("'%s' was accepted", invalid[i]);
    }
    event_time_add(&shown, now + 999);
    assert_string_equal(shown.bytes, "2025-03-01 15:00:00");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sentence),
        cmocka_unit_test(test_conditions),
        cmocka_unit_test(test_times),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
