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
    unsigned seconds; // since the order if an answer is awaited, else since the answer
    bool is_due;      // the status file is written even if nothing has changed
};

// Once a second. True if the answer to the next order will renew the status soon enough.
bool keeper_pulse_tick(struct keeper *keeper);
// REPORT_ALIVE, or a new life.
void keeper_pulse_hear(struct keeper *keeper);
// What the main thread knows of the status; the caller's.
struct json_object *keeper_pulse_describe(const struct keeper *keeper);
// For either thread: query-status, as a handler of control_socket_config. The second writes its
// answer to the status file if that has changed, or `is_due`.
int keeper_pulse_query(struct keeper *keeper, struct json_object **result, const char **why);
void keeper_pulse_write(struct keeper *keeper, bool is_due);
