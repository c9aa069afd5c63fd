// SPDX-License-Identifier: Apache-2.0
// The command-line library, on the tables of a made-up program.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/cli/cli.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/version.h"
#include "base/json.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

enum { USAGE = 16, RAN = 7, WORDS_MAX = 16, OUTPUT_BYTES_MAX = 4096 };

// Prints what the parser has made of the arguments.
static int echo(const struct cli_call *call)
{
    printf("%s:", call->name);
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_given *given = &call->given[i];
        printf(" %s", given->option->name != NULL ? given->option->name : given->option->letters);
        if (given->value != NULL)
            printf("=%s", given->value);
    }
    for (char **operand = call->operands; *operand != NULL; operand++)
        printf(" <%s>", *operand);
    return RAN;
}

static const struct cli_command create = {
    .name = "create",
    .alias = "new",
    .operands = "FILE [SIZE]",
    .summary = "Create a disk",
    .notes = "One note.\nAnother.",
    .examples = "demo create a\ndemo create b 1G\n",
    .options = {CLI_OPTIONS({.name = "force", .letters = "fy", .help = "Overwrite"},
                            {.name = "format",
                             .alias = "type",
                             .value = "raw|vhd",
                             .help = "Format of the disk, which is otherwise chosen by the name "
                                     "of the file",
                             .details = ".vhd means \\ VHD."},
                            {.letters = "o", .value = "DIR", .help = "Search", .repeats = true},
                            {.name = "secret", .is_hidden = true}),
                cli_json_options},
    .run = echo,
};

static const struct cli_command quota = {
    .name = "quota",
    .summary = "Manage quotas",
    .subcommands = CLI_COMMANDS(
        CLI_COMMAND(.name = "on", .operands = "MOUNT...", .summary = "Enable", .run = echo,
                    .options = {CLI_OPTIONS({.name = "users", .help = "Only users"})}),
        CLI_COMMAND(.name = "show", .operands = "MOUNT", .summary = "Show", .run = echo,
                    .options = {CLI_OPTIONS({.name = "user", .value = "USER", .help = "Whose"})})),
};

static const struct cli_command fence = {
    .name = "fence",
    .operands = "[DIRECTORY] NODE",
    .summary = "Fence a node",
    .subcommands = CLI_COMMANDS(CLI_COMMAND(.name = "test", .summary = "Test", .run = echo)),
    .run = echo,
};

static const struct cli_program program = {
    .root = {.name = "demo",
             .summary = "Demonstrate",
             .subcommands = CLI_COMMANDS(
                 CLI_HEADING("Disks"), &create, CLI_HEADING("Cluster"), &quota, &fence,
                 CLI_COMMAND(.name = "debug", .summary = "Debug", .is_hidden = true, .run = echo))},
    .usage_exit_code = USAGE,
    .version_note = "format 1",
};

// --- running it ------------------------------------------------------------------------------

struct outcome {
    int exit_code;
    char out[OUTPUT_BYTES_MAX], error[OUTPUT_BYTES_MAX];
    FILE *real_out, *real_error;
};

static void capture_begin(struct outcome *outcome)
{
    *outcome = (struct outcome){.real_out = stdout, .real_error = stderr};
    stdout = fmemopen(outcome->out, sizeof(outcome->out), "w");
    stderr = fmemopen(outcome->error, sizeof(outcome->error), "w");
}

static void capture_end(struct outcome *outcome)
{
    fclose(stdout);
    fclose(stderr);
    stdout = outcome->real_out;
    stderr = outcome->real_error;
}

// Each space separates two arguments, so a final space adds an empty one.
static struct outcome run(const char *arguments)
{
    struct outcome outcome;
    char line[256], *rest = line, *argv[WORDS_MAX] = {0};
    int argc = 0;
    snprintf(line, sizeof(line), "demo%s%s", *arguments != '\0' ? " " : "", arguments);
    while (rest != NULL)
        argv[argc++] = strsep(&rest, " ");
    capture_begin(&outcome);
    outcome.exit_code = cli_main(&program, argc, argv);
    capture_end(&outcome);
    return outcome;
}

static void expect_output(const char *arguments, int exit_code, const char *out)
{
    struct outcome outcome = run(arguments);
    assert_string_equal(outcome.error, "");
    assert_string_equal(outcome.out, out);
    assert_int_equal(outcome.exit_code, exit_code);
}

static struct outcome update_manual(const char *page)
{
    char copy[OUTPUT_BYTES_MAX];
    FILE *real_in = stdin;
    snprintf(copy, sizeof(copy), "%s", page);
    stdin = fmemopen(copy, strlen(copy), "r");
    struct outcome outcome = run("--generate=man");
    fclose(stdin);
    stdin = real_in;
    return outcome;
}

// --- tests -----------------------------------------------------------------------------------

static void test_valid_command_lines(void **state)
{
    static const char *const cases[][2] = {
        {"create a", "demo create: <a>"},
        {"new a 1G --type vhd", "demo create: format=vhd <a> <1G>"},
        {"create --format=raw a --format=", "demo create: format=raw format= <a>"},
        {"create -fyox -o y a", "demo create: force force o=x o=y <a>"},
        {"create -ffffffffff -", "demo create: force force force force force force force force "
                                 "force force <->"},
        {"create --forc --secret a", "demo create: force secret <a>"},
        {"create -- --help -f", "demo create: <--help> <-f>"},
        {"create --format --help a", "demo create: format=--help <a>"},
        {"--json create a", "demo create: json <a>"},
        {"quota --user on show m", "demo quota show: user=on <m>"},
        {"quota on a b c", "demo quota on: <a> <b> <c>"},
        {"fence n2", "demo fence: <n2>"},
        {"fence d test", "demo fence: <d> <test>"},
        {"fence test", "demo fence test:"},
        {"fence -- test", "demo fence: <test>"},
        {"quota -- on -m", "demo quota on: <-m>"},
        {"debug", "demo debug:"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++)
        expect_output(cases[i][0], RAN, cases[i][1]);
}

static void test_mistakes_are_named(void **state)
{
    static const char *const cases[][2] = {
        {"craete", "unknown subcommand 'craete'; did you mean 'create'? (see 'demo --help')\n"},
        {"QUO --help", "unknown subcommand 'QUO'; did you mean 'quota'? (see 'demo --help')\n"},
        {"quota shw", "unknown subcommand 'shw'; did you mean 'show'? (see 'demo quota --help')\n"},
        {"debgu", "unknown subcommand 'debgu' (see 'demo --help')\n"},
        {"help zzz", "unknown subcommand 'zzz' (see 'demo --help')\n"},
        {"\033[2J\n", "unknown subcommand '\\x1b[2J\\x0a' (see 'demo --help')\n"},
        {"fence n --json", "unknown option '--json' (see 'demo fence --help')\n"},
        {"--json fence n", "unknown option '--json' (see 'demo fence --help')\n"},
        {"quota on m --user",
         "unknown option '--user'; did you mean '--users'? (see 'demo quota on --help')\n"},
        {"create a --for",
         "ambiguous option '--for': --force, --format (see 'demo create --help')\n"},
        {"quota --user x shw",
         "option '--user' needs a subcommand that accepts it (see 'demo quota --help')\n"},
        {"create a -x", "unknown option '-x' (see 'demo create --help')\n"},
        {"create a -f:", "unknown option '-:' in '-f:' (see 'demo create --help')\n"},
        {"create a -\xe4", "unknown option '-\\xe4' (see 'demo create --help')\n"},
        {"create a -o", "option '-o' needs a value: DIR (see 'demo create --help')\n"},
        {"create a --type", "option '--type' needs a value: raw|vhd (see 'demo create --help')\n"},
        {"create a --force=no", "option '--force' takes no value (see 'demo create --help')\n"},
        {"create", "missing operand FILE (see 'demo create --help')\n"
                   "usage: demo create FILE [SIZE] [OPTION...]\n"},
        {"fence test x", "extra operand 'x' (see 'demo fence test --help')\n"
                         "usage: demo fence test\n"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct outcome outcome = run(cases[i][0]);
        assert_memory_equal(outcome.error, "demo: ", 6);
        assert_string_equal(outcome.error + 6, cases[i][1]);
        assert_string_equal(outcome.out, "");
        assert_int_equal(outcome.exit_code, USAGE);
    }
}

static void test_options_are_found_by_name(void **state)
{
    char words[][16] = {"demo", "create", "-oa", "-ob", "-y", "file"};
    char *argv[] = {words[0], words[1], words[2], words[3], words[4], words[5], NULL};
    struct cli_call call;
    (void)state;
    assert_int_equal(cli_parse(&program, COUNT(words), argv, &call), CLI_CONTINUE);
    assert_string_equal(cli_value(&call, "o"), "b");
    assert_true(cli_has(&call, "force"));
    assert_false(cli_has(&call, "json"));
    assert_null(cli_value(&call, "user"));
    assert_ptr_equal(argv[5], words[5]);
    cli_call_release(&call);
}

static void test_help_of_a_subcommand(void **state)
{
    static const char *const ways[] = {"create --help", "new a b c -h", "help create", "-h create"};
    (void)state;
    for (size_t i = 0; i < COUNT(ways); i++)
        expect_output(
            ways[i], 0,
            "usage: demo create FILE [SIZE] [OPTION...]\n"
            "Create a disk.\n"
            "\n"
            "Options:\n"
            "  -f, -y, --force  Overwrite\n"
            "      --format, --type raw|vhd\n"
            "                   Format of the disk, which is otherwise chosen by the name of\n"
            "                   the file\n"
            "  -o DIR           Search; may be repeated\n"
            "      --json       Print the result as JSON\n"
            "  -h, --help       Show the help and exit\n"
            "\n"
            "One note.\n"
            "Another.\n"
            "\n"
            "Examples:\n"
            "  demo create a\n"
            "  demo create b 1G\n");
}

static void test_help_of_groups(void **state)
{
    struct outcome asked = run("--help"), bare = run("");
    (void)state;
    assert_int_equal(asked.exit_code, 0);
    assert_non_null(strstr(asked.out, "\nDisks:\n"
                                      "  create  Create a disk (alias: new)\n"
                                      "\nCluster:\n"
                                      "  quota   Manage quotas (on, show)\n"
                                      "  fence   Fence a node (test)\n"
                                      "\nOptions:\n"));
    assert_int_equal(bare.exit_code, USAGE);
    assert_string_equal(bare.error, asked.out);
    asked = run("quota -h");
    assert_non_null(strstr(asked.out, "\nSubcommands:\n  on    Enable\n  show  Show\n"));
    expect_output("quota help", 0, asked.out);
    expect_output("--version", 0, "demo " LUNFS_VERSION ", format 1\n");
    expect_output("quota on -V", 0, "demo " LUNFS_VERSION ", format 1\n");
    expect_output("--generate=commands", 0,
                  "demo ...\ndemo create\ndemo quota ...\ndemo quota on\ndemo quota show\n"
                  "demo fence\ndemo fence test\ndemo debug\n");
}

static void test_completion_candidates(void **state)
{
    static const char *const cases[][2] = {
        {"", "words\ncreate\tCreate a disk\nquota\tManage quotas\nfence\tFence a node\n"},
        {"quota --user x s", "words\non\tEnable\nshow\tShow\n"},
        {"quota s", "words\non\tEnable\nshow\tShow\n"},
        {"quota on --", "words\n--users\tOnly users\n--help\tShow the help and exit\n"
                        "--version\tShow the version and exit\n"},
        {"quota on a b ", "directories\n"},
        {"create --format ", "words\nraw\t\nvhd\t\n"},
        {"create --format=v", "words\nraw\t\nvhd\t\n"},
        {"create -o ", "directories\n"},
        {"create -o x ", "files\n"},
        {"create -- -", "files\n"},
        {"create a ", "words\n"},
        {"nonsense ", "words\n"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        char arguments[64];
        snprintf(arguments, sizeof(arguments), "--generate=candidates %s", cases[i][0]);
        expect_output(arguments, 0, cases[i][1]);
    }
}

#define BLOCK(what, lines) ".\\\" BEGIN GENERATED " what "\n" lines ".\\\" END GENERATED\n"
#define QUOTA_BLOCKS       BLOCK("options demo quota on", "") BLOCK("options demo quota show", "")

static void test_man_page_blocks_are_rewritten(void **state)
{
    struct outcome first = update_manual(
        "head\n" BLOCK("synopsis demo", "stale\n") BLOCK("options demo create", "stale\n")
            QUOTA_BLOCKS BLOCK("options demon", "foreign\n") "tail\n");
    static const char *const parts[] = {
        "\\fBdemo create\\fR \\fIFILE [SIZE]\\fR [\\fIOPTION\\fR...]\n.br\n\\fBdemo quota on\\fR",
        ".RS\n.TP\n\\fB\\-f\\fR, \\fB\\-y\\fR, \\fB\\-\\-force\\fR\nOverwrite.\n",
        "of the file.\n\\&.vhd means \\e VHD.\n",
        BLOCK("options demon", "foreign\n") "tail\n",
    };
    (void)state;
    assert_int_equal(first.exit_code, 0);
    for (size_t i = 0; i < COUNT(parts); i++)
        assert_non_null(strstr(first.out, parts[i]));
    assert_null(strstr(first.out, "stale"));
    assert_null(strstr(first.out, "secret"));
    assert_null(strstr(first.out, "debug"));
    struct outcome second = update_manual(first.out);
    assert_string_equal(second.out, first.out);
}

static void test_wrong_man_pages_are_refused(void **state)
{
    static const char *const cases[][2] = {
        {QUOTA_BLOCKS, "lacks the block: .\\\" BEGIN GENERATED options demo create\n"},
        {".\\\" BEGIN GENERATED options demo create\ntext\n" QUOTA_BLOCKS, "does not end"},
        {BLOCK("options demo create", "") QUOTA_BLOCKS BLOCK("options demo gone", ""), "unknown"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct outcome outcome = update_manual(cases[i][0]);
        assert_int_equal(outcome.exit_code, 1);
        assert_non_null(strstr(outcome.error, cases[i][1]));
    }
}

static void test_tables_are_aligned_and_escaped(void **state)
{
    struct outcome outcome;
    struct cli_table table;
    (void)state;
    capture_begin(&outcome);
    cli_table_init(&table, "NAME\t>SIZE\tNOTE");
    cli_table_add(&table, "a\n");
    cli_table_add_size(&table, UINT64_C(8) << 30);
    cli_table_add(&table, "%s", "");
    cli_table_add(&table, "\xc3\xa4");
    cli_table_add(&table, "%d", 1);
    cli_table_add(&table, "x");
    cli_table_finish(&table, stdout);
    cli_table_init(&table, "\t");
    cli_table_add(&table, "no");
    cli_table_add(&table, "titles");
    cli_table_finish(&table, stdout);
    capture_end(&outcome);
    assert_string_equal(outcome.out, "NAME       SIZE  NOTE\n"
                                     "a\\x0a  8.00 GiB\n"
                                     "\xc3\xa4             1  x\n"
                                     "no  titles\n");
}

static void test_json_is_escaped(void **state)
{
    struct outcome outcome;
    struct json_object *object = json_object_new_object();
    (void)state;
    json_add_text(object, "path", "/a\xff");
    json_add_text(object, "none", NULL);
    json_add_number(object, "bytes", UINT64_MAX);
    json_add_flag(object, "on", true);
    capture_begin(&outcome);
    cli_json_print_line(object);
    capture_end(&outcome);
    json_object_put(object);
    assert_string_equal(
        outcome.out,
        "{\"path\":\"/a\\\\xff\",\"none\":null,\"bytes\":18446744073709551615,\"on\":true}\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_valid_command_lines),
        cmocka_unit_test(test_mistakes_are_named),
        cmocka_unit_test(test_options_are_found_by_name),
        cmocka_unit_test(test_help_of_a_subcommand),
        cmocka_unit_test(test_help_of_groups),
        cmocka_unit_test(test_completion_candidates),
        cmocka_unit_test(test_man_page_blocks_are_rewritten),
        cmocka_unit_test(test_wrong_man_pages_are_refused),
        cmocka_unit_test(test_tables_are_aligned_and_escaped),
        cmocka_unit_test(test_json_is_escaped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
