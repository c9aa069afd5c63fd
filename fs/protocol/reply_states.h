// SPDX-License-Identifier: Apache-2.0
// Reads the list of fence methods in a daemon's reply.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;

// The longest fence by lease that counts: about when a cluster manager restarts a dead host's VMs.
enum { FENCE_BY_LEASE_S_MAX = 120 };

// Of the result of `nodes`: "reservation", "command" or "lease" is among its fence methods.
bool reply_has_fence_method(struct json_object *nodes, const char *method);
// Of the same: how long a fence by lease takes, if that is the only method and takes too long.
// Otherwise 0.
uint64_t reply_slow_lease_s(struct json_object *nodes);
