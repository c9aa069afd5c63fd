// SPDX-License-Identifier: Apache-2.0
// What may go wrong where a node delays work to do it in batches: another node starves (rule 66),
// or waits behind a request that is out of date (rule 67).
#pragma once

#include <stdint.h>

// One history. NULL, or a sentence that says what went wrong.
const char *handoff_races_run(uint64_t seed);
