// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_batch.h"

#include <poll.h>
#include <string.h>

#include "base/cli/json.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/top/top_layout.h"
#include "fs/tool/top/top_rows.h"
#include "fs/tool/top/top_sample.h"
#include "fs/tool/top/top_state.h"

static void print_table(const struct top_state *state, struct json_object *rows,
                        struct json_object *notices)
{
    struct top_layout layout;
    TEXT(time, 16);
    TEXT(line, TOP_LINE_BYTES);
    top_state_add_time(state, &time);
    top_state_add_summary(state, &line);
    escape_printf("%s  %s  %s\n", time.bytes, state->mount, line.bytes);
    for (size_t i = 0; i < json_length(notices); i++)
        escape_printf("! %s\n", json_object_get_string(json_at(notices, i)));
    top_layout_fit(&layout, &top_views[state->view], rows, TOP_WIDTH_MAX, 0);
    for (size_t i = 0; i <= json_length(rows); i++) {
        text_init(&line, line.bytes, line.capacity);
        if (i == 0)
            top_layout_titles(&layout, NULL, &line);
        else
            top_layout_row(&layout, json_at(rows, i - 1), &line);
        puts(line.bytes);
    }
    putchar('\n');
}

// Quoted as in RFC 4180. An apostrophe keeps a spreadsheet from taking a name for a formula.
static void print_csv_text(const char *string)
{
    TEXT(escaped, 4 * PATH_MAX);
    text_add(&escaped, "%s", strspn(string, "=+-@") > 0 ? "'" : "");
    escape_add(&escaped, string);
    const char *quote = strpbrk(escaped.bytes, ",\"") != NULL ? "\"" : "";
    fputs(quote, stdout);
    for (const char *at = escaped.bytes; *at != '\0'; at++)
        printf(*at == '"' ? "\"%c" : "%c", *at);
    fputs(quote, stdout);
}

static void print_csv_titles(const struct top_view *view)
{
    fputs("time_ms", stdout);
    for (const struct top_column *column = view->columns; column->key != NULL; column++)
        printf(",%s", column->key);
    putchar('\n');
}

static void print_csv(const struct top_state *state, struct json_object *rows,
                      struct json_object *notices)
{
    for (size_t i = 0; i < json_length(notices); i++)
        tool_fail(0, "warning: %s", json_object_get_string(json_at(notices, i)));
    for (size_t i = 0; i < json_length(rows); i++) {
        fputs(json_text(state->now, "time_ms"), stdout);
        for (const struct top_column *column = top_views[state->view].columns; column->key != NULL;
             column++) {
            putchar(',');
            print_csv_text(json_text(json_at(rows, i), column->key));
        }
        putchar('\n');
    }
}

static void print_json(const struct top_state *state, struct json_object *rows,
                       struct json_object *notices)
{
    struct json_object *report = json_object_new_object();
    json_add_number(report, "time_ms", json_number(state->now, "time_ms"));
    json_add_text(report, "view", top_views[state->view].name);
    json_object_object_add(report, "notices", json_object_get(notices));
    json_object_object_add(report, "rows", json_object_get(rows));
    cli_json_print_line(report);
    json_object_put(report);
}

int top_batch_run(struct top_state *state, struct top_sampler *sampler, enum top_format format,
                  uint64_t count)
{
    static void (*const print[])(const struct top_state *, struct json_object *,
                                 struct json_object *) = {
        [TOP_FORMAT_TABLE] = print_table,
        [TOP_FORMAT_CSV] = print_csv,
        [TOP_FORMAT_JSON] = print_json,
    };
    uint64_t asked_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (format == TOP_FORMAT_CSV)
        print_csv_titles(&top_views[state->view]);
    for (uint64_t done = 0; (count == 0 || done < count) && fflush(stdout) == 0 && !ferror(stdout);
         done++) {
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC), due_ms = asked_ms + state->interval_ms;
        asked_ms = due_ms > now_ms ? due_ms : now_ms;
        poll(NULL, 0, (int)(asked_ms - now_ms));
        top_state_add_sample(state, top_sample_take(sampler));
        struct json_object *rows = top_state_rows(state), *notices = top_notices(state->now);
        print[format](state, rows, notices);
        json_object_put(notices);
        json_object_put(rows);
    }
    return json_object_object_get(state->now, "error") != NULL ? TOOL_EXIT_FAILURE : TOOL_EXIT_OK;
}
