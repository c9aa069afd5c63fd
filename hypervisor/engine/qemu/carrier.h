// SPDX-License-Identifier: Apache-2.0
// Carries QEMU's migration stream in sections "qemu", so that it has the link, the checksums and
// the order of any move (docs/internals/live-migration.md). The driver's side is transfer.h.
#pragma once

#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/moving/departure.h"

// In the mover. `sections` and `stream` are the other ends of what went with ORDER_MOVE.
void carrier_send(struct departure *departure, const struct disk_exports *exports, int sections,
                  int stream);
// In the supervisor; closes both. True: the disks are offered. False with one sentence in the
// arrival's `why`, or in `here` if it is QEMU or the driver that has failed.
bool carrier_receive(struct arrival *arrival, pid_t qemu, int sections, int stream,
                     struct text *here);
