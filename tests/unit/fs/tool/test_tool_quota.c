// SPDX-License-Identifier: Apache-2.0
// The command line of `lunfs quota`, and its table.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/cli/table.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/tool_quota_request.h"

enum { WORDS_MAX = 24, WHY_BYTES = 1024 };

extern const struct cli_command tool_quota_command;

static const struct cli_program program = {
    .root = {.name = "lunfs", .subcommands = CLI_COMMANDS(&tool_quota_command)},
    .usage_exit_code = TOOL_EXIT_USAGE,
};

static struct tool_quota_request last_request;

int tool_quota_run(const struct cli_call *call, const struct tool_quota_request *request)
{
    (void)call;
    last_request = *request;
    return TOOL_EXIT_OK;
}

// Takes a line apart at its blanks. `why` receives the standard error.
static bool parse(const char *line, struct tool_quota_request *request, char why[WHY_BYTES])
{
    static char words[512];
    char *arguments[WORDS_MAX], *rest = words;
    int count = 0;
    FILE *real_error = stderr;
    snprintf(words, sizeof(words), "lunfs quota %s", line);
    for (char *word; (word = strtok_r(rest, " ", &rest)) != NULL;)
        arguments[count++] = word;
    stderr = fmemopen(why, WHY_BYTES, "w");
    int exit_code = cli_main(&program, count, arguments);
    fclose(stderr);
    stderr = real_error;
    *request = last_request;
    return exit_code == TOOL_EXIT_OK;
}

static void test_report_takes_kinds(void **state)
{
    struct tool_quota_request request;
    char why[WHY_BYTES];
    (void)state;
    assert_true(parse("report /vm", &request, why));
    assert_int_equal(request.action, TOOL_QUOTA_REPORT);
    assert_string_equal(request.mount, "/vm");
    assert_true(request.kinds[QUOTA_USER] && request.kinds[QUOTA_GROUP] &&
                request.kinds[QUOTA_PROJECT] && !request.json);
    assert_true(parse("report --users --json /vm --projects", &request, why));
    assert_true(request.kinds[QUOTA_USER] && !request.kinds[QUOTA_GROUP] &&
                request.kinds[QUOTA_PROJECT] && request.json);
}

static void test_set_takes_all_limits(void **state)
{
    struct tool_quota_request request;
    char why[WHY_BYTES];
    const uint64_t wanted[] = {
        UINT64_C(500) << 30, UINT64_C(450) << 30, 10000, 0, 3 * 24 * 3600, 90};
    (void)state;
    assert_true(parse("set /vm --project 7 --hard 500G --soft 450GiB --inodes-hard 10000 "
                      "--inodes-soft none --grace 3d --inodes-grace 90",
                      &request, why));
    assert_int_equal(request.kind, QUOTA_PROJECT);
    assert_string_equal(request.owner, "7");
    for (int i = 0; i < TOOL_QUOTA_LIMIT_COUNT; i++) {
        assert_true(request.is_given[i]);
        assert_int_equal(request.limits[i], wanted[i]);
    }
    assert_false(parse("set /vm --user alice --soft 50", &request, why));
    assert_true(parse("set /vm --user alice --soft 4K", &request, why));
    assert_true(request.is_given[TOOL_QUOTA_SOFT] && !request.is_given[TOOL_QUOTA_HARD]);
    assert_true(
        parse("set /vm --user=7 --hard=1.5tb --grace 2w --inodes-grace 1h30m", &request, why));
    assert_int_equal(request.limits[TOOL_QUOTA_HARD], UINT64_C(1536) << 30);
    assert_int_equal(request.limits[TOOL_QUOTA_GRACE], 14 * 86400);
    assert_int_equal(request.limits[TOOL_QUOTA_INODES_GRACE], 5400);
}

static void test_others(void **state)
{
    struct tool_quota_request request;
    char why[WHY_BYTES];
    (void)state;
    assert_true(parse("on /vm", &request, why) && request.action == TOOL_QUOTA_ON);
    assert_true(parse("off /vm", &request, why) && request.action == TOOL_QUOTA_OFF);
    assert_true(parse("show /vm", &request, why) && request.owner == NULL);
    assert_true(parse("show /vm --group kvm", &request, why));
    assert_int_equal(request.kind, QUOTA_GROUP);
}

static void test_what_is_wrong_is_named(void **state)
{
    static const struct {
        const char *line, *names;
    } lines[] = {
        {"", "usage: lunfs quota SUBCOMMAND"},
        {"repot /vm", "did you mean 'report'"},
        {"report", "missing operand MOUNT"},
        {"on /vm /vm2", "'/vm2'"},
        {"on /vm --force", "--force"},
        {"set /vm --json", "--json"},
        {"show /vm --hard 5G", "unknown option '--hard'"},
        {"show /vm --users", "--users"},
        {"report /vm --user alice", "unknown option '--user'"},
        {"set /vm --hard 5G", "needs --user"},
        {"set /vm --user alice", "needs a limit"},
        {"set /vm --user", "'--user' needs a value"},
        {"set /vm --user alice --group kvm --hard 5G", "--group"},
        {"set /vm --user alice --hard", "'--hard' needs a value"},
        {"set /vm --user alice --hard 5X", "'5X'"},
        {"set /vm --user alice --hard -5", "'-5'"},
        {"set /vm --user alice --hard 99999999999999999999", "invalid --hard"},
        {"set /vm --user alice --inodes-hard 1.5", "'1.5'"},
        {"set /vm --user alice --inodes-hard 9G", "'9G'"},
        {"set /vm --user alice --inodes-hard 9223372036854775807", "invalid --inodes-hard"},
        {"set /vm --user alice --grace none", "invalid --grace"},
        {"set /vm --user alice --grace 4294967296", "invalid --grace"},
        {"set /vm --user alice --grace 99999999w", "invalid --grace"},
        {"set /vm --user alice --grace 500ms", "invalid --grace"},
        {"set /vm --user= --hard 5G", "--user needs"},
        {"set /vm --user alice --hard 5G --soft 6G", "soft limit cannot exceed"},
        {"set /vm --user alice --inodes-hard 5 --inodes-soft 6", "soft limit cannot exceed"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct tool_quota_request request;
        char why[WHY_BYTES] = "";
        assert_false(parse(lines[i].line, &request, why));
        if (strstr(why, lines[i].names) == NULL)
            fail_msg("'%s' says: %s", lines[i].line, why);
    }
}

static void test_times(void **state)
{
    static const struct {
        uint64_t seconds;
        const char *text;
    } times[] = {{0, "0s"},
                 {59, "59s"},
                 {60, "1m0s"},
                 {3599, "59m59s"},
                 {3600, "1h0m"},
                 {7 * 86400, "7d0h"},
                 {86400 * 6 + 86399, "6d23h"}};
    (void)state;
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        TEXT(text, 32);
        tool_quota_time_to_text(times[i].seconds, &text);
        assert_string_equal(text.bytes, times[i].text);
    }
}

static void test_table(void **state)
{
    const struct tool_quota_row row = {
        .owner = "alice",
        .bytes = 5 << 20,
        .bytes_soft = 4 << 20,
        .bytes_hard = 10 << 20,
        .bytes_until_s = 1000 + 3600,
        .inodes = 12,
        .inodes_soft = 10,
        .inodes_until_s = 900,
    };
    struct cli_table table;
    char printed[256] = "";
    FILE *out = fmemopen(printed, sizeof(printed), "w");
    (void)state;
    tool_quota_table_init(&table, QUOTA_USER);
    tool_quota_table_add(&table, &row, 1000);
    cli_table_finish(&table, out);
    fclose(out);
    assert_string_equal(printed,
                        "user       used      soft      hard  grace  files  soft  hard  grace\n"
                        "alice  5.00 MiB  4.00 MiB  10.0 MiB   1h0m     12    10  none   over\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_report_takes_kinds),
        cmocka_unit_test(test_set_takes_all_limits),
        cmocka_unit_test(test_others),
        cmocka_unit_test(test_what_is_wrong_is_named),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
