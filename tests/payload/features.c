// SPDX-License-Identifier: Apache-2.0
// Orders that show what the processor is.
#include <cpuid.h>

#include "tests/payload/payload.h"

void features_say_leaf(uint64_t subleaf_and_leaf)
{
    uint32_t words[4];
    __cpuid_count((uint32_t)subleaf_and_leaf, (uint32_t)(subleaf_and_leaf >> 32), words[0],
                  words[1], words[2], words[3]);
    for (unsigned i = 0; i < 4; i++)
        say_number(" ", words[i]);
}

void features_say_msr(uint64_t index)
{
    say_number(" ", msr_read((uint32_t)index));
}
