// SPDX-License-Identifier: Apache-2.0
// Rows as lines of a given width. Widths are cells of a terminal in the locale's LC_CTYPE. Names
// are escaped (base/escape.h), as is any character that the locale cannot show.
#pragma once

#include "fs/tool/top/top_views.h"

struct text;

enum {
    TOP_WIDTH_MAX = 1000,
    TOP_LINE_BYTES = 8 * TOP_WIDTH_MAX,
};

struct top_layout {
    const struct top_view *view;
    int widths[TOP_COLUMNS_MAX]; // 0: there is no room for the column
    int starts[TOP_COLUMNS_MAX];
};

// Shortens long names, then leaves out columns by priority, but never the first or `kept`.
void top_layout_fit(struct top_layout *layout, const struct top_view *view,
                    struct json_object *rows, int width, size_t kept);
// `order` (NULL: none) is marked beside its column's title.
void top_layout_titles(const struct top_layout *layout, const struct top_order *order,
                       struct text *line);
void top_layout_row(const struct top_layout *layout, struct json_object *row, struct text *line);

// Adds `string` in at most `width` cells, and returns how many it takes. "~" stands for what is
// left out, which is the beginning if `keeps_end`.
int top_add_fitted(struct text *line, const char *string, int width, bool keeps_end);
