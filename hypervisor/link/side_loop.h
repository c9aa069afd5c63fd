// SPDX-License-Identifier: Apache-2.0
// An event loop in a thread of its own, for work that must continue while the rest of its process
// waits. Its callbacks must not wait for another thread.
//
// Another thread touches that loop's events, and the data of their callbacks, only between
// side_loop_enter and side_loop_leave. The loop then rests between two callbacks. It also does so
// during each fork(2), so a child inherits no lock of the C library from it.
#pragma once

struct event_base;
struct side_loop;

// A process has at most one. Its thread has the caller's signal mask.
struct side_loop *side_loop_start(void);
// Ends the thread. The events stay, and the caller has them to itself.
void side_loop_stop(struct side_loop *loop);
struct event_base *side_loop_get_base(const struct side_loop *loop);

// Pairs may be nested. They do nothing on the loop's thread, after its end, and for NULL.
void side_loop_enter(struct side_loop *loop);
void side_loop_leave(struct side_loop *loop);
// Leaves all nested pairs for a while. The result is for side_loop_reenter.
unsigned side_loop_leave_all(struct side_loop *loop);
void side_loop_reenter(struct side_loop *loop, unsigned depth);
