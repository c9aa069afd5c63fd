// SPDX-License-Identifier: Apache-2.0
// lunvm settings show: where the home is, and what each volume has.
#pragma once

struct cli_call;

// Returns the exit status, which is a failure while the store is out of reach.
int settings_show(const struct cli_call *call);
