// SPDX-License-Identifier: Apache-2.0
// A thread that has work for a sleeping core takes the core's turn itself, as a visitor. That saves
// two context switches and three system calls, which is more than a cached lookup costs (rule 70).
//
// Only one thread runs the core's code at any time, so that code needs no locks. But posts, and the
// coroutines that are marked as movable, must not depend on which thread that is.
#pragma once

#include <stdbool.h>

struct coroutine;
struct environment;
struct environment_post;
struct scheduler;

// Any thread but the core's, holding no mutex that the core takes. As environment_event_post, but
// if the core sleeps, the caller runs the posts and the movable coroutines that become ready. Wakes
// the core for what is left after a few turns.
void environment_event_post_as_visitor(struct environment *environment,
                                       struct environment_post *post);

// The coroutine may continue on another thread after each wait. So none of its functions may use
// errno or other thread-local data both before and after a wait: compilers keep its address.
void coroutine_set_movable(struct coroutine *coroutine);

// For the event loop. While set, the scheduler stops at the first ready coroutine that is not
// movable, so that the order stays the same.
void scheduler_set_visitor(struct scheduler *scheduler, bool is_visitor);
