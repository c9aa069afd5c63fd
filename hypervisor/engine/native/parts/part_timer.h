// SPDX-License-Identifier: Apache-2.0
// A timer for a part: its descriptor is the part's `news`.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;

// A descriptor to close, or -1 with one sentence in `why`.
int part_timer_open(struct text *why);
// It becomes readable `ns` from now, in place of any earlier time; 0: never. Any thread.
void part_timer_set(int timer, uint64_t ns);
// False if it has been set again since it became readable.
bool part_timer_take(int timer);
