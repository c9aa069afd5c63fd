// SPDX-License-Identifier: Apache-2.0
// Rewrites the generated blocks of a man page: the synopsis, and each command's options.
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/private.h"
#include "base/escape.h"
#include "base/text.h"

#define BEGIN_MARK ".\\\" BEGIN GENERATED "
#define END_MARK   ".\\\" END GENERATED\n"

enum { MARK_BYTES_MAX = 128 };

// Prints plain text so that roff reads no request, escape or hyphen in it.
static void print_plain(FILE *out, const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if ((*at == '.' || *at == '\'') && (at == text || at[-1] == '\n'))
            fputs("\\&", out);
        if (*at == '-' || *at == '\\')
            fputs(*at == '-' ? "\\-" : "\\e", out);
        else
            fputc(*at, out);
    }
}

static void print_in_font(FILE *out, char font, const char *before, const char *text)
{
    fprintf(out, "\\f%c", font);
    print_plain(out, before);
    print_plain(out, text);
    fputs("\\fR", out);
}

// --- synopsis --------------------------------------------------------------------------------

static void print_synopsis(const struct cli_path *path, void *context)
{
    const struct cli_command *command = cli_path_command(path);
    FILE *out = context;
    TEXT(name, CLI_NAME_BYTES_MAX);
    if (cli_path_is_hidden(path) || cli_command_is_group(command))
        return;
    cli_path_to_text(path, &name);
    print_in_font(out, 'B', "", name.bytes);
    if (command->operands != NULL && command->operands[0] != '\0') {
        fputc(' ', out);
        print_in_font(out, 'I', "", command->operands);
    }
    fputs(cli_command_has_listed_options(command) ? " [\\fIOPTION\\fR...]\n.br\n" : "\n.br\n", out);
}

// --- options ---------------------------------------------------------------------------------

static void print_label(FILE *out, const struct cli_option *option)
{
    const char *separator = "";
    const char *names[] = {option->name, option->alias};
    for (const char *letter = option->letters; letter != NULL && *letter != '\0'; letter++) {
        fprintf(out, "%s\\fB\\-%c\\fR", separator, *letter);
        separator = ", ";
    }
    for (size_t i = 0; i < 2 && names[i] != NULL; i++) {
        fputs(separator, out);
        print_in_font(out, 'B', "--", names[i]);
        separator = ", ";
    }
    if (option->value != NULL) {
        fputs(option->implied != NULL ? " [" : " ", out);
        print_in_font(out, 'I', "", option->value);
        fputs(option->implied != NULL ? "]" : "", out);
    }
}

static void print_option(FILE *out, const struct cli_option *option)
{
    fputs(".TP\n", out);
    print_label(out, option);
    fputc('\n', out);
    print_plain(out, option->help);
    fputs(option->repeats ? "; may be repeated.\n" : ".\n", out);
    if (option->details != NULL) {
        print_plain(out, option->details);
        fputc('\n', out);
    }
}

// A subcommand's options are indented below the paragraph that describes it.
static void print_options(FILE *out, const struct cli_path *path)
{
    struct cli_option_list list;
    bool is_root = path->depth == 0;
    cli_option_list_init(&list, cli_path_command(path));
    fputs(is_root ? "" : ".RS\n", out);
    for (unsigned i = 0; i < list.count; i++) {
        if (is_root ? !list.at[i]->is_hidden : cli_option_is_listed(list.at[i]))
            print_option(out, list.at[i]);
    }
    fputs(is_root ? "" : ".RE\n", out);
}

// --- the page --------------------------------------------------------------------------------

struct page {
    const struct cli_program *program;
    const char *text; // all of the input
    const char *line; // the one being read
    FILE *out;
    bool is_block_written, has_failed;
};

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static const char *next_line(const char *line)
{
    const char *end = strchrnul(line, '\n');
    return end + (*end != '\0');
}

static void add_options_mark(struct text *mark, const struct cli_path *path)
{
    text_add(mark, BEGIN_MARK "options ");
    cli_path_to_text(path, mark);
    text_add(mark, "\n");
}

static void fail(struct page *page, const char *what, const char *line)
{
    escape_fprintf(stderr, "%s: the man page %s: %.*s\n", page->program->root.name, what,
                   (int)strcspn(line, "\n"), line);
    page->has_failed = true;
}

static void require_block(const struct cli_path *path, void *context)
{
    struct page *page = context;
    TEXT(mark, MARK_BYTES_MAX);
    add_options_mark(&mark, path);
    if (!cli_path_is_hidden(path) && cli_command_has_listed_options(cli_path_command(path)) &&
        strstr(page->text, mark.bytes) == NULL)
        fail(page, "lacks the block", mark.bytes);
}

static void write_options_block(const struct cli_path *path, void *context)
{
    struct page *page = context;
    TEXT(mark, MARK_BYTES_MAX);
    add_options_mark(&mark, path);
    if (begins_with(page->line, mark.bytes)) {
        print_options(page->out, path);
        page->is_block_written = true;
    }
}

// Whether the line begins a block of this program: the mark, a kind, and the program's name.
static bool is_own_mark(const struct page *page)
{
    const char *name = page->program->root.name;
    if (!begins_with(page->line, BEGIN_MARK))
        return false;
    const char *word = page->line + strlen(BEGIN_MARK);
    word += strcspn(word, " \n");
    return *word == ' ' && begins_with(word + 1, name) && strcspn(word + 1, " \n") == strlen(name);
}

// Returns the line at which copying continues.
static const char *write_block(struct page *page)
{
    const char *after = next_line(page->line);
    const char *end = strstr(after, END_MARK), *other = strstr(after, BEGIN_MARK);
    if (end == NULL || (other != NULL && other < end)) {
        fail(page, "does not end the block", page->line);
        return after;
    }
    page->is_block_written = begins_with(page->line, BEGIN_MARK "synopsis ");
    if (page->is_block_written)
        cli_walk(page->program, print_synopsis, page->out);
    else
        cli_walk(page->program, write_options_block, page);
    if (!page->is_block_written)
        fail(page, "has an unknown block", page->line);
    return end;
}

bool cli_update_manual(const struct cli_program *program, FILE *in, FILE *out)
{
    CLEANUP_FREE char *text = NULL;
    size_t capacity = 0;
    struct page page = {.program = program, .out = out};
    if (getdelim(&text, &capacity, '\0', in) <= 0) {
        // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
        fail(&page, "is empty", "pass it on standard input");
        return false;
    }
    page.text = page.line = text;
    cli_walk(program, require_block, &page);
    while (*page.line != '\0') {
        const char *next = next_line(page.line);
        fwrite(page.line, 1, (size_t)(next - page.line), out);
        page.line = is_own_mark(&page) ? write_block(&page) : next;
    }
    return !page.has_failed;
}
