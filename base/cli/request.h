// SPDX-License-Identifier: Apache-2.0
// A call of a subcommand by a program that has values and no command line. Nothing in a value is
// syntax, so it cannot become an option or a subcommand.
#pragma once

#include "base/cli/cli.h"

struct paths;
struct text;

struct cli_member {
    char *option; // its long name; NULL: an operand
    char *value;  // NULL: the option takes none
};

struct cli_request {
    char name[CLI_NAME_BYTES_MAX]; // "lunvm snapshot create"
    struct cli_member *members;
    size_t count;
};

// Keeps copies.
void cli_request_add(struct cli_request *request, const char *option, const char *value);
void cli_request_of_call(const struct cli_call *call, struct cli_request *request);
void cli_request_deinit(struct cli_request *request);
#define CLEANUP_CLI_REQUEST __attribute__((cleanup(cli_request_deinit)))

// Fills in `call`, which refers to `request`, and which the caller releases in either case. False
// with a sentence if the count of operands is wrong. A subcommand or an option that `program` lacks
// is a CHECK.
bool cli_request_bind(const struct cli_request *request, const struct cli_program *program,
                      struct cli_call *call, struct text *why);

// For another program: the arguments that mean the same to it. The first is `program`, and NULL
// follows the last.
void cli_request_spell(const struct cli_request *request, const char *program, struct paths *words);
