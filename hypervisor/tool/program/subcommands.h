// SPDX-License-Identifier: Apache-2.0
// All subcommands of lunvm, for its command line and for the API.
#pragma once

#include "base/cli/request.h"

// Runs one, records its event, and returns the exit status. With a `request` there is no command
// line, and the caller is a fresh fork of another program, which must exit afterwards. The process
// may become the installed lunvm, or a helper.
int tool_main(int argc, char **argv, const struct cli_request *request);
