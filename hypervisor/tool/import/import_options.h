// SPDX-License-Identifier: Apache-2.0
// Which options of `lunvm import` have an effect in which mode. One table decides, and an option
// that is not in it counts as a setting of a lunvm VM: every mode that makes none refuses it.
#pragma once

#include <stdbool.h>

struct cli_call;
struct json_object;

// Refuses the first option that would have no effect. Returns the exit status.
int import_options_check(const struct cli_call *call);
// Whether an option of the call takes effect only when the VM is created, which --warm does not do.
bool import_options_need_finish(const struct cli_call *call);
// The index of the first option that is meant for this VM alone. Those before it are of a whole
// list.
int import_options_find_own(const struct cli_call *call);
// Warns of each --network, from the option `first` on, that is not in the array `used`.
void import_options_warn_of_networks(const struct cli_call *call, int first,
                                     struct json_object *used);
