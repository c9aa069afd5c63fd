// SPDX-License-Identifier: Apache-2.0
//   /vm  3 hosts, 2 VMs, 1200 IOPS, ...                    20:41:03
//    1 Hosts  2 LUNs  3 VMs  4 Disks  5 Locks              every 2s
//   ! notices
//   titles
//   rows
//   keys, or the filter                                 1-18 of 40
#include "fs/tool/top/top_draw.h"

#include <curses.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/tool/top/top_layout.h"
#include "fs/tool/top/top_rows.h"
#include "fs/tool/top/top_state.h"

enum { PAIR_ALERT = 1, PAIR_ACCENT, NOTICE_LINE = 2, HELP_NAME_CELLS = 16, MOUNT_CELLS_MIN = 10 };

static const char *const keys_help[][2] = {
    {"1 to 5, Tab", "Choose the view"},
    {"< >  Left Right", "Sort by the previous or next column; r reverses"},
    {"/", "Show only rows with these words; Esc shows all"},
    {"Up Down", "Scroll; also j, k, PgUp, PgDn, Home and End"},
    {"Space", "Pause or resume"},
    {"+ -", "Lengthen or shorten the interval"},
    {"q", "Quit"},
};
enum { KEYS_HELP_COUNT = sizeof(keys_help) / sizeof(keys_help[0]) };

void top_draw_init(void)
{
    const char *refused = getenv("NO_COLOR");
    if (!has_colors() || (refused != NULL && *refused != '\0'))
        return;
    start_color();
    short background = use_default_colors() == OK ? -1 : COLOR_BLACK;
    init_pair(PAIR_ALERT, COLOR_RED, background);
    init_pair(PAIR_ACCENT, COLOR_CYAN, background);
}

static attr_t colour(int pair)
{
    return COLOR_PAIRS > pair ? COLOR_PAIR(pair) : A_NORMAL;
}

static int screen_width(void)
{
    return COLS < TOP_WIDTH_MAX ? COLS : TOP_WIDTH_MAX;
}

// Draws between the cells `x` and `end`, and returns the cell after the text.
static int put(int y, int x, int end, attr_t attributes, const char *string)
{
    TEXT(fitted, TOP_LINE_BYTES);
    int cells = top_add_fitted(&fitted, string, end - x, false);
    attrset(attributes);
    mvaddstr(y, x, fitted.bytes);
    attrset(A_NORMAL);
    return x + cells;
}

// Returns where the text to its left must end. `string` is ASCII.
static int put_right(int y, attr_t attributes, const char *string)
{
    int x = screen_width() - (int)strlen(string);
    if (x < 0 || *string == '\0')
        return screen_width();
    put(y, x, screen_width(), attributes, string);
    return x - 1;
}

static void draw_summary(const struct top_state *state)
{
    TEXT(time, 16);
    TEXT(summary, 256);
    top_state_add_time(state, &time);
    top_state_add_summary(state, &summary);
    int end = put_right(0, A_NORMAL, time.bytes);
    int room = end - 2 - (int)summary.length;
    TEXT(mount, TOP_LINE_BYTES);
    top_add_fitted(&mount, state->mount, room > MOUNT_CELLS_MIN ? room : MOUNT_CELLS_MIN, true);
    put(0, put(0, 0, end, A_BOLD, mount.bytes) + 2, end, A_NORMAL, summary.bytes);
}

static void draw_tabs(const struct top_state *state)
{
    enum { ALL_TITLES_CELLS = 44 };
    TEXT(interval, 32);
    text_add(&interval, "every %gs", (double)state->interval_ms / 1000);
    int end = state->is_paused ? put_right(1, A_REVERSE | A_BOLD, " PAUSED ")
                               : put_right(1, A_NORMAL, interval.bytes);
    int x = 0;
    for (unsigned view = 0; view < TOP_VIEW_COUNT; view++) {
        bool is_shown = view == state->view;
        TEXT(tab, 32);
        text_add(&tab, " %u ", view + 1);
        if (is_shown || end >= ALL_TITLES_CELLS)
            text_add(&tab, "%s ", top_views[view].title);
        x = put(1, x, end, is_shown ? A_REVERSE | colour(PAIR_ACCENT) : A_NORMAL, tab.bytes);
    }
}

// In at most a fifth of the screen. Returns the next free line.
static int draw_notices(const struct top_state *state)
{
    struct json_object *notices = top_notices(state->now);
    int count = (int)json_length(notices), room = LINES / 5 > 1 ? LINES / 5 : 1;
    int shown = count < room ? count : room;
    for (int i = 0; i < shown; i++) {
        TEXT(line, 1024);
        TEXT(more, 32);
        text_add(&line, "! %s", json_object_get_string(json_at(notices, (size_t)i)));
        if (i == shown - 1 && count > shown)
            text_add(&more, "(%d more)", count - shown);
        put(NOTICE_LINE + i, 0, put_right(NOTICE_LINE + i, A_NORMAL, more.bytes),
            A_BOLD | colour(PAIR_ALERT), line.bytes);
    }
    json_object_put(notices);
    return NOTICE_LINE + shown;
}

// For `count` rows from line `y` down to the footer. Returns where the footer's text must end.
static int scroll_to_fit(struct top_state *state, int y, int count)
{
    TEXT(range, 48);
    state->page_rows = LINES - 1 - y > 0 ? LINES - 1 - y : 0;
    if (state->first_row > count - state->page_rows)
        state->first_row = count - state->page_rows;
    if (state->first_row < 0)
        state->first_row = 0;
    if (count > state->page_rows && state->page_rows > 0)
        text_add(&range, "%d-%d of %d", state->first_row + 1, state->first_row + state->page_rows,
                 count);
    return put_right(LINES - 1, A_NORMAL, range.bytes);
}

static void draw_titles(const struct top_layout *layout, struct top_order order, int y)
{
    TEXT(line, TOP_LINE_BYTES);
    top_layout_titles(layout, &order, &line);
    put(y, 0, screen_width(), A_NORMAL, line.bytes);
    mvchgat(y, 0, -1, A_REVERSE, 0, NULL);
    mvchgat(y, layout->starts[order.column], layout->widths[order.column], A_REVERSE | A_BOLD,
            (short)PAIR_NUMBER(colour(PAIR_ACCENT)), NULL);
}

static void draw_footer(const struct top_state *state, int end)
{
    static const char *const hints[][2] = {
        {"q", "quit"},   {"?", "help"},      {"<>", "sort"},     {"r", "reverse"},
        {"/", "filter"}, {"Space", "pause"}, {"+-", "interval"},
    };
    int x = 0, y = LINES - 1;
    if (state->is_editing || state->filter[0] != '\0') {
        x = put(y, put(y, 0, end, A_BOLD, "Filter: "), end, A_NORMAL, state->filter);
        if (state->is_editing)
            x = put(y, x, end, A_NORMAL, "_");
        put(y, x + 3, end, A_DIM,
            state->is_editing ? "Enter keeps it, Esc clears it" : "Esc clears it");
        return;
    }
    for (size_t i = 0; i < sizeof(hints) / sizeof(hints[0]); i++) {
        if (x + (int)(strlen(hints[i][0]) + 1 + strlen(hints[i][1])) > end)
            break;
        x = put(y, x, end, A_BOLD | colour(PAIR_ACCENT), hints[i][0]);
        x = put(y, x + 1, end, A_NORMAL, hints[i][1]) + 2;
    }
}

static void draw_table(struct top_state *state, int y)
{
    const struct top_view *view = &top_views[state->view];
    struct json_object *rows = top_state_rows(state);
    struct top_layout layout;
    int count = (int)json_length(rows);
    top_layout_fit(&layout, view, rows, screen_width(), state->orders[state->view].column);
    draw_titles(&layout, state->orders[state->view], y++);
    draw_footer(state, scroll_to_fit(state, y, count));
    for (int i = 0; i < state->page_rows && state->first_row + i < count; i++) {
        struct json_object *row = json_at(rows, (size_t)state->first_row + (size_t)i);
        TEXT(line, TOP_LINE_BYTES);
        top_layout_row(&layout, row, &line);
        put(y + i, 0, screen_width(),
            json_object_object_get(row, "alert") != NULL ? colour(PAIR_ALERT) : A_NORMAL,
            line.bytes);
    }
    if (count == 0 && state->page_rows > 0 && json_object_object_get(state->now, "error") == NULL)
        put(y, 0, screen_width(), A_DIM,
            state->filter[0] != '\0' ? "No row matches the filter." : view->nothing);
    json_object_put(rows);
}

// The keys, an empty line, and the columns of the present view.
static void draw_help(struct top_state *state, int y)
{
    const struct top_view *view = &top_views[state->view];
    int count = KEYS_HELP_COUNT + 1 + (int)top_view_column_count(view);
    put(LINES - 1, 0, scroll_to_fit(state, y, count), A_DIM, "Up and Down scroll, Esc returns");
    for (int i = 0; i < state->page_rows && state->first_row + i < count; i++) {
        int line = state->first_row + i, column = line - KEYS_HELP_COUNT - 1;
        if (line == KEYS_HELP_COUNT)
            continue;
        put(y + i, 0, screen_width(), A_BOLD,
            column < 0 ? keys_help[line][0] : view->columns[column].title);
        put(y + i, HELP_NAME_CELLS + 1, screen_width(), A_NORMAL,
            column < 0 ? keys_help[line][1] : view->columns[column].help);
    }
}

void top_draw(struct top_state *state)
{
    erase();
    draw_summary(state);
    draw_tabs(state);
    int y = draw_notices(state);
    y += y == NOTICE_LINE && LINES > 12; // a notice takes the place of the empty line
    if (state->shows_help)
        draw_help(state, y);
    else
        draw_table(state, y);
    refresh();
}
