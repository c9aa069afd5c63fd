// SPDX-License-Identifier: Apache-2.0
// Says who holds a lock that this node waits for. Only the lock's master knows the holders on other
// nodes; any other node names the master instead. Metadata thread only.
#pragma once

#include "base/lock_name.h"

struct dlm_service;
struct range_lock;
struct text;

// Both add a phrase such as "held by node 2" to `text`.
void wait_holders_of_lock(struct dlm_service *locks, struct lock_name name, struct text *text);
// The first few holders of fcntl or flock locks that conflict with `wanted`.
void wait_holders_of_range(struct dlm_service *locks, const struct range_lock *wanted,
                           struct text *text);
