// SPDX-License-Identifier: Apache-2.0
// lunfs top for files and scripts: one report of one view after each interval.
#pragma once

#include <stdint.h>

struct top_sampler;
struct top_state;

enum top_format { TOP_FORMAT_TABLE, TOP_FORMAT_CSV, TOP_FORMAT_JSON };

// `state` has its first sample. `count` 0: without end. Returns the exit status, which is a failure
// if the daemon did not answer for the last report.
int top_batch_run(struct top_state *state, struct top_sampler *sampler, enum top_format format,
                  uint64_t count);
