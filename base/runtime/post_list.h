// SPDX-License-Identifier: Apache-2.0
// Work that any thread hands to one: lock-free, in the order of each thread's posts.
//
//   any thread: add ──► [newest … oldest] ──taken at once, turned──► the one thread's: take, remove
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "base/runtime/environment_event.h"

// Zeroed before the first use.
struct post_list {
    _Atomic(struct environment_post *) added; // newest first
    struct environment_post *taken;           // oldest first
};

// Any thread. No effect if the post was added and has not been taken yet.
void post_list_add(struct post_list *list, struct environment_post *post);

// The one thread's: what was added can be taken now.
void post_list_gather(struct post_list *list);
// The oldest that was gathered, NULL if there is none. It may be added again.
struct environment_post *post_list_take(struct post_list *list);
// Harmless if it is not there.
void post_list_remove(struct post_list *list, const struct environment_post *post);
bool post_list_is_empty(const struct post_list *list);
