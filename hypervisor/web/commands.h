// SPDX-License-Identifier: Apache-2.0
// The subcommands of lunvm-web.
#pragma once

#include "base/cli/cli.h"

#define NEEDS_ROOT "permission denied: run it as root"

enum { WEB_EXIT_FAILURE = 1, WEB_EXIT_USAGE = 2 };

extern const struct cli_option serve_options[];
int serve_run(const struct cli_call *call);

extern const struct cli_command token_command, user_command, group_command, permission_command,
    policy_command, certificate_command;

// Prints the sentence, and returns WEB_EXIT_FAILURE.
int web_fail(const char *sentence);
