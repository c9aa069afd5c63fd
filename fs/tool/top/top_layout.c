// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_layout.h"

#include <langinfo.h>
#include <limits.h>
#include <string.h>
#include <wchar.h>

#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/tool/top/units.h"

enum {
    CELL_BYTES = 4 * PATH_MAX,
    ESCAPE_CELLS = 4, // \xNN
    FIGURE_CELLS = 6, // so that columns stay in place while the figures change
    NAME_CELLS = 14,  // a name is not shortened further to make room for a column
    PATH_CELLS = 20,  // likewise
};

// --- text ----------------------------------------------------------------------------------------

struct glyph {
    size_t bytes;
    int cells;
    bool is_escaped;
};

static struct glyph glyph_at(const char *at)
{
    mbstate_t state = {0};
    wchar_t character;
    size_t bytes = mbrtowc(&character, at, strnlen(at, MB_LEN_MAX), &state);
    int cells = bytes >= 1 && bytes <= MB_LEN_MAX ? wcwidth(character) : -1;
    return cells >= 0 ? (struct glyph){bytes, cells, false} : (struct glyph){1, ESCAPE_CELLS, true};
}

static int cells_of(const char *string)
{
    int cells = 0;
    for (; *string != '\0'; string += glyph_at(string).bytes)
        cells += glyph_at(string).cells;
    return cells;
}

int top_add_fitted(struct text *line, const char *string, int width, bool keeps_end)
{
    TEXT(escaped, CELL_BYTES);
    escape_add(&escaped, string);
    const char *at = escaped.bytes;
    int left = cells_of(at), used = 0;
    bool is_cut = left > width;
    if (width <= 0)
        return 0;
    for (; is_cut && keeps_end && left > width - 1; at += glyph_at(at).bytes)
        left -= glyph_at(at).cells;
    text_add(line, "%s", is_cut && keeps_end ? "~" : "");
    for (; *at != '\0' && used + glyph_at(at).cells <= width - is_cut; at += glyph_at(at).bytes) {
        struct glyph glyph = glyph_at(at);
        if (glyph.is_escaped)
            text_add(line, "\\x%02x", (unsigned char)*at);
        else
            text_add(line, "%.*s", (int)glyph.bytes, at);
        used += glyph.cells;
    }
    text_add(line, "%s", is_cut && !keeps_end ? "~" : "");
    return used + is_cut;
}

static void add_value(struct text *text, const struct top_column *column, struct json_object *row)
{
    struct json_object *value = json_object_object_get(row, column->key);
    if (value == NULL)
        text_add(text, "-");
    else if (column->kind == TOP_COUNT)
        units_add_count(text, json_object_get_double(value));
    else if (column->kind == TOP_BYTES)
        units_add_bytes(text, json_object_get_double(value));
    else if (column->kind == TOP_TIME)
        units_add_time(text, json_object_get_double(value));
    else
        escape_add(text, json_object_get_string(value));
}

// --- widths --------------------------------------------------------------------------------------

// A title has one more cell, for the mark of the sort order.
static int natural_width(const struct top_column *column, struct json_object *rows)
{
    int width = (int)strlen(column->title) + 1;
    if (!top_column_is_text(column) && column->kind != TOP_ID)
        return width > FIGURE_CELLS ? width : FIGURE_CELLS;
    for (size_t i = 0; i < json_length(rows); i++) {
        TEXT(cell, CELL_BYTES);
        add_value(&cell, column, json_at(rows, i));
        int cells = cells_of(cell.bytes);
        width = cells > width ? cells : width;
    }
    return width < TOP_WIDTH_MAX ? width : TOP_WIDTH_MAX;
}

// Sets the starts and returns the whole width. Text is set further apart than figures, which are
// aligned to the right and seldom fill their columns.
static int place(struct top_layout *layout, int figure_gap)
{
    int end = 0;
    for (size_t i = 0; layout->view->columns[i].key != NULL; i++) {
        if (layout->widths[i] == 0)
            continue;
        int gap = top_column_is_text(&layout->view->columns[i]) ? 2 : figure_gap;
        layout->starts[i] = end > 0 ? end + gap : 0;
        end = layout->starts[i] + layout->widths[i];
    }
    return end;
}

static bool drop_column(struct top_layout *layout, size_t kept)
{
    const struct top_column *columns = layout->view->columns;
    size_t lowest = 0;
    for (size_t i = 1; columns[i].key != NULL; i++) {
        if (i != kept && layout->widths[i] > 0 &&
            (lowest == 0 || columns[i].priority <= columns[lowest].priority))
            lowest = i;
    }
    if (lowest != 0)
        layout->widths[lowest] = 0;
    return lowest != 0;
}

// Hands out spare cells in turn to the columns that were shortened.
static void widen(struct top_layout *layout, const int natural[TOP_COLUMNS_MAX], int spare)
{
    for (int before = 0; spare > 0 && spare != before;) {
        before = spare;
        for (size_t i = 0; i < TOP_COLUMNS_MAX && spare > 0; i++) {
            if (layout->widths[i] > 0 && layout->widths[i] < natural[i]) {
                layout->widths[i]++;
                spare--;
            }
        }
    }
}

void top_layout_fit(struct top_layout *layout, const struct top_view *view,
                    struct json_object *rows, int width, size_t kept)
{
    int natural[TOP_COLUMNS_MAX] = {0};
    *layout = (struct top_layout){.view = view};
    for (size_t i = 0; view->columns[i].key != NULL; i++) {
        int limit = view->columns[i].kind == TOP_PATH ? PATH_CELLS : NAME_CELLS;
        natural[i] = natural_width(&view->columns[i], rows);
        layout->widths[i] = natural[i] < limit ? natural[i] : limit;
    }
    while (place(layout, 1) > width && drop_column(layout, kept))
        continue;
    while (place(layout, 1) > width && layout->widths[0] > 1)
        layout->widths[0]--;
    widen(layout, natural, width - place(layout, 1));
    if (place(layout, 2) > width)
        place(layout, 1);
}

// --- lines ---------------------------------------------------------------------------------------

// `*end` is the cell after the line's last character.
static void add_cell(const struct top_layout *layout, size_t index, const char *string,
                     struct text *line, int *end)
{
    const struct top_column *column = &layout->view->columns[index];
    TEXT(cell, TOP_LINE_BYTES);
    int cells = top_add_fitted(&cell, string, layout->widths[index], column->kind == TOP_PATH);
    if (cells == 0)
        return;
    int start =
        layout->starts[index] + (top_column_is_text(column) ? 0 : layout->widths[index] - cells);
    text_add(line, "%*s%s", start - *end, "", cell.bytes);
    *end = start + cells;
}

static const char *order_mark(bool descends)
{
    if (strcmp(nl_langinfo(CODESET), "UTF-8") == 0)
        return descends ? "↓" : "↑";
    return descends ? "v" : "^";
}

void top_layout_titles(const struct top_layout *layout, const struct top_order *order,
                       struct text *line)
{
    int end = 0;
    for (size_t i = 0; layout->view->columns[i].key != NULL; i++) {
        const struct top_column *column = &layout->view->columns[i];
        bool is_sorted = order != NULL && order->column == i;
        const char *mark = is_sorted ? order_mark(top_order_descends(layout->view, *order)) : "";
        bool is_text = top_column_is_text(column);
        TEXT(title, 32);
        text_add(&title, "%s%s%s", is_text ? "" : mark, column->title, is_text ? mark : "");
        add_cell(layout, i, title.bytes, line, &end);
    }
}

void top_layout_row(const struct top_layout *layout, struct json_object *row, struct text *line)
{
    int end = 0;
    for (size_t i = 0; layout->view->columns[i].key != NULL; i++) {
        TEXT(value, CELL_BYTES);
        add_value(&value, &layout->view->columns[i], row);
        add_cell(layout, i, value.bytes, line, &end);
    }
}
