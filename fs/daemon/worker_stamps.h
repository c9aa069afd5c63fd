// SPDX-License-Identifier: Apache-2.0
// Proves that this node uses the same further LUNs as the others (rule 79, fs/format/lun_stamp.h).
//
// The node that holds a cluster-wide lock raises the stamps twice a second, and the others compare
// them. A node that mounts first waits until it has seen them rise, so it cannot become the one
// that stamps a snapshot. A volume with one LUN needs none of this. On the core's thread.
#pragma once

#include <stdbool.h>

struct lun_map;
struct range_locks;
struct volume;
struct worker_stamps;

// Before the node joins. `luns` are the volume's, and outlive it. Never NULL. Waits.
struct worker_stamps *worker_stamps_new(struct volume *volume, const struct lun_map *luns);
void worker_stamps_free(struct worker_stamps *stamps);
// Whether the volume is a copy that `lunfs uuid --new` has made independent.
bool worker_stamps_is_copy(const struct worker_stamps *stamps);

// After volume_start: 0 once the LUNs are proven, or the error with which the volume has failed.
// Waits.
int worker_stamps_start(struct worker_stamps *stamps, struct range_locks *locks);
// Before volume_stop. Waits. NULL is allowed.
void worker_stamps_stop(struct worker_stamps *stamps);
// Whether I/O on a LUN's descriptor is under way. NULL is allowed.
bool worker_stamps_is_busy(const struct worker_stamps *stamps);
