// SPDX-License-Identifier: Apache-2.0
// The views of lunfs top: their columns, and the order and choice of their rows. A row is a JSON
// object with a member for each column, null if the figure is unknown.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct json_object;

enum top_view_id { TOP_HOSTS, TOP_LUNS, TOP_VMS, TOP_DISKS, TOP_LOCKS, TOP_VIEW_COUNT };
enum { TOP_COLUMNS_MAX = 16 };

enum top_kind {
    TOP_TEXT,
    TOP_PATH, // its end matters most
    TOP_ID,
    TOP_COUNT,
    TOP_BYTES,
    TOP_TIME, // microseconds
};

struct top_column {
    const char *key; // in JSON and CSV; NULL: the end of the view's columns
    const char *title;
    enum top_kind kind;
    unsigned priority; // on a narrow screen the lowest goes first
    const char *help;
};

struct top_view {
    const char *name, *title;
    const char *nothing; // said if it has no rows
    size_t sorted_by;    // at first
    struct top_column columns[TOP_COLUMNS_MAX];
};

extern const struct top_view top_views[TOP_VIEW_COUNT];

struct top_order {
    size_t column;
    bool is_reversed; // else names ascend and figures descend
};

size_t top_view_column_count(const struct top_view *view);
// By key or title, in either letter case. False if there is none.
bool top_view_find_column(const struct top_view *view, const char *name, size_t *column);
bool top_column_is_text(const struct top_column *column);
bool top_order_descends(const struct top_view *view, struct top_order order);

// A new array of those `rows` that have each word of `filter` in some text column, ignoring letter
// case, sorted. Unknown figures come last in either direction. Releases `rows`.
struct json_object *top_view_select(const struct top_view *view, struct json_object *rows,
                                    struct top_order order, const char *filter);
