// SPDX-License-Identifier: Apache-2.0
// The armed timers of an environment, the next one first.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/runtime/environment.h"

struct armed_timer;

// Zeroed before the first use.
struct timer_heap {
    struct armed_timer **items;
    size_t count, capacity;
};

// An armed timer moves.
void timer_heap_arm(struct timer_heap *heap, struct environment_timer *timer, uint64_t at_ns);
// Harmless on a timer that is not armed.
void timer_heap_disarm(struct timer_heap *heap, struct environment_timer *timer);
// When the next one is due; 0: none is armed, and never 0 otherwise.
uint64_t timer_heap_next_ns(const struct timer_heap *heap);
// Takes out the next timer if it is due by then, else NULL.
struct environment_timer *timer_heap_take(struct timer_heap *heap, uint64_t now_ns);
// Forgets all that are armed.
void timer_heap_deinit(struct timer_heap *heap);
