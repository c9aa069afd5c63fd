// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_state.h"

#include <curses.h>
#include <limits.h>
#include <string.h>
#include <time.h>
#include <wctype.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/tool/top/top_rows.h"
#include "fs/tool/top/units.h"

enum { INTERVAL_MS_DEFAULT = 2000, ESCAPE = 27, DELETE = 127, CONTROL_U = 21 };

void top_state_init(struct top_state *state, const char *mount)
{
    *state = (struct top_state){.mount = mount, .interval_ms = INTERVAL_MS_DEFAULT};
    for (size_t i = 0; i < TOP_VIEW_COUNT; i++)
        state->orders[i].column = top_views[i].sorted_by;
}

void top_state_deinit(struct top_state *state)
{
    json_object_put(state->before);
    json_object_put(state->now);
}

void top_state_add_sample(struct top_state *state, struct json_object *sample)
{
    json_object_put(state->before);
    state->before = state->now;
    state->now = sample;
}

struct json_object *top_state_rows(const struct top_state *state)
{
    return top_view_select(&top_views[state->view],
                           top_rows(state->view, state->before, state->now),
                           state->orders[state->view], state->filter);
}

static double sum_of(struct json_object *rows, const char *name)
{
    double sum = 0;
    for (size_t i = 0; i < json_length(rows); i++)
        sum += json_object_get_double(json_object_object_get(json_at(rows, i), name));
    return sum;
}

void top_state_add_summary(const struct top_state *state, struct text *text)
{
    struct json_object *hosts = top_rows(TOP_HOSTS, state->before, state->now);
    size_t count = json_length(hosts), answered = 0, measured = 0;
    double vms = sum_of(hosts, "vms");
    for (size_t i = 0; i < count; i++) {
        answered += json_object_object_get(json_at(hosts, i), "vms") != NULL;
        measured += json_object_object_get(json_at(hosts, i), "reads_per_s") != NULL;
    }
    if (answered < count)
        text_add(text, "%zu of ", answered);
    if (count > 0)
        text_add(text, "%zu host%s, %.0f VM%s", count, count == 1 ? "" : "s", vms,
                 vms == 1 ? "" : "s");
    if (measured > 0) {
        text_add(text, ", ");
        units_add_count(text, sum_of(hosts, "reads_per_s") + sum_of(hosts, "writes_per_s"));
        text_add(text, " IOPS, read ");
        units_add_bytes(text, sum_of(hosts, "read_bytes_per_s"));
        text_add(text, "/s, write ");
        units_add_bytes(text, sum_of(hosts, "write_bytes_per_s"));
        text_add(text, "/s");
    }
    json_object_put(hosts);
}

void top_state_add_time(const struct top_state *state, struct text *text)
{
    time_t seconds = (time_t)(json_number(state->now, "time_ms") / 1000);
    struct tm local = {0};
    localtime_r(&seconds, &local);
    text_add(text, "%02d:%02d:%02d", local.tm_hour, local.tm_min, local.tm_sec);
}

// --- keys ----------------------------------------------------------------------------------------

static void erase_character(char *string)
{
    size_t length = strlen(string);
    while (length > 0 && ((unsigned char)string[--length] & 0xc0) == 0x80)
        continue;
    string[length] = '\0';
}

static void edit_filter(struct top_state *state, wint_t key, bool is_function)
{
    char bytes[MB_LEN_MAX + 1] = "";
    size_t length = strlen(state->filter);
    if (is_function ? key == KEY_BACKSPACE : key == DELETE || key == '\b')
        erase_character(state->filter);
    else if (is_function ? key == KEY_ENTER : key == '\n' || key == '\r')
        state->is_editing = false;
    else if (!is_function && (key == ESCAPE || key == CONTROL_U))
        state->filter[0] = '\0';
    else if (!is_function && iswprint(key) &&
             wcrtomb(bytes, (wchar_t)key, &(mbstate_t){0}) < sizeof(state->filter) - length)
        text_copy(state->filter + length, sizeof(state->filter) - length, bytes);
    state->is_editing = state->is_editing && key != ESCAPE;
    state->first_row = 0;
}

static void change_interval(struct top_state *state, bool is_longer)
{
    static const uint64_t steps_ms[] = {
        TOP_INTERVAL_MS_MIN, 500, 1000, 2000, 5000, 10000, 30000, 60000};
    const size_t count = sizeof(steps_ms) / sizeof(steps_ms[0]);
    for (size_t i = 0; i < count; i++) {
        uint64_t step_ms = steps_ms[is_longer ? i : count - 1 - i];
        if (is_longer ? step_ms > state->interval_ms : step_ms < state->interval_ms) {
            state->interval_ms = step_ms;
            return;
        }
    }
}

static void show_view(struct top_state *state, unsigned view)
{
    state->view = (enum top_view_id)(view % TOP_VIEW_COUNT);
    state->first_row = 0;
}

static void sort_by_neighbour(struct top_state *state, bool is_next)
{
    size_t count = top_view_column_count(&top_views[state->view]);
    struct top_order *order = &state->orders[state->view];
    *order = (struct top_order){.column = (order->column + (is_next ? 1 : count - 1)) % count};
    state->first_row = 0;
}

static void press_function(struct top_state *state, wint_t key)
{
    if (key == KEY_UP || key == KEY_DOWN)
        state->first_row += key == KEY_DOWN ? 1 : -1;
    else if (key == KEY_PPAGE || key == KEY_NPAGE)
        state->first_row += key == KEY_NPAGE ? state->page_rows : -state->page_rows;
    else if (key == KEY_HOME || key == KEY_END)
        state->first_row = key == KEY_END ? INT_MAX / 2 : 0;
    else if (key == KEY_LEFT || key == KEY_RIGHT)
        sort_by_neighbour(state, key == KEY_RIGHT);
    else if (key == KEY_BTAB)
        show_view(state, state->view + TOP_VIEW_COUNT - 1);
}

static void press_character(struct top_state *state, wint_t key)
{
    if (key >= '1' && key < '1' + TOP_VIEW_COUNT)
        show_view(state, key - '1');
    else if (key == '\t')
        show_view(state, state->view + 1);
    else if (key == '<' || key == '>')
        sort_by_neighbour(state, key == '>');
    else if (key == 'r')
        state->orders[state->view].is_reversed = !state->orders[state->view].is_reversed;
    else if (key == 'j' || key == 'k')
        press_function(state, key == 'j' ? KEY_DOWN : KEY_UP);
    else if (key == '+' || key == '-')
        change_interval(state, key == '+');
    else if (key == ' ' || key == 'p')
        state->is_paused = !state->is_paused;
    else if (key == ESCAPE)
        state->filter[0] = '\0';
    state->is_editing = key == '/';
    state->has_quit = key == 'q';
}

void top_state_press(struct top_state *state, wint_t key, bool is_function)
{
    bool asks_for_help = is_function ? key == KEY_F(1) : key == '?' || key == 'h';
    if (state->is_editing) {
        edit_filter(state, key, is_function);
    } else if (asks_for_help || (state->shows_help && !is_function)) {
        state->shows_help = !state->shows_help;
        state->first_row = 0;
    } else if (is_function) {
        press_function(state, key);
    } else {
        press_character(state, key);
    }
}
