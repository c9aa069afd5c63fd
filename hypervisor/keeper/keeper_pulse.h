// SPDX-License-Identifier: Apache-2.0
// Two signs of life. The VM process answers an order every few seconds; one that stops doing so is
// reported, and left alone. The supervisor itself keeps its status in the run folder current
// (hypervisor/vm/status/run_status.h).
#pragma once

#include <stdbool.h>

struct json_object;
struct keeper;

struct keeper_pulse {
    bool is_awaited;
    unsigned seconds;      // since the order if an answer is awaited, else since the answer
    const char *published; // the status; NULL: it is due again
};

// Once a second. True if the answer to the next order will renew the status soon enough.
bool keeper_pulse_tick(struct keeper *keeper);
// REPORT_ALIVE, or a new life.
void keeper_pulse_hear(struct keeper *keeper);
// Writes `status`, which is from keeper_pulse_describe, if it has changed or a tick has passed.
void keeper_pulse_publish(struct keeper *keeper, struct json_object *status);
// The answer to query-status, the caller's, without what the second adds. That is for any thread.
struct json_object *keeper_pulse_describe(const struct keeper *keeper);
void keeper_pulse_add_freeze(const struct keeper *keeper, struct json_object *status);
void keeper_pulse_add_pending(struct json_object *status, const char *name);
