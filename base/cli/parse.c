// SPDX-License-Identifier: Apache-2.0
// The entry points: turns the arguments into a call, or answers them on the spot.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/private.h"
#include "base/cli/version.h"
#include "base/memory.h"
#include "base/text.h"

static const char generate_prefix[] = "--generate=";

static int print_help(const struct cli_call *call)
{
    cli_print_help(stdout, call);
    return EXIT_SUCCESS;
}

static int print_version(const struct cli_program *program)
{
    const char *note = program->version_note;
    printf("%s " LUNFS_VERSION "%s%s\n", program->root.name, note != NULL ? ", " : "",
           note != NULL ? note : "");
    return EXIT_SUCCESS;
}

static void print_command(const struct cli_path *path, void *context)
{
    TEXT(name, CLI_NAME_BYTES_MAX);
    (void)context;
    cli_path_to_text(path, &name);
    printf("%s%s\n", name.bytes, cli_command_is_group(cli_path_command(path)) ? " ..." : "");
}

// argv[0] is --generate=WHAT.
static int generate(const struct cli_call *call, int argc, char **argv)
{
    const char *what = argv[0] + strlen(generate_prefix);
    bool is_done = true;
    if (strcmp(what, "commands") == 0)
        cli_walk(call->program, print_command, NULL);
    else if (strcmp(what, "man") == 0)
        is_done = cli_update_manual(call->program, stdin, stdout);
    else if (strcmp(what, "bash") == 0)
        cli_print_bash_script(call->program);
    else if (strcmp(what, "zsh") == 0)
        cli_print_zsh_script(call->program);
    else if (strcmp(what, "candidates") == 0 && argc > 1)
        cli_print_candidates(call->program, argc, argv);
    else
        return cli_refuse(call, "cannot generate '%s'; use commands, man, bash or zsh", what);
    return is_done && fflush(stdout) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

void cli_call_begin(struct cli_call *call, const struct cli_path *path)
{
    struct text name;
    call->command = cli_path_command(path);
    text_init(&name, call->name, sizeof(call->name));
    cli_path_to_text(path, &name);
    CHECK(!name.truncated);
}

static int take_option(struct cli_call *call, const struct cli_token *token)
{
    if (token->option == &cli_help_option)
        return print_help(call);
    if (token->option == &cli_version_option)
        return print_version(call->program);
    // Clustered letters make more options than there are arguments, so argc is no bound.
    call->given = memory_resize(call->given, (size_t)call->given_count + 1, sizeof(*call->given));
    call->given[call->given_count++] = (struct cli_given){token->option, token->value};
    return CLI_CONTINUE;
}

static int take_operand(struct cli_call *call, char *word)
{
    if (cli_command_is_group(call->command))
        return strcmp(word, "help") == 0 ? print_help(call) : cli_refuse_subcommand(call, word);
    call->operands[call->operand_count++] = word;
    return CLI_CONTINUE;
}

// The first `name_count` operands are the subcommand's name.
static int take_arguments(struct cli_call *call, unsigned name_count, int argc, char **argv)
{
    struct cli_scanner scanner;
    int status = CLI_CONTINUE;
    cli_scanner_init(&scanner, call->program, call->command, argc, argv);
    while (status == CLI_CONTINUE) {
        struct cli_token token = cli_scanner_next(&scanner);
        if (token.kind == CLI_TOKEN_END)
            break;
        if (token.kind == CLI_TOKEN_OPTION)
            status = take_option(call, &token);
        else if (token.kind != CLI_TOKEN_OPERAND)
            status = cli_refuse_token(call, &token);
        else if (name_count > 0)
            name_count--;
        else
            status = take_operand(call, token.word);
    }
    return status;
}

// Whether the command above the selected one takes the words for its own operands.
static bool is_for_parent(const struct cli_program *program, const struct cli_path *path, int argc,
                          char **argv)
{
    const struct cli_command *parent =
        path->depth > 0 ? cli_command_resolve(path->commands[path->depth - 1]) : NULL;
    if (parent == NULL || parent->owns_operands == NULL)
        return false;
    CLEANUP_FREE char **words = memory_new((size_t)argc * sizeof(*words));
    int count = 0, name_count = (int)path->depth - 1;
    struct cli_scanner scanner;
    cli_scanner_init(&scanner, program, parent, argc, argv);
    for (struct cli_token token; (token = cli_scanner_next(&scanner)).kind != CLI_TOKEN_END;) {
        if (token.kind == CLI_TOKEN_OPERAND)
            words[count++] = token.word;
        else if (token.kind != CLI_TOKEN_OPTION)
            return false;
    }
    return parent->owns_operands(count - name_count, words + name_count);
}

static int finish(const struct cli_call *call, bool wants_help)
{
    if (wants_help)
        return print_help(call);
    bool is_bare = call->command->owns_operands != NULL && call->operand_count == 0;
    if (!cli_command_is_group(call->command) && !is_bare)
        return cli_verify_operand_count(call);
    cli_print_help(stderr, call);
    return call->program->usage_exit_code;
}

int cli_parse(const struct cli_program *program, int argc, char **argv, struct cli_call *call)
{
    bool wants_help =
        argc > 1 && cli_command_is_group(&program->root) && strcmp(argv[1], "help") == 0;
    *call = (struct cli_call){.program = program};
    if (argc > 1 && strncmp(argv[1], generate_prefix, strlen(generate_prefix)) == 0) {
        cli_call_begin(call, &(struct cli_path){.commands = {&program->root}});
        return generate(call, argc - 1, argv + 1);
    }
    if (wants_help)
        argc--, argv++;
    struct cli_path path = cli_select(program, argc, argv);
    if (is_for_parent(program, &path, argc, argv))
        path.depth--;
    cli_call_begin(call, &path);
    call->operands = memory_new(((size_t)argc + 1) * sizeof(*call->operands));
    int status = take_arguments(call, path.depth, argc, argv);
    if (status == CLI_CONTINUE)
        status = finish(call, wants_help);
    if (status != CLI_CONTINUE)
        cli_call_release(call);
    return status;
}

void cli_call_release(struct cli_call *call)
{
    free(call->given);
    free(call->operands);
    call->given = NULL;
    call->operands = NULL;
    call->given_count = call->operand_count = 0;
}

bool cli_flush_output(const char *program_name)
{
    return cli_flush_output_with(program_name, "");
}

bool cli_flush_output_with(const char *program_name, const char *suffix)
{
    int error = fflush(stdout) != 0 ? errno : 0;
    if (!ferror(stdout))
        return true;
    // After an earlier failure the reason is no longer known.
    fprintf(stderr, "%s: cannot write to standard output%s%s%s\n", program_name,
            error != 0 ? ": " : "", error != 0 ? strerror(error) : "", suffix);
    return false;
}

int cli_main(const struct cli_program *program, int argc, char **argv)
{
    struct cli_call call;
    int exit_code = cli_parse(program, argc, argv, &call);
    if (exit_code == CLI_CONTINUE) {
        exit_code = call.command->run(&call);
        cli_call_release(&call);
    }
    return exit_code == 0 && !cli_flush_output(program->root.name) ? 1 : exit_code;
}
