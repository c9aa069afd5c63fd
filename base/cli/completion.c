// SPDX-License-Identifier: Apache-2.0
// Shell completion. The scripts only pass the typed words to the program, which finds the
// candidates with the parser's own scanner. So completion and parsing cannot disagree.
#include <ctype.h>
#include <string.h>

#include "base/cli/private.h"

// --- scripts ---------------------------------------------------------------------------------

// In both scripts, @ stands for the program's name; @@ is a literal @.
// bash splits --name=value into three words, which the script joins again.
static const char bash_script[] =
    "# bash completion for @\n"
    "_@_complete() {\n"
    "    local typed=() index word previous='' kind current=$2\n"
    "    for ((index = 1; index <= COMP_CWORD; index++)); do\n"
    "        word=${COMP_WORDS[index]}\n"
    "        if ((index > 1)) && [[ $word == [=:] || ($previous == [=:] && $word) ]]; then\n"
    "            typed[-1]+=$word\n"
    "        else\n"
    "            typed+=(\"$word\")\n"
    "        fi\n"
    "        previous=$word\n"
    "    done\n"
    "    COMPREPLY=()\n"
    "    {\n"
    "        read -r kind\n"
    "        while IFS=$'\\t' read -r word _; do\n"
    "            [[ $word == \"$current\"* ]] && COMPREPLY+=(\"$word\")\n"
    "        done\n"
    "    } < <(\"${1/#\\~\\//$HOME/}\" --generate=candidates \"${typed[@@]}\" 2> /dev/null)\n"
    "    case $kind in\n"
    "    files) compopt -o default ;;\n"
    "    directories) compopt -o dirnames ;;\n"
    "    esac\n"
    "    return 0\n"
    "}\n"
    "complete -F _@_complete @\n";

static const char zsh_script[] =
    "#compdef @\n"
    "local -a lines candidates\n"
    "lines=(\"${(@@f)$(${~words[1]} --generate=candidates \"${(@@Q)words[2,CURRENT]}\" 2> "
    "/dev/null)}\")\n"
    "compset -P 1 '--[^=]#='\n"
    "case $lines[1] in\n"
    "files) _files ;;\n"
    "directories) _files -/ ;;\n"
    "*)\n"
    "    candidates=(${${lines[2,-1]/$'\\t'/:}%:})\n"
    "    _describe @ candidates\n"
    "    ;;\n"
    "esac\n";

static void print_script(const char *script, const char *name)
{
    for (; *script != '\0'; script++) {
        if (*script != '@')
            putchar(*script);
        else if (script[1] == '@')
            putchar(*++script);
        else
            fputs(name, stdout);
    }
}

void cli_print_bash_script(const struct cli_program *program)
{
    print_script(bash_script, program->root.name);
}

void cli_print_zsh_script(const struct cli_program *program)
{
    print_script(zsh_script, program->root.name);
}

// --- candidates ------------------------------------------------------------------------------

static bool contains_any(const char *placeholder, const char *const *words)
{
    for (; *words != NULL; words++) {
        if (strstr(placeholder, *words) != NULL)
            return true;
    }
    return false;
}

static void print_choices(const char *choices)
{
    while (*choices != '\0') {
        size_t length = strcspn(choices, "|");
        printf("%.*s\t\n", (int)length, choices);
        choices += length + (choices[length] != '\0');
    }
}

static void print_values(const char *placeholder)
{
    static const char *const files[] = {"FILE",   "DEVICE", "PATH",   "LUN",    "DISK",
                                        "SOCKET", "IMAGE",  "SOURCE", "TARGET", "CHILD",
                                        "PARENT", "NEW",    NULL};
    static const char *const directories[] = {"DIR", "MOUNT", NULL};
    if (contains_any(placeholder, files)) {
        puts("files");
    } else if (contains_any(placeholder, directories)) {
        puts("directories");
    } else {
        puts("words");
        if (strchr(placeholder, '|') != NULL && !isupper((unsigned char)placeholder[0]))
            print_choices(placeholder);
    }
}

static void print_options(const struct cli_option_list *list)
{
    puts("words");
    for (unsigned i = 0; i < list->count; i++) {
        const struct cli_option *option = list->at[i];
        if (option->is_hidden)
            continue;
        if (option->name != NULL)
            printf("--%s\t%s\n", option->name, option->help);
        else
            printf("-%c\t%s\n", option->letters[0], option->help);
    }
}

static void print_subcommands(const struct cli_command *const *commands)
{
    puts("words");
    for (; *commands != NULL; commands++) {
        if (cli_command_is_listed(*commands))
            printf("%s\t%s\n", (*commands)->name, (*commands)->summary);
    }
}

static void print_operand(const struct cli_command *command, int index)
{
    struct cli_operand operand = {0};
    int found = index;
    while (found >= 0 && !cli_operand_get(command, found, &operand))
        found--;
    // A later NAME, such as that of a snapshot, is no path.
    if (index == 0 && found == 0 && strcmp(operand.placeholder, "NAME") == 0)
        puts("directories");
    else
        print_values(found == index || operand.repeats ? operand.placeholder : "");
}

// `word` is --NAME=VALUE.
static void print_joined_value(const struct cli_option_list *list, const char *word)
{
    size_t length = strcspn(word + 2, "=");
    const char *placeholder = "";
    for (unsigned i = 0; i < list->count; i++) {
        const struct cli_option *option = list->at[i];
        if (option->name != NULL && option->value != NULL && strlen(option->name) == length &&
            strncmp(option->name, word + 2, length) == 0)
            placeholder = option->value;
    }
    print_values(placeholder);
}

void cli_print_candidates(const struct cli_program *program, int argc, char **argv)
{
    const char *word = argv[argc - 1];
    struct cli_path path = cli_select(program, argc - 1, argv);
    const struct cli_command *command = cli_path_command(&path);
    struct cli_scanner scanner;
    struct cli_token token, last = {.kind = CLI_TOKEN_END};
    int operand_count = -(int)path.depth;
    cli_scanner_init(&scanner, program, command, argc - 1, argv);
    while ((token = cli_scanner_next(&scanner)).kind != CLI_TOKEN_END) {
        // A group does not know its subcommands' options, so the word after one may be its value.
        bool may_be_value = last.kind == CLI_TOKEN_UNKNOWN_OPTION && operand_count == 0 &&
                            command->subcommands != NULL;
        operand_count += token.kind == CLI_TOKEN_OPERAND && !may_be_value;
        last = token;
    }
    bool is_option = word[0] == '-' && !scanner.is_past_options;
    bool may_follow = last.kind == CLI_TOKEN_OPTION && last.option->implied != NULL &&
                      last.value == last.option->implied && !is_option;
    if (last.kind == CLI_TOKEN_MISSING_VALUE || may_follow)
        print_values(last.option->value);
    else if (is_option && word[1] == '-' && strchr(word, '=') != NULL)
        print_joined_value(&scanner.options, word);
    else if (is_option)
        print_options(&scanner.options);
    else if (command->subcommands != NULL && operand_count == 0)
        print_subcommands(command->subcommands);
    else
        print_operand(command, operand_count);
}
