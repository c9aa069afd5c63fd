// SPDX-License-Identifier: Apache-2.0
// The guest's memory of a standby whose link has broken. A small process holds its memfd for
// STANDBY_CATCH_UP_MS, and hands it once to the next standby of that primary, which then needs only
// missed_pages.h.
//
// It is named by the ID of the old standby's manifest. Only a primary that has continued alone asks
// for that, so the old standby has never run, and never will (rule 84).
#pragma once

#include "hypervisor/link/moving/arrival.h"

// `file` stays the caller's. A failure costs only a full copy, and is logged.
void kept_memory_leave(const struct arrival *arrival, uint64_t standby, int file);
// Frees what is kept for the arrival's VM, but for its `lost_standby`. Returns whether that is
// here.
bool kept_memory_sort_out(const struct arrival *arrival);
// The memfd of that, or -1.
int kept_memory_take(const struct arrival *arrival);
