// SPDX-License-Identifier: Apache-2.0
// Splits the arguments into options and operands with getopt_long(3), and finds the subcommand.
// Which words are values of options depends on the subcommand, and options may precede it. So each
// command is tried with its own options.
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/cli/private.h"
#include "base/text.h"

enum {
    GETOPT_OPERAND = 1,
    FIRST_LONG_CODE = 256, // getopt_long() returns this plus the index of a long option
};

static void add_long_name(struct option **next, const char *name, const struct cli_option *option,
                          unsigned index)
{
    if (name != NULL)
        *(*next)++ = (struct option){name, option->value != NULL ? required_argument : no_argument,
                                     NULL, FIRST_LONG_CODE + (int)index};
}

void cli_scanner_init(struct cli_scanner *scanner, const struct cli_program *program,
                      const struct cli_command *command, int argc, char **argv)
{
    struct text letters;
    *scanner = (struct cli_scanner){.program = program, .argc = argc, .argv = argv, .next = 1};
    struct option *next = scanner->long_options;
    cli_option_list_init(&scanner->options, command);
    text_init(&letters, scanner->letters, sizeof(scanner->letters));
    text_add(&letters, "-:"); // operands in their order, argv unchanged; a missing value is ':'
    for (unsigned i = 0; i < scanner->options.count; i++) {
        const struct cli_option *option = scanner->options.at[i];
        add_long_name(&next, option->name, option, i);
        add_long_name(&next, option->alias, option, i);
        for (const char *letter = option->letters; letter != NULL && *letter != '\0'; letter++)
            text_add(&letters, "%c%s", *letter, option->value != NULL ? ":" : "");
    }
    CHECK(!letters.truncated);
    optind = 0; // glibc starts again
    opterr = 0;
}

static const struct cli_option *option_of(const struct cli_scanner *scanner, int code)
{
    if (code >= FIRST_LONG_CODE)
        return scanner->options.at[code - FIRST_LONG_CODE];
    for (unsigned i = 0; i < scanner->options.count && code != 0; i++) {
        const struct cli_option *option = scanner->options.at[i];
        if (option->letters != NULL && strchr(option->letters, code) != NULL)
            return option;
    }
    return NULL;
}

// `--user` must not pass for an abbreviation of `--users` if another subcommand has `--user`.
static bool is_foreign_name(const struct cli_scanner *scanner, const char *word)
{
    char typed[CLI_NAME_BYTES_MAX];
    if (strncmp(word, "--", 2) != 0)
        return false;
    snprintf(typed, sizeof(typed), "%.*s", (int)strcspn(word + 2, "="), word + 2);
    for (const struct option *known = scanner->long_options; known->name != NULL; known++) {
        if (strcmp(known->name, typed) == 0)
            return false;
    }
    return strlen(typed) > 1 && cli_program_has_option(scanner->program, typed);
}

static struct cli_token option_token(const struct cli_scanner *scanner, int code, char *word)
{
    bool is_wrong = code == '?' || code == ':';
    struct cli_token token = {CLI_TOKEN_OPTION, word, option_of(scanner, is_wrong ? optopt : code),
                              optarg, 0};
    if (token.option == NULL || is_foreign_name(scanner, word))
        return (struct cli_token){
            .kind = CLI_TOKEN_UNKNOWN_OPTION, .word = word, .letter = word[1] != '-' ? optopt : 0};
    if (is_wrong)
        token.kind = code == ':' ? CLI_TOKEN_MISSING_VALUE : CLI_TOKEN_UNWANTED_VALUE;
    return token;
}

// `choices` is "a|b|c".
static bool is_choice(const char *choices, const char *word)
{
    word += strspn(word, " \t");
    size_t length = strcspn(word, " \t\r\n");
    for (const char *choice = choices; *choice != '\0'; choice += *choice == '|') {
        size_t choice_length = strcspn(choice, "|");
        if (choice_length == length && strncasecmp(choice, word, length) == 0)
            return true;
        choice += choice_length;
    }
    return false;
}

// Gives back the word that getopt has taken for the value, if it is not one.
static struct cli_token imply_value(struct cli_scanner *scanner, struct cli_token token)
{
    if (token.option == NULL || token.option->implied == NULL)
        return token;
    if (token.kind == CLI_TOKEN_OPTION) {
        if (token.value != scanner->argv[scanner->next - 1] ||
            is_choice(token.option->value, token.value) ||
            is_choice("yes|no|true|false|1|0", token.value))
            return token;
        optind = --scanner->next;
    }
    token.kind = CLI_TOKEN_OPTION;
    token.value = (char *)token.option->implied;
    return token;
}

struct cli_token cli_scanner_next(struct cli_scanner *scanner)
{
    if (scanner->next >= scanner->argc)
        return (struct cli_token){.kind = CLI_TOKEN_END};
    char *word = scanner->argv[scanner->next];
    if (scanner->is_past_options) {
        scanner->next++;
        return (struct cli_token){.kind = CLI_TOKEN_OPERAND, .word = word};
    }
    int code =
        getopt_long(scanner->argc, scanner->argv, scanner->letters, scanner->long_options, NULL);
    scanner->next = optind;
    if (code == -1) {
        scanner->is_past_options = true;
        return cli_scanner_next(scanner);
    }
    if (code == GETOPT_OPERAND)
        return (struct cli_token){.kind = CLI_TOKEN_OPERAND, .word = word};
    return imply_value(scanner, option_token(scanner, code, word));
}

struct selection {
    const struct cli_program *program;
    int argc;
    char **argv;
    struct cli_path best;
    bool best_has_mistakes;
};

// Of two commands that both seem to be named, as in `quota --user on show`, the one wins that knows
// the options before its name.
static void try_command(const struct cli_path *path, void *context)
{
    struct selection *selection = context;
    struct cli_scanner scanner;
    bool has_mistakes = false;
    cli_scanner_init(&scanner, selection->program, cli_path_command(path), selection->argc,
                     selection->argv);
    for (unsigned matched = 0; matched < path->depth;) {
        struct cli_token token = cli_scanner_next(&scanner);
        if (token.kind == CLI_TOKEN_END ||
            (scanner.is_past_options && !cli_command_is_group(path->commands[matched])))
            return;
        if (token.kind != CLI_TOKEN_OPERAND)
            has_mistakes |= token.kind != CLI_TOKEN_OPTION;
        else if (!cli_command_is_named(path->commands[++matched], token.word))
            return;
    }
    if (path->depth > selection->best.depth ||
        (path->depth == selection->best.depth && selection->best_has_mistakes && !has_mistakes)) {
        selection->best = *path;
        selection->best_has_mistakes = has_mistakes;
    }
}

struct cli_path cli_select(const struct cli_program *program, int argc, char **argv)
{
    struct selection selection = {program, argc, argv, {.commands = {&program->root}}, false};
    cli_walk(program, try_command, &selection);
    return selection.best;
}
