// SPDX-License-Identifier: Apache-2.0
// The rates, order, layout and keys of lunfs top, from samples that are written out here.
#include <locale.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/tool/top/answers.h"
#include "fs/tool/top/holders.h"
#include "fs/tool/top/top_layout.h"
#include "fs/tool/top/top_rows.h"
#include "fs/tool/top/top_state.h"
#include "fs/tool/top/units.h"

static struct json_object *parse(const char *json)
{
    struct json_object *object = json_tokener_parse(json);
    assert_non_null(object);
    return object;
}

// One node, mounted at /data, with the VM "web-1". Each read has 4096 bytes and takes 150 us.
static struct json_object *sample_of(unsigned clock_ms, unsigned reads, unsigned cpu_ms)
{
    TEXT(io, 256);
    TEXT(json, 2048);
    text_add(&io, "'read': {'requests': %u, 'bytes': %u,", reads, reads * 4096);
    text_add(&io, "'latency': {'count': %u, 'sum_us': %u, 'buckets': [0, %u, 0]}}", reads,
             reads * 150, reads);
    text_add(&json, "{'nodes': [{'node': 'n1', 'node_id': 1, 'state': 'running', 'answer': {"
                    "'mount': '/data', 'exports': [{'inode': 9, 'file': '/data/web-1/a.raw', "
                    "'pid': 5, 'while_locked': '/run/lunvm/web-1-77'}],");
    text_add(&json, "'processes': [{'pid': 5, 'cpu_ms': %u, 'memory_bytes': 1024}],", cpu_ms);
    text_add(&json, "'stats': {'clock_ms': %u, 'latency_bounds_us': [100, 200],", clock_ms);
    text_add(&json, "'luns': [{'index': 0, %s}], 'disks': [{'inode': 9, %s}]}}}]}", io.bytes,
             io.bytes);
    struct json_object *sample = parse(json.bytes);
    json_object_object_add(sample, "holders", holders_list(sample, "/vm"));
    return sample;
}

static void expect_cell(const struct top_state *state, enum top_view_id view, const char *key,
                        const char *wanted)
{
    struct json_object *rows = top_rows(view, state->before, state->now);
    assert_int_equal(json_length(rows), 1);
    assert_string_equal(json_text(json_at(rows, 0), key), wanted);
    json_object_put(rows);
}

static void test_rates(void **unused)
{
    struct top_state state;
    (void)unused;
    top_state_init(&state, "/vm");
    top_state_add_sample(&state, sample_of(1000, 1000, 100));
    expect_cell(&state, TOP_HOSTS, "reads_per_s", "");
    top_state_add_sample(&state, sample_of(3000, 1401, 3100));
    for (enum top_view_id view = TOP_HOSTS; view <= TOP_DISKS; view++) {
        expect_cell(&state, view, "reads_per_s", "200.5");
        expect_cell(&state, view, "read_bytes_per_s", "821248");
        expect_cell(&state, view, "latency_us", "150");
        expect_cell(&state, view, "latency_p99_us", "199");
    }
    expect_cell(&state, TOP_VMS, "vm", "web-1");
    expect_cell(&state, TOP_VMS, "cpu_percent", "150");
    expect_cell(&state, TOP_DISKS, "file", "/vm/web-1/a.raw");
    top_state_add_sample(&state, sample_of(4000, 30, 3100)); // the daemon has restarted
    expect_cell(&state, TOP_LUNS, "reads_per_s", "30");
    expect_cell(&state, TOP_LUNS, "latency_us", "150");
    top_state_add_sample(&state, sample_of(500, 70, 0)); // the host has
    expect_cell(&state, TOP_LUNS, "reads_per_s", "");
    top_state_deinit(&state);
}

static void test_answers_of_the_wrong_shape_give_no_figures(void **unused)
{
    struct top_state state;
    (void)unused;
    top_state_init(&state, "/vm");
    top_state_add_sample(&state, sample_of(1000, 1000, 100));
    top_state_add_sample(&state,
                         parse("{'holders': 3, 'nodes': [{'node_id': 1, 'answer': "
                               "{'stats': {'clock_ms': 2000, 'luns': 'x', 'locks': []}}}]}"));
    expect_cell(&state, TOP_HOSTS, "reads_per_s", "");
    top_state_deinit(&state);
}

static void expect_selection(const char *column, bool is_reversed, const char *filter,
                             const char *wanted)
{
    const struct top_view *view = &top_views[TOP_VMS];
    struct top_order order = {.is_reversed = is_reversed};
    TEXT(names, 64);
    assert_true(top_view_find_column(view, column, &order.column));
    struct json_object *rows = top_view_select(
        view,
        parse("[{'vm': 'web10', 'node': 'n1', 'cpu_percent': 9}, {'vm': 'db', 'node': 'n2'},"
              "{'vm': 'web9', 'node': 'n2', 'cpu_percent': 10.5}]"),
        order, filter);
    for (size_t i = 0; i < json_length(rows); i++)
        text_add(&names, "%s ", json_text(json_at(rows, i), "vm"));
    assert_string_equal(names.bytes, wanted);
    json_object_put(rows);
}

static void test_order_and_filter(void **unused)
{
    (void)unused;
    expect_selection("vm", false, "", "db web9 web10 ");
    expect_selection("cpu%", false, "", "web9 web10 db ");
    expect_selection("cpu_percent", true, "", "web10 web9 db ");
    expect_selection("HOST", true, "", "db web9 web10 ");
    expect_selection("vm", false, " WEB  n2", "web9 ");
    expect_selection("vm", false, "10.5", "");
}

static void expect_units(void (*add)(struct text *, double), double value, const char *wanted)
{
    TEXT(text, 32);
    add(&text, value);
    assert_string_equal(text.bytes, wanted);
}

static void test_units(void **unused)
{
    (void)unused;
    expect_units(units_add_count, 0.4, "0.4");
    expect_units(units_add_count, 9999.6, "10.0k");
    expect_units(units_add_count, 999999, "1.00M");
    expect_units(units_add_bytes, 1000, "0.98K");
    expect_units(units_add_bytes, 1536.0 * 1024 * 1024, "1.50G");
    expect_units(units_add_time, 999.6, "1.00ms");
    expect_units(units_add_time, 3600e6, "60min");
}

static void expect_fitted(const char *string, int width, bool keeps_end, const char *wanted)
{
    TEXT(text, 64);
    top_add_fitted(&text, string, width, keeps_end);
    assert_string_equal(text.bytes, wanted);
}

static void test_names_are_cut_between_characters(void **unused)
{
    (void)unused;
    assert_non_null(setlocale(LC_CTYPE, "C"));
    expect_fitted("é\033", 20, false, "\\xc3\\xa9\\x1b");
    assert_non_null(setlocale(LC_CTYPE, "C.UTF-8"));
    expect_fitted("日本語", 6, false, "日本語");
    expect_fitted("日本語", 4, false, "日~");
    expect_fitted("日本語", 5, true, "~本語");
    expect_fitted("日本語", 1, true, "~");
    expect_fitted("日本語", 0, true, "");
}

static int cells_of(const char *line)
{
    wchar_t wide[TOP_LINE_BYTES];
    return wcswidth(wide, mbstowcs(wide, line, TOP_LINE_BYTES));
}

static void test_lines_fit_any_width(void **unused)
{
    struct json_object *rows =
        parse("[{'file': '/vm/日本語日本語日本語日本語日本語/\\u001b[2J\\u202e.raw', 'node': 'n1', "
              "'vm': 'a name that is much too long for its column', 'errors': 1e18}]");
    (void)unused;
    assert_non_null(setlocale(LC_CTYPE, "C.UTF-8"));
    for (const struct top_view *view = top_views; view < top_views + TOP_VIEW_COUNT; view++) {
        struct top_order order = {.column = top_view_column_count(view) - 1};
        for (int width = 12; width <= 250; width++) {
            struct top_layout layout;
            TEXT(titles, TOP_LINE_BYTES);
            TEXT(row, TOP_LINE_BYTES);
            top_layout_fit(&layout, view, rows, width, order.column);
            top_layout_titles(&layout, &order, &titles);
            top_layout_row(&layout, json_at(rows, 0), &row);
            assert_in_range(cells_of(titles.bytes), 1, width);
            assert_in_range(cells_of(row.bytes), 1, width);
            assert_non_null(strstr(titles.bytes, view->columns[order.column].title));
        }
    }
    json_object_put(rows);
}

static void type(struct top_state *state, const wchar_t *keys)
{
    for (; *keys != L'\0'; keys++)
        top_state_press(state, (wint_t)*keys, false);
}

static void test_keys(void **unused)
{
    struct top_state state;
    (void)unused;
    assert_non_null(setlocale(LC_CTYPE, "C.UTF-8"));
    top_state_init(&state, "/vm");
    type(&state, L"5\t</q日本\177\n+++++++");
    assert_int_equal(state.view, TOP_HOSTS);
    assert_int_equal(state.orders[TOP_HOSTS].column,
                     top_view_column_count(&top_views[TOP_HOSTS]) - 1);
    assert_string_equal(state.filter, "q日");
    assert_int_equal(state.interval_ms, 60000);
    type(&state, L"/");
    for (int i = 0; i < 200; i++)
        type(&state, L"語");
    assert_int_equal(strlen(state.filter), 253);
    type(&state, L"\033?q");
    assert_string_equal(state.filter, "");
    assert_false(state.has_quit);
    type(&state, L"q");
    assert_true(state.has_quit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rates),
        cmocka_unit_test(test_answers_of_the_wrong_shape_give_no_figures),
        cmocka_unit_test(test_order_and_filter),
        cmocka_unit_test(test_units),
        cmocka_unit_test(test_names_are_cut_between_characters),
        cmocka_unit_test(test_lines_fit_any_width),
        cmocka_unit_test(test_keys),
    };
    return cmocka_run_group_tests_name("top", tests, NULL, NULL);
}
