// SPDX-License-Identifier: Apache-2.0
#include "base/cli/table.h"

#include <stdarg.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/memory.h"
#include "base/text.h"

enum { GAP_COLUMNS = 2, ESCAPED_BYTES_PER_BYTE = 4 };

// Counts characters: escaped text is valid UTF-8.
static size_t width_of(const char *cell)
{
    size_t width = 0;
    for (; *cell != '\0'; cell++)
        width += ((uint8_t)*cell & 0xc0) != 0x80;
    return width;
}

static void add_cell(struct cli_table *table, const char *plain)
{
    struct text cell;
    size_t capacity = ESCAPED_BYTES_PER_BYTE * strlen(plain) + 1;
    size_t *width = &table->widths[table->cell_count % table->column_count];
    text_init(&cell, memory_new(capacity), capacity);
    escape_add(&cell, plain);
    if (table->cell_count == table->cell_capacity) {
        table->cell_capacity = 2 * table->cell_capacity + CLI_TABLE_COLUMNS_MAX;
        table->cells = memory_resize(table->cells, table->cell_capacity, sizeof(*table->cells));
    }
    table->cells[table->cell_count++] = cell.bytes;
    *width = MAX(*width, width_of(cell.bytes));
}

void cli_table_add(struct cli_table *table, const char *format, ...)
{
    CLEANUP_FREE char *plain = NULL;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&plain, format, arguments);
    va_end(arguments);
    CHECK(length >= 0);
    add_cell(table, plain);
}

void cli_table_add_size(struct cli_table *table, uint64_t bytes)
{
    TEXT(size, 32);
    text_add_size(&size, bytes);
    add_cell(table, size.bytes);
}

void cli_table_init(struct cli_table *table, const char *titles)
{
    *table = (struct cli_table){.column_count = 1};
    for (const char *at = titles; *at != '\0'; at++)
        table->column_count += *at == '\t';
    CHECK(table->column_count <= CLI_TABLE_COLUMNS_MAX);
    for (size_t column = 0; column < table->column_count; column++) {
        table->is_right_aligned[column] = *titles == '>';
        titles += *titles == '>';
        size_t length = strcspn(titles, "\t");
        cli_table_add(table, "%.*s", (int)length, titles);
        titles += length + (titles[length] != '\0');
    }
}

// Returns whether the row had any text. Spaces are held back until text follows them.
static bool print_row(const struct cli_table *table, char *const *cells, FILE *out)
{
    size_t spaces = 0;
    bool has_text = false;
    for (size_t column = 0; column < table->column_count; column++) {
        size_t padding = table->widths[column] - width_of(cells[column]);
        bool is_right = table->is_right_aligned[column];
        spaces += is_right ? padding : 0;
        if (cells[column][0] != '\0') {
            fprintf(out, "%*s%s", (int)spaces, "", cells[column]);
            spaces = 0;
            has_text = true;
        }
        spaces += (is_right ? 0 : padding) + GAP_COLUMNS;
    }
    return has_text;
}

void cli_table_finish(struct cli_table *table, FILE *out)
{
    CHECK(table->cell_count % table->column_count == 0);
    for (size_t first = 0; first < table->cell_count; first += table->column_count) {
        if (print_row(table, table->cells + first, out) || first > 0)
            fputc('\n', out);
    }
    for (size_t i = 0; i < table->cell_count; i++)
        free(table->cells[i]);
    free(table->cells);
    *table = (struct cli_table){0};
}
