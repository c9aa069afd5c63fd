// SPDX-License-Identifier: Apache-2.0
// lunvm settings network.
#pragma once

struct cli_call;

// Returns the exit status.
int settings_network(const struct cli_call *call);
