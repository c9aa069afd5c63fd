// SPDX-License-Identifier: Apache-2.0
// Switches high availability off and on. While it is off, the store has what Pacemaker had of the
// VMs' rules and policies. Both can be repeated, and return false with one sentence in `why`.
#pragma once

#include <stdbool.h>

struct remarks;
struct text;

// Nothing is changed if the rules cannot be stored, unless it `forgets` them.
bool ha_pause(bool forgets, const struct remarks *remarks, struct text *why);
// `tolerance` is as for ha_enable. A setting that a VM has got in the meantime stays.
bool ha_resume(const char *tolerance, const struct remarks *remarks, struct text *why);
