// SPDX-License-Identifier: Apache-2.0
// Prints --help, wrapped for a terminal of 80 columns.
#include <string.h>
#include <sys/param.h>

#include "base/cli/private.h"
#include "base/text.h"

enum {
    LINE_COLUMNS = 80,
    INDENT_COLUMNS = 2,
    GAP_COLUMNS = 2,
    LABEL_COLUMNS_MAX = 26, // a longer label gets a line of its own
    LABEL_BYTES_MAX = 128,
    DESCRIPTION_BYTES_MAX = 1024,
};

// The cursor is at column `indent`. Ends the last line.
static void print_wrapped(FILE *out, size_t indent, const char *words)
{
    size_t column = indent;
    bool must_break = false;
    while (*words != '\0') {
        size_t length = strcspn(words, " \n");
        if (must_break || (column > indent && column + 1 + length > LINE_COLUMNS)) {
            fprintf(out, "\n%*s", (int)indent, "");
            column = indent;
        }
        column += (size_t)fprintf(out, "%s%.*s", column > indent ? " " : "", (int)length, words);
        must_break = words[length] == '\n';
        words += length + (words[length] != '\0');
    }
    fputc('\n', out);
}

static void print_entry(FILE *out, const char *label, size_t width, const char *description)
{
    size_t indent = INDENT_COLUMNS + width + GAP_COLUMNS;
    if (strlen(label) > width)
        fprintf(out, "%*s%s\n%*s", INDENT_COLUMNS, "", label, (int)indent, "");
    else
        fprintf(out, "%*s%-*s", INDENT_COLUMNS, "", (int)(width + GAP_COLUMNS), label);
    print_wrapped(out, indent, description);
}

void cli_print_usage(FILE *out, const struct cli_command *command, const char *name)
{
    bool has_operands = command->operands != NULL && command->operands[0] != '\0';
    bool is_group = cli_command_is_group(command);
    if (!is_group)
        fprintf(out, "usage: %s%s%s%s\n", name, has_operands ? " " : "",
                has_operands ? command->operands : "",
                cli_command_has_listed_options(command) ? " [OPTION...]" : "");
    if (command->subcommands != NULL)
        fprintf(out, "%s %s SUBCOMMAND [ARGUMENT...]\n", is_group ? "usage:" : "      ", name);
}

// --- subcommands -----------------------------------------------------------------------------

static void print_subcommand(FILE *out, const struct cli_command *command, size_t width)
{
    const struct cli_command *const *child = cli_command_resolve(command)->subcommands;
    unsigned count = 0;
    TEXT(description, DESCRIPTION_BYTES_MAX);
    text_add(&description, "%s", command->summary);
    for (; child != NULL && *child != NULL; child++) {
        if (cli_command_is_listed(*child))
            text_add(&description, "%s%s", count++ == 0 ? " (" : ", ", (*child)->name);
    }
    if (count > 0)
        text_add(&description, ")");
    if (command->alias != NULL)
        text_add(&description, " (alias: %s)", command->alias);
    print_entry(out, command->name, width, description.bytes);
}

static void print_subcommands(FILE *out, const struct cli_command *const *commands)
{
    size_t width = 0;
    for (size_t i = 0; commands[i] != NULL; i++) {
        if (cli_command_is_listed(commands[i]))
            width = MAX(width, strlen(commands[i]->name));
    }
    for (size_t i = 0; commands[i] != NULL; i++) {
        bool is_heading = commands[i]->name == NULL;
        if (is_heading || i == 0)
            fprintf(out, "\n%s:\n", is_heading ? commands[i]->summary : "Subcommands");
        if (cli_command_is_listed(commands[i]))
            print_subcommand(out, commands[i], width);
    }
}

// --- options ---------------------------------------------------------------------------------

static void add_label(struct text *label, const struct cli_option *option)
{
    const char *separator = option->letters != NULL ? "" : "    ";
    for (const char *letter = option->letters; letter != NULL && *letter != '\0'; letter++) {
        text_add(label, "%s-%c", separator, *letter);
        separator = ", ";
    }
    if (option->name != NULL)
        text_add(label, "%s--%s", separator, option->name);
    if (option->alias != NULL)
        text_add(label, ", --%s", option->alias);
    if (option->value != NULL)
        text_add(label, option->implied != NULL ? " [%s]" : " %s", option->value);
}

static size_t label_width(const struct cli_option_list *list)
{
    size_t width = 0;
    for (unsigned i = 0; i < list->count; i++) {
        TEXT(label, LABEL_BYTES_MAX);
        add_label(&label, list->at[i]);
        if (!list->at[i]->is_hidden && label.length <= LABEL_COLUMNS_MAX)
            width = MAX(width, label.length);
    }
    return width;
}

static void print_options(FILE *out, const struct cli_command *command, bool is_root)
{
    struct cli_option_list list;
    cli_option_list_init(&list, command);
    size_t width = label_width(&list);
    fputs("\nOptions:\n", out);
    for (unsigned i = 0; i < list.count; i++) {
        const struct cli_option *option = list.at[i];
        TEXT(label, LABEL_BYTES_MAX);
        TEXT(description, DESCRIPTION_BYTES_MAX);
        if (option->is_hidden || (option == &cli_version_option && !is_root))
            continue;
        add_label(&label, option);
        text_add(&description, "%s%s", option->help, option->repeats ? "; may be repeated" : "");
        print_entry(out, label.bytes, width, description.bytes);
    }
}

// --- the whole -------------------------------------------------------------------------------

static void print_examples(FILE *out, const char *lines)
{
    fputs("\nExamples:\n", out);
    while (*lines != '\0') {
        size_t length = strcspn(lines, "\n");
        fprintf(out, "%*s%.*s\n", INDENT_COLUMNS, "", (int)length, lines);
        lines += length + (lines[length] != '\0');
    }
}

void cli_print_help(FILE *out, const struct cli_call *call)
{
    const struct cli_command *command = call->command;
    TEXT(summary, DESCRIPTION_BYTES_MAX);
    cli_print_usage(out, command, call->name);
    text_add(&summary, "%s.", command->summary);
    print_wrapped(out, 0, summary.bytes);
    if (command->subcommands != NULL)
        print_subcommands(out, command->subcommands);
    print_options(out, command, command == &call->program->root);
    if (command->notes != NULL) {
        fputc('\n', out);
        print_wrapped(out, 0, command->notes);
    }
    if (command->examples != NULL)
        print_examples(out, command->examples);
    if (command->subcommands != NULL)
        fprintf(out, "\nRun '%s SUBCOMMAND --help' for its options and examples.\n", call->name);
}
