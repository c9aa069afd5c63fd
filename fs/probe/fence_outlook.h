// SPDX-License-Identifier: Apache-2.0
// What an administrator must know about fencing on a device before a host fails.
#pragma once

#include <stdbool.h>

#include "base/text.h"

struct device_stack;
struct mount_options;

// Whether an expired lease shows that a mount writes no more through this stack (rule 143).
bool fence_outlook_allows_lease(const struct device_stack *stack,
                                const struct mount_options *options);
// True, with a sentence that names the layer and the remedy, if a new mount with these options must
// not use a LUN with this stack.
bool fence_outlook_refuses(const struct device_stack *stack, const struct mount_options *options,
                           struct text *why);
// True, with a sentence that names the remedy, if a mount of the open device with these options
// could fence only by lease, and that takes too long or is not safe. Needs root; asks the LUN.
bool fence_outlook_warns(int descriptor, const struct device_stack *stack,
                         const struct mount_options *options, struct text *warning);
