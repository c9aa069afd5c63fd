// SPDX-License-Identifier: Apache-2.0
// The answers of all nodes to the control command `query`, and the rates between two of them.
// Another node's answer may lack any member, so every function here accepts NULL for an object.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct json_object;
struct text;

// Puts the question to all nodes through the daemon at `socket`. The result has its "nodes" sorted
// by node ID, and the caller releases it. NULL with a sentence in `why`.
struct json_object *answers_ask(const char *socket, const char *question, struct text *why);

// The first object of the array whose member `name` is that number; NULL if there is none.
struct json_object *answer_find(struct json_object *array, const char *name, uint64_t number);

enum { ANSWER_BOUNDS_MAX = 32 };

// What was counted within some time. Zeroed: nothing.
struct io_delta {
    uint64_t requests, bytes, count, sum_us;
    uint64_t buckets[ANSWER_BOUNDS_MAX + 1];
};

// The increase of a counter. One that has gone back has restarted from zero.
uint64_t answer_increase(struct json_object *before, struct json_object *now, const char *name);
// Each adds the increase between two objects of `stats`: an IO, or only a HISTOGRAM.
void io_delta_add(struct io_delta *delta, struct json_object *before, struct json_object *now);
void io_delta_add_histogram(struct io_delta *delta, struct json_object *before,
                            struct json_object *now);
// NAN if nothing was counted. `bounds` is the array "latency_bounds_us".
double io_delta_mean_us(const struct io_delta *delta);
double io_delta_p99_us(const struct io_delta *delta, struct json_object *bounds);
