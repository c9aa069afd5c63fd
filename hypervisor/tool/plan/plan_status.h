// SPDX-License-Identifier: Apache-2.0
// The subcommands of `lunvm plan` that only read. Each returns the exit status.
#pragma once

struct cli_call;

int plan_print_list(const struct cli_call *call);
int plan_print_file(const struct cli_call *call);
int plan_print_status(const struct cli_call *call);
