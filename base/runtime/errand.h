// SPDX-License-Identifier: Apache-2.0
// A call that may block, for the core's thread, which may not: a thread of its own makes it, while
// the coroutine that asked waits.
#pragma once

struct environment;

// What `run` returned. -EAGAIN if no thread can be had: it was not called. In the real environment
// only (base/runtime/environment_event.h).
int errand_run(struct environment *environment, int (*run)(void *argument), void *argument);
