// SPDX-License-Identifier: Apache-2.0
// A table for people to read. Each column is as wide as its widest cell, and cells are escaped.
//
//     struct cli_table table;
//     cli_table_init(&table, "NAME\t>SIZE");
//     cli_table_add(&table, "%s", name);
//     cli_table_add_size(&table, bytes);
//     cli_table_finish(&table, stdout);
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum { CLI_TABLE_COLUMNS_MAX = 16 };

struct cli_table {
    size_t column_count;
    bool is_right_aligned[CLI_TABLE_COLUMNS_MAX];
    size_t widths[CLI_TABLE_COLUMNS_MAX];
    char **cells; // row by row, the titles first
    size_t cell_count, cell_capacity;
};

// `titles` are separated by tabs. A > before a title aligns its column to the right. If all titles
// are empty, no title line is printed.
void cli_table_init(struct cli_table *table, const char *titles);
// Adds the next cell. After a row's last cell, the next row begins.
void cli_table_add(struct cli_table *table, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// Adds a cell such as "8.00 GiB".
void cli_table_add_size(struct cli_table *table, uint64_t bytes);
// Prints the table, whose last row must be complete, and frees it. Columns are two spaces apart,
// and no line ends in a space.
void cli_table_finish(struct cli_table *table, FILE *out);
