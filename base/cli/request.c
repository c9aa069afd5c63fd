// SPDX-License-Identifier: Apache-2.0
#include "base/cli/request.h"

#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/private.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"

static char *copy_of(const char *text)
{
    char *copy = text != NULL ? strdup(text) : NULL;
    CHECK(text == NULL || copy != NULL);
    return copy;
}

void cli_request_add(struct cli_request *request, const char *option, const char *value)
{
    CHECK(option != NULL || value != NULL);
    request->members =
        memory_resize(request->members, request->count + 1, sizeof(*request->members));
    request->members[request->count++] = (struct cli_member){copy_of(option), copy_of(value)};
}

void cli_request_of_call(const struct cli_call *call, struct cli_request *request)
{
    *request = (struct cli_request){.count = 0};
    text_copy(request->name, sizeof(request->name), call->name);
    for (int i = 0; i < call->given_count; i++)
        cli_request_add(request, call->given[i].option->name, call->given[i].value);
    for (int i = 0; i < call->operand_count; i++)
        cli_request_add(request, NULL, call->operands[i]);
}

void cli_request_deinit(struct cli_request *request)
{
    for (size_t i = 0; i < request->count; i++) {
        free(request->members[i].option);
        free(request->members[i].value);
    }
    free(request->members);
    *request = (struct cli_request){.count = 0};
}

static struct cli_path find_command(const struct cli_program *program, const char *name)
{
    struct cli_path path = {.commands = {&program->root}};
    char words[CLI_NAME_BYTES_MAX], *rest = words;
    text_copy(words, sizeof(words), name);
    for (strsep(&rest, " "); rest != NULL;) {
        const struct cli_command *const *entry = cli_path_command(&path)->subcommands;
        const char *word = strsep(&rest, " ");
        while (entry != NULL && *entry != NULL && !cli_command_is_named(*entry, word))
            entry++;
        CHECK(entry != NULL && *entry != NULL && path.depth + 1 < CLI_DEPTH_MAX);
        path.commands[++path.depth] = *entry;
    }
    return path;
}

static struct cli_given find_option(const struct cli_command *command,
                                    const struct cli_member *member)
{
    struct cli_option_list list;
    unsigned at = 0;
    cli_option_list_init(&list, command);
    while (at < list.count && !cli_option_is_named(list.at[at], member->option))
        at++;
    CHECK(at < list.count);
    const struct cli_given given = {list.at[at], member->value ?: (char *)list.at[at]->implied};
    CHECK((given.option->value != NULL) == (given.value != NULL));
    return given;
}

bool cli_request_bind(const struct cli_request *request, const struct cli_program *program,
                      struct cli_call *call, struct text *why)
{
    const struct cli_path path = find_command(program, request->name);
    *call = (struct cli_call){
        .program = program,
        .given = memory_new((request->count + 1) * sizeof(*call->given)),
        .operands = memory_new((request->count + 1) * sizeof(*call->operands)),
    };
    cli_call_begin(call, &path);
    CHECK(call->command->run != NULL);
    for (size_t i = 0; i < request->count; i++) {
        const struct cli_member *member = &request->members[i];
        if (member->option != NULL)
            call->given[call->given_count++] = find_option(call->command, member);
        else
            call->operands[call->operand_count++] = member->value;
    }
    return cli_operand_count_fits(call, why);
}

// Names are written in full, because an abbreviation may fit another option there.
void cli_request_spell(const struct cli_request *request, const char *program, struct paths *words)
{
    char name[CLI_NAME_BYTES_MAX], *rest = name;
    text_copy(name, sizeof(name), request->name);
    paths_add(words, program);
    for (strsep(&rest, " "); rest != NULL;)
        paths_add(words, strsep(&rest, " "));
    for (size_t i = 0; i < request->count; i++) {
        const struct cli_member *member = &request->members[i];
        CLEANUP_FREE char *word = NULL;
        if (member->option == NULL)
            continue;
        CHECK(asprintf(&word, "--%s%s%s", member->option, member->value != NULL ? "=" : "",
                       member->value ?: "") >= 0);
        paths_add(words, word);
    }
    paths_add(words, "--");
    for (size_t i = 0; i < request->count; i++) {
        if (request->members[i].option == NULL)
            paths_add(words, request->members[i].value);
    }
    words->each = memory_resize((void *)words->each, words->count + 1, sizeof(*words->each));
    words->each[words->count] = NULL;
}
