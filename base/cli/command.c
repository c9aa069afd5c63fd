// SPDX-License-Identifier: Apache-2.0
// Reads the tables: the tree of commands, a command's options, and its operands.
#include <string.h>

#include "base/check.h"
#include "base/cli/private.h"
#include "base/text.h"

const struct cli_option cli_json_options[] = {
    {.name = "json", .help = "Print the result as JSON", .id = CLI_ID_JSON},
    {0},
};
const struct cli_option cli_help_option = {
    .name = "help", .letters = "h", .help = "Show the help and exit"};
const struct cli_option cli_version_option = {
    .name = "version", .letters = "V", .help = "Show the version and exit"};

static bool is_equal(const char *name, const char *word)
{
    return name != NULL && strcmp(name, word) == 0;
}

// --- commands --------------------------------------------------------------------------------

const struct cli_command *cli_command_resolve(const struct cli_command *entry)
{
    return entry->same_as != NULL ? entry->same_as : entry;
}

static void walk_from(struct cli_path path, cli_visitor *visit, void *context)
{
    const struct cli_command *const *child = cli_path_command(&path)->subcommands;
    visit(&path, context);
    path.depth++;
    for (; child != NULL && *child != NULL; child++) {
        CHECK(path.depth < CLI_DEPTH_MAX);
        path.commands[path.depth] = *child;
        if ((*child)->name != NULL)
            walk_from(path, visit, context);
    }
}

void cli_walk(const struct cli_program *program, cli_visitor *visit, void *context)
{
    walk_from((struct cli_path){.commands = {&program->root}}, visit, context);
}

const struct cli_command *cli_path_command(const struct cli_path *path)
{
    return cli_command_resolve(path->commands[path->depth]);
}

bool cli_path_is_hidden(const struct cli_path *path)
{
    for (unsigned i = 0; i <= path->depth; i++) {
        if (path->commands[i]->is_hidden)
            return true;
    }
    return false;
}

void cli_path_to_text(const struct cli_path *path, struct text *text)
{
    for (unsigned i = 0; i <= path->depth; i++)
        text_add(text, "%s%s", i > 0 ? " " : "", path->commands[i]->name);
}

static bool is_synonym(const char *name, const char *word)
{
    static const char *const pairs[][2] = {{"add", "create"}, {"remove", "delete"}};
    for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
        if (is_equal(name, pairs[i][0]) || is_equal(name, pairs[i][1]))
            return is_equal(pairs[i][0], word) || is_equal(pairs[i][1], word);
    }
    return is_equal(name, word);
}

bool cli_command_is_named(const struct cli_command *command, const char *word)
{
    return is_synonym(command->name, word) || is_synonym(command->alias, word);
}

bool cli_command_is_group(const struct cli_command *command)
{
    command = cli_command_resolve(command);
    return command->subcommands != NULL && command->run == NULL;
}

bool cli_command_is_listed(const struct cli_command *command)
{
    return command->name != NULL && !command->is_hidden;
}

// --- options ---------------------------------------------------------------------------------

static void add_option(struct cli_option_list *list, const struct cli_option *option)
{
    CHECK(list->count < CLI_OPTIONS_MAX);
    CHECK(option->is_hidden || option->help != NULL);
    list->at[list->count++] = option;
}

void cli_option_list_init(struct cli_option_list *list, const struct cli_command *command)
{
    list->count = 0;
    for (unsigned set = 0; set < CLI_OPTION_SETS_MAX; set++) {
        const struct cli_option *option = command->options[set];
        for (; option != NULL && (option->name != NULL || option->letters != NULL); option++)
            add_option(list, option);
    }
    add_option(list, &cli_help_option);
    add_option(list, &cli_version_option);
}

bool cli_option_is_listed(const struct cli_option *option)
{
    return !option->is_hidden && option != &cli_help_option && option != &cli_version_option;
}

bool cli_command_has_listed_options(const struct cli_command *command)
{
    struct cli_option_list list;
    cli_option_list_init(&list, command);
    for (unsigned i = 0; i < list.count; i++) {
        if (cli_option_is_listed(list.at[i]))
            return true;
    }
    return false;
}

bool cli_option_is_named(const struct cli_option *option, const char *name)
{
    return is_equal(option->name != NULL ? option->name : option->letters, name) ||
           is_equal(option->alias, name);
}

struct option_search {
    const char *name;
    bool is_found;
};

static void search_option(const struct cli_path *path, void *context)
{
    struct option_search *search = context;
    struct cli_option_list list;
    cli_option_list_init(&list, cli_path_command(path));
    for (unsigned i = 0; i < list.count; i++)
        search->is_found |= cli_option_is_named(list.at[i], search->name);
}

bool cli_program_has_option(const struct cli_program *program, const char *name)
{
    struct option_search search = {.name = name};
    cli_walk(program, search_option, &search);
    return search.is_found;
}

static const struct cli_given *last_use(const struct cli_call *call, const char *name)
{
    for (int i = call->given_count - 1; i >= 0; i--) {
        if (cli_option_is_named(call->given[i].option, name))
            return &call->given[i];
    }
    CHECK(cli_program_has_option(call->program, name));
    return NULL;
}

bool cli_has(const struct cli_call *call, const char *name)
{
    return last_use(call, name) != NULL;
}

char *cli_value(const struct cli_call *call, const char *name)
{
    const struct cli_given *given = last_use(call, name);
    return given != NULL ? given->value : NULL;
}

// --- operands --------------------------------------------------------------------------------

bool cli_operand_get(const struct cli_command *command, int index, struct cli_operand *operand)
{
    const char *word = command->operands != NULL ? command->operands : "";
    for (; index > 0 && *word != '\0'; index--) {
        word += strcspn(word, " ");
        word += strspn(word, " ");
    }
    if (*word == '\0')
        return false;
    operand->is_optional = *word == '[';
    operand->repeats = memmem(word, strcspn(word, " "), "...", 3) != NULL;
    word += strspn(word, "[");
    snprintf(operand->placeholder, sizeof(operand->placeholder), "%.*s", (int)strcspn(word, " .]"),
             word);
    return true;
}
