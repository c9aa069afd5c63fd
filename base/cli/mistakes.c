// SPDX-License-Identifier: Apache-2.0
// Usage errors: what was wrong, the nearest valid word, and where the help is.
#include <ctype.h>
#include <limits.h>
#include <stdarg.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/cli/private.h"
#include "base/escape.h"
#include "base/text.h"

enum { WORD_BYTES_MAX = 32 }; // nothing longer is a misspelt name

int cli_refuse(const struct cli_call *call, const char *format, ...)
{
    const char *suffix = call->program->usage_suffix;
    va_list arguments;
    va_start(arguments, format);
    fprintf(stderr, "%s: ", call->program->root.name);
    escape_vfprintf(stderr, format, arguments);
    fprintf(stderr, " (see '%s --help')%s\n", call->name, suffix != NULL ? suffix : "");
    va_end(arguments);
    return call->program->usage_exit_code;
}

// --- the nearest name ------------------------------------------------------------------------

struct nearest {
    const char *typed;
    size_t length;    // of `typed`
    const char *name; // NULL: none is near
    size_t distance;
};

static bool is_same_letter(char one, char other)
{
    return tolower((unsigned char)one) == tolower((unsigned char)other);
}

// The number of insertions, deletions, replacements and swaps of neighbours.
static size_t edit_distance(const char *from, size_t from_length, const char *to, size_t to_length)
{
    size_t cost[WORD_BYTES_MAX + 1][WORD_BYTES_MAX + 1] = {0};
    for (size_t i = 0; i <= from_length; i++) {
        for (size_t j = 0; j <= to_length; j++) {
            if (i == 0 || j == 0) {
                cost[i][j] = i + j;
                continue;
            }
            cost[i][j] = MIN(MIN(cost[i - 1][j], cost[i][j - 1]) + 1,
                             cost[i - 1][j - 1] + !is_same_letter(from[i - 1], to[j - 1]));
            if (i > 1 && j > 1 && is_same_letter(from[i - 1], to[j - 2]) &&
                is_same_letter(from[i - 2], to[j - 1]))
                cost[i][j] = MIN(cost[i][j], cost[i - 2][j - 2] + 1);
        }
    }
    return cost[from_length][to_length];
}

static void consider(struct nearest *nearest, const char *name)
{
    size_t length = name != NULL ? strlen(name) : 0;
    if (length == 0 || nearest->length == 0 || MAX(length, nearest->length) > WORD_BYTES_MAX)
        return;
    size_t distance = edit_distance(nearest->typed, nearest->length, name, length);
    if (strncasecmp(nearest->typed, name, MIN(length, nearest->length)) == 0)
        distance = MIN(distance, 1); // one begins with the other
    if (distance <= MAX(length, nearest->length) / 2 &&
        (nearest->name == NULL || distance < nearest->distance)) {
        nearest->name = name;
        nearest->distance = distance;
    }
}

int cli_refuse_subcommand(const struct cli_call *call, const char *word)
{
    struct nearest nearest = {.typed = word, .length = strlen(word)};
    for (const struct cli_command *const *child = call->command->subcommands; *child != NULL;
         child++) {
        if (cli_command_is_listed(*child)) {
            consider(&nearest, (*child)->name);
            consider(&nearest, (*child)->alias);
        }
    }
    if (nearest.name == NULL)
        return cli_refuse(call, "unknown subcommand '%s'", word);
    return cli_refuse(call, "unknown subcommand '%s'; did you mean '%s'?", word, nearest.name);
}

// --- options ---------------------------------------------------------------------------------

static int refuse_long_option(const struct cli_call *call, const char *typed)
{
    struct nearest nearest = {.typed = typed, .length = strcspn(typed, "=")};
    struct cli_option_list list;
    unsigned completion_count = 0;
    int length = (int)nearest.length;
    TEXT(completions, 256);
    cli_option_list_init(&list, call->command);
    for (unsigned i = 0; i < list.count; i++) {
        const char *name = list.at[i]->name;
        if (name == NULL || list.at[i]->is_hidden)
            continue;
        consider(&nearest, name);
        if (length > 0 && strncmp(name, typed, nearest.length) == 0)
            text_add(&completions, "%s--%s", completion_count++ > 0 ? ", " : "", name);
    }
    if (completion_count > 1)
        return cli_refuse(call, "ambiguous option '--%.*s': %s", length, typed, completions.bytes);
    if (nearest.name == NULL)
        return cli_refuse(call, "unknown option '--%.*s'", length, typed);
    return cli_refuse(call, "unknown option '--%.*s'; did you mean '--%s'?", length, typed,
                      nearest.name);
}

// Then the mistake may well be in the subcommand that follows the option.
static bool is_of_a_subcommand(const struct cli_call *call, const char *typed)
{
    TEXT(name, CLI_NAME_BYTES_MAX);
    text_add(&name, "%.*s", (int)strcspn(typed, "="), typed);
    return cli_command_is_group(call->command) && cli_program_has_option(call->program, name.bytes);
}

int cli_refuse_token(const struct cli_call *call, const struct cli_token *token)
{
    const char *word = token->word;
    if (token->kind == CLI_TOKEN_MISSING_VALUE)
        return cli_refuse(call, "option '%s' needs a value: %s", word, token->option->value);
    if (token->kind == CLI_TOKEN_UNWANTED_VALUE)
        return cli_refuse(call, "option '%.*s' takes no value", (int)strcspn(word, "="), word);
    if (token->letter == 0 && is_of_a_subcommand(call, word + 2))
        return cli_refuse(call, "option '%.*s' needs a subcommand that accepts it",
                          (int)strcspn(word, "="), word);
    if (token->letter == 0)
        return refuse_long_option(call, word + 2);
    if (strlen(word) == 2)
        return cli_refuse(call, "unknown option '%s'", word);
    return cli_refuse(call, "unknown option '-%c' in '%s'", token->letter, word);
}

// --- operands --------------------------------------------------------------------------------

bool cli_operand_count_fits(const struct cli_call *call, struct text *why)
{
    struct cli_operand operand;
    int required = 0, allowed = 0;
    bool repeats = false;
    for (; cli_operand_get(call->command, allowed, &operand); allowed++) {
        repeats |= operand.repeats;
        if (!operand.is_optional && ++required > call->operand_count) {
            text_add(why, "missing operand %s", operand.placeholder);
            return false;
        }
    }
    if (repeats || call->operand_count <= allowed)
        return true;
    text_add(why, "extra operand '%s'", call->operands[allowed]);
    return false;
}

int cli_verify_operand_count(const struct cli_call *call)
{
    TEXT(why, PATH_MAX);
    if (cli_operand_count_fits(call, &why))
        return CLI_CONTINUE;
    int exit_code = cli_refuse(call, "%s", why.bytes);
    cli_print_usage(stderr, call->command, call->name);
    return exit_code;
}
