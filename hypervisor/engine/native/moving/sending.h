// SPDX-License-Identifier: Apache-2.0
// The compact engine's work in a mover (hypervisor/link/moving/mover.h).
#pragma once

#include "hypervisor/link/moving/departure.h"

// `machine` and `dirty_pages` are the other ends of what went with ORDER_MOVE; they are closed.
void departure_run(struct departure *departure, const struct disk_exports *exports, int machine,
                   int dirty_pages);
