// SPDX-License-Identifier: Apache-2.0
// Names stay text on a terminal, in the log and in JSON.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/text.h"

static void test_only_harmful_bytes_are_escaped(void **state)
{
    static const char *const cases[][2] = {
        {"a\033[2Jb\r\n\t\177", "a\\x1b[2Jb\\x0d\\x0a\\x09\\x7f"},
        {"\xc3\xa4 \xe2\x82\xac \xf0\x9f\x92\xbe", "\xc3\xa4 \xe2\x82\xac \xf0\x9f\x92\xbe"},
        {"latin\xe4", "latin\\xe4"},
        {"\xc2\x9b", "\\xc2\\x9b"},                   // CSI
        {"\xe2\x80\xa8", "\\xe2\\x80\\xa8"},          // line separator
        {"\xc0\xaf", "\\xc0\\xaf"},                   // overlong
        {"\xed\xa0\x80", "\\xed\\xa0\\x80"},          // surrogate
        {"\xf4\x90\x80\x80", "\\xf4\\x90\\x80\\x80"}, // beyond Unicode
        {"\xe2\x82", "\\xe2\\x82"},                   // cut off
        {"\\x1b", "\\x1b"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        TEXT(escaped, 64);
        escape_add(&escaped, cases[i][0]);
        assert_string_equal(escaped.bytes, cases[i][1]);
    }
}

static void test_only_the_format_makes_lines(void **state)
{
    char printed[64] = "";
    FILE *out = fmemopen(printed, sizeof(printed), "w");
    (void)state;
    escape_fprintf(out, "%s\n%3d %s\n", "a\nb", 7, "\n");
    assert_int_equal(fclose(out), 0);
    assert_string_equal(printed, "a\\x0ab\n  7 \\x0a\n");
}

static void test_json_is_valid_utf8(void **state)
{
    CLEANUP_FREE char *json = escape_json("{\n\"a\": \"\\n\xe4\xc3\xa4\xc2\x9b\177\xc3\"}");
    (void)state;
    assert_string_equal(json, "{\n\"a\": \"\\n\\\\xe4\xc3\xa4\\u009b\\u007f\\\\xc3\"}");
}

static void check_line(struct log *log, enum log_level level, int code, const char *line)
{
    (void)log, (void)level, (void)code;
    function_called();
    assert_string_equal(line, "export a\\x0aerror: forged");
}

static void test_a_name_makes_no_log_line(void **state)
{
    struct log log = {.level_max = LOG_LEVEL_NOTICE, .write = check_line};
    (void)state;
    expect_function_call(check_line);
    log_notice(&log, "export %s", "a\nerror: forged");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_harmful_bytes_are_escaped),
        cmocka_unit_test(test_only_the_format_makes_lines),
        cmocka_unit_test(test_json_is_valid_utf8),
        cmocka_unit_test(test_a_name_makes_no_log_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
