// SPDX-License-Identifier: Apache-2.0
// Byte-range locks kept by the lock manager: the one implementation of fs/locks/range_locks.h.
#pragma once

#include "fs/locks/range_locks.h"

struct dlm_service;

// `self_node_id` tells which conflicts are with this node (their pid means something here).
struct range_locks *range_locks_dlm_new(struct dlm_service *service, uint32_t self_node_id);
void range_locks_dlm_free(struct range_locks *locks);

// From now on no lock is requested or tested, and requests that wait are taken back from the lock
// manager. Their callers notice only the delay. Unlocks go on.
void range_locks_dlm_pause(struct range_locks *locks);
// Whether the lock manager has no request of this node that it could still grant.
bool range_locks_dlm_is_idle(const struct range_locks *locks);
void range_locks_dlm_continue(struct range_locks *locks);
