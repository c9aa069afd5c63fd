// SPDX-License-Identifier: Apache-2.0
// What the files of the command-line library share.
#pragma once

#include <getopt.h>
#include <stdio.h>

#include "base/cli/cli.h"

struct text;

enum {
    CLI_DEPTH_MAX = 4,
    CLI_OPTIONS_MAX = 96, // of one command
    CLI_PLACEHOLDER_BYTES_MAX = 64,
};

// --- command.c: reading the tables -----------------------------------------------------------

// A command, and the groups above it. commands[0] is the root; commands[depth] is the entry
// of the command, which cli_path_command() resolves.
struct cli_path {
    const struct cli_command *commands[CLI_DEPTH_MAX];
    unsigned depth;
};

typedef void cli_visitor(const struct cli_path *path, void *context);

// Visits every command, hidden ones included, each before its subcommands.
void cli_walk(const struct cli_program *program, cli_visitor *visit, void *context);
const struct cli_command *cli_path_command(const struct cli_path *path);
bool cli_path_is_hidden(const struct cli_path *path);
void cli_path_to_text(const struct cli_path *path, struct text *text);

// The command that an entry of a table stands for: the entry itself, unless it has `same_as`.
const struct cli_command *cli_command_resolve(const struct cli_command *entry);
bool cli_command_is_named(const struct cli_command *command, const char *word);
// Whether it only selects a subcommand.
bool cli_command_is_group(const struct cli_command *command);
// Whether help shows it as a subcommand: it is neither hidden nor a heading.
bool cli_command_is_listed(const struct cli_command *command);

extern const struct cli_option cli_help_option, cli_version_option;

// The options of all of a command's sets, followed by --help and --version.
struct cli_option_list {
    const struct cli_option *at[CLI_OPTIONS_MAX];
    unsigned count;
};

void cli_option_list_init(struct cli_option_list *list, const struct cli_command *command);
// Whether a subcommand's help and the man page show it: not hidden, --help or --version.
bool cli_option_is_listed(const struct cli_option *option);
bool cli_command_has_listed_options(const struct cli_command *command);
bool cli_option_is_named(const struct cli_option *option, const char *name);
// Whether any command has an option of that name, as cli_has() takes it, or of that alias.
bool cli_program_has_option(const struct cli_program *program, const char *name);

struct cli_operand {
    char placeholder[CLI_PLACEHOLDER_BYTES_MAX]; // without brackets and dots
    bool is_optional, repeats;
};

// False if the command has no more than `index` placeholders.
bool cli_operand_get(const struct cli_command *command, int index, struct cli_operand *operand);

// --- parse.c ---------------------------------------------------------------------------------

// Sets the command and the name.
void cli_call_begin(struct cli_call *call, const struct cli_path *path);

// --- scan.c: splitting the arguments ---------------------------------------------------------

enum cli_token_kind {
    CLI_TOKEN_END,
    CLI_TOKEN_OPERAND,
    CLI_TOKEN_OPTION,
    CLI_TOKEN_UNKNOWN_OPTION, // or an ambiguous abbreviation
    CLI_TOKEN_MISSING_VALUE,
    CLI_TOKEN_UNWANTED_VALUE,
};

struct cli_token {
    enum cli_token_kind kind;
    char *word; // the argument in which it begins
    const struct cli_option *option;
    char *value;
    int letter; // of an unknown short option, else 0
};

// Only one can be in use at a time.
struct cli_scanner {
    const struct cli_program *program;
    struct cli_option_list options;
    struct option long_options[2 * CLI_OPTIONS_MAX + 1];
    char letters[4 * CLI_OPTIONS_MAX];
    int argc;
    char **argv;
    int next;             // index in argv
    bool is_past_options; // after --
};

void cli_scanner_init(struct cli_scanner *scanner, const struct cli_program *program,
                      const struct cli_command *command, int argc, char **argv);
struct cli_token cli_scanner_next(struct cli_scanner *scanner);
// The deepest command that the leading operands name; the root if they name none.
struct cli_path cli_select(const struct cli_program *program, int argc, char **argv);

// --- mistakes.c: each prints a usage error and returns the exit code -------------------------

int cli_refuse_token(const struct cli_call *call, const struct cli_token *token);
int cli_refuse_subcommand(const struct cli_call *call, const char *word);
// CLI_CONTINUE if the count is right.
int cli_verify_operand_count(const struct cli_call *call);
// The same, but it prints nothing, and is false with a sentence.
bool cli_operand_count_fits(const struct cli_call *call, struct text *why);

// --- help.c, manual.c, completion.c ----------------------------------------------------------

// `name` is the command's full name.
void cli_print_usage(FILE *out, const struct cli_command *command, const char *name);
void cli_print_help(FILE *out, const struct cli_call *call);
// False after it has printed why.
bool cli_update_manual(const struct cli_program *program, FILE *in, FILE *out);
void cli_print_bash_script(const struct cli_program *program);
void cli_print_zsh_script(const struct cli_program *program);
// The last of argv is the word being completed. Prints "words", "files" or "directories"; after
// "words", a line for each candidate: the word, a tab, and its description.
void cli_print_candidates(const struct cli_program *program, int argc, char **argv);
