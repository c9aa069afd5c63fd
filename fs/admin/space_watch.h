// SPDX-License-Identifier: Apache-2.0
// Tells when free space runs short, before thin files run into its end: a line in the log with a
// code that monitoring can wait for (LUNFS-1110), at 20, 10 and 5 % left, once each time; and one
// when there is enough again. Every node that has the volume mounted tells.
// At the same intervals it takes over the freeing that nodes have left unfinished (rule 135).
#pragma once

#include <stdint.h>

struct space_watch;
struct volume;

struct space_watch *space_watch_new(struct volume *volume);
// Before the locks go. Waits.
void space_watch_stop(struct space_watch *watch);
void space_watch_free(struct space_watch *watch);

// The level of a volume that has so much available: 0: enough; else the number of thresholds that
// it is below. It leaves `level` upwards only when 2 % more than the threshold are there, so that a
// volume at its edge does not tell every minute. Pure.
unsigned space_watch_level(uint64_t block_count, uint64_t available_block_count, unsigned level);
