// SPDX-License-Identifier: Apache-2.0
// The command line of every program. Constant tables describe it; the parser, --help, the synopsis
// and option lists of the man page, and shell completion are all derived from them.
//
//     static const struct cli_command resize = {
//         .name = "resize",
//         .operands = "FILE SIZE",
//         .summary = "Change the size of a disk",
//         .options = {CLI_OPTIONS({.name = "shrink", .help = "Allow a smaller size"}),
//                     cli_json_options},
//         .examples = "lunvhd resize disk.vhdx +50G\n",
//         .run = run_resize,
//     };
//     static const struct cli_program program = {
//         .root = {.name = "lunvhd",
//                  .summary = "Create, check and change disk images",
//                  .subcommands = CLI_COMMANDS(CLI_HEADING("Change images"), &resize)},
//         .usage_exit_code = 2,
//     };
//     int main(int argc, char **argv) { return cli_main(&program, argc, argv); }
//
// A program without subcommands puts its operands and options in `root`.
//
// The syntax is that of getopt_long(3): --name VALUE, --name=VALUE, unambiguous abbreviations,
// clustered letters, and options anywhere, also before the subcommand. All words after -- are
// operands. Every command has -h, --help, -V and --version; `PROGRAM help [SUBCOMMAND]` works too.
// An option that the selected subcommand does not list is refused. Values are not interpreted
// here: see value.h. As names of subcommands, `add` and `create` are the same word, and so are
// `remove` and `delete`; a group must not have both.
//
// The build calls `PROGRAM --generate=WHAT`, which must be the first argument:
//     commands    prints the full name of each command, one a line; that of a group ends in " ..."
//     bash, zsh   prints the completion script, which in turn calls --generate=candidates
//     man         copies a man page from standard input to standard output and rewrites the lines
//                 between `.\" BEGIN GENERATED synopsis PROGRAM` or
//                 `.\" BEGIN GENERATED options PROGRAM [SUBCOMMAND]` and `.\" END GENERATED`.
//                 It fails if a command with options has no such block. Blocks of other programs
//                 are copied unchanged.
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum {
    CLI_OPTION_SETS_MAX = 14,
    CLI_NAME_BYTES_MAX = 64,
    CLI_CONTINUE = -1, // from cli_parse(); no exit code
};

// --- tables ----------------------------------------------------------------------------------

// Placeholders (`value` and `operands`) also select what the shell completes. One that contains
// DIR or MOUNT completes directories; FILE, DEVICE, PATH, LUN, DISK, SOCKET, IMAGE, SOURCE,
// TARGET, CHILD, PARENT or NEW completes any path; "wait|fail", in lower case, completes these
// words. NAME as the first operand is a VM and completes directories.
struct cli_option {
    const char *name;    // without the dashes; NULL: it has only letters
    const char *alias;   // a second long name, or NULL
    const char *letters; // short forms: "f", "pa"; or NULL
    const char *value;   // placeholder of its value: "SIZE"; NULL: it takes none
    const char *help;    // "Number of vCPUs, 1 to 64 (default: 1)": one phrase, no final period
    const char *details; // further sentences for the man page only, or NULL
    int id;              // for the caller, to switch on
    bool repeats;        // help says so; the caller reads each use from cli_call.given
    bool is_hidden;      // accepted, but in no help, man page or completion
    // NULL, or the value if the next word is none of the choices in `value` and no yes or no.
    const char *implied;
};

struct cli_call;

struct cli_command {
    const char *name;
    const char *alias; // a second name, or NULL
    // Placeholders, separated by spaces, from which the allowed count follows: "MOUNT|DEVICE",
    // "[DIRECTORY] NODE", "FILE...", "[FILE...]". NULL: it takes none.
    const char *operands;
    const char *summary;  // "Create a VM": no final period
    const char *notes;    // sentences for --help, which wraps them; \n starts a new line
    const char *examples; // lines for --help, each ending in \n, not indented
    // Each set ends with an empty entry; commands may share sets. Not inherited by subcommands.
    const struct cli_option *options[CLI_OPTION_SETS_MAX];
    // Ends with NULL. A command that also has `run` runs when no subcommand is named.
    const struct cli_command *const *subcommands;
    int (*run)(const struct cli_call *call); // returns the exit code
    int id;                                  // for the caller, if commands share `run`
    bool is_hidden;
    bool needs_own_program; // a fork of it lives on, so no other program may call it (request.h)
    // Not NULL: this entry only gives that command a `name` here, which is hidden. See CLI_FORMER.
    const struct cli_command *same_as;
    // For a command that was released with operands and got subcommands later; else NULL. Whether
    // these operands are its own, although the first is also the name of a subcommand.
    bool (*owns_operands)(int count, char *const *operands);
};

struct cli_program {
    struct cli_command root; // its name is the program's; groups may nest two deep below it
    int usage_exit_code;
    const char *usage_suffix; // ends the line of each usage error, as its error code; or NULL
    const char *version_note; // printed after the version number, or NULL
};

// For initialisers at file scope.
#define CLI_OPTIONS(...)   ((const struct cli_option[]){__VA_ARGS__, {0}})
#define CLI_COMMANDS(...)  ((const struct cli_command *const[]){__VA_ARGS__, NULL})
#define CLI_COMMAND(...)   (&(const struct cli_command){__VA_ARGS__})
// Among subcommands: the title under which --help lists those that follow.
#define CLI_HEADING(title) CLI_COMMAND(.summary = (title))

// Among subcommands: another name of a command, which works but is hidden.
#define CLI_FORMER(word, command)                                                                  \
    CLI_COMMAND(.name = (word), .same_as = (command), .is_hidden = true)

// The set that holds --json, with the id CLI_ID_JSON.
extern const struct cli_option cli_json_options[];
enum { CLI_ID_JSON = -1 };

// --- parsing ---------------------------------------------------------------------------------

struct cli_given {
    const struct cli_option *option;
    char *value; // points into argv; NULL if the option takes none
};

struct cli_call {
    const struct cli_program *program;
    const struct cli_command *command;
    char name[CLI_NAME_BYTES_MAX]; // "lunfs snapshot create"
    struct cli_given *given;       // every use of an option, in the order typed
    int given_count;
    char **operands; // point into argv; followed by NULL
    int operand_count;
};

// Returns CLI_CONTINUE with `call` filled in, which the caller ends with cli_call_release().
// Otherwise it has printed the help, the version or a usage error, there is nothing to release,
// and it returns the exit code. Leaves argv unchanged. Uses the global state of getopt(3).
int cli_parse(const struct cli_program *program, int argc, char **argv, struct cli_call *call);
// Frees the arrays `given` and `operands`. The strings stay valid.
void cli_call_release(struct cli_call *call);
// Parses, calls the command's `run`, releases, and returns the exit code: 1 in place of 0 if
// cli_flush_output fails.
int cli_main(const struct cli_program *program, int argc, char **argv);
// For the end of a program. False, with a message, if some of its standard output was not written.
bool cli_flush_output(const char *program_name);
// The same, and `suffix` ends the line of that message.
bool cli_flush_output_with(const char *program_name, const char *suffix);

// `name` is an option's long name or, if it has none, its letters. A name that no command of the
// program has is a CHECK; one that only other commands have counts as not given.
bool cli_has(const struct cli_call *call, const char *name);
// The value of the last use; NULL if there is none.
char *cli_value(const struct cli_call *call, const char *name);

// Prints "PROGRAM: MESSAGE (see 'COMMAND --help')" on standard error, with the arguments escaped.
// Returns the program's usage exit code.
int cli_refuse(const struct cli_call *call, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
