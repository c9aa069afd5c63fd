// SPDX-License-Identifier: Apache-2.0
// Rule 11 in small: the production membership machines of five nodes, in rings that each break at
// the last SYNC or the last ACK, which only some nodes hear. A node that is in every ring must
// survive, no node may miss a view, and all survivors must end in the same one.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { VIEW_RIVALS_FAILURE_BYTES = 200 };

// Runs the history of `seed`. Returns true if it failed, with the reason in `failure`.
bool view_rivals_run(uint64_t seed, char failure[VIEW_RIVALS_FAILURE_BYTES]);
