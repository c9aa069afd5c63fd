// SPDX-License-Identifier: Apache-2.0
// The VMs of this host when it shuts down, and when it is back. Both functions write to the log
// (hypervisor/vm/log/vm_log.h), also why they return false.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/cluster/starter.h"

// Migrates, saves or shuts down each VM. The copying of memory may extend the time by
// `extension_ms`.
bool host_guests_stop(uint64_t timeout_ms, uint64_t extension_ms);
// Only the VMs whose policy is not to migrate. Pacemaker would migrate them when it stops.
bool host_guests_stop_unmigrated(uint64_t timeout_ms, uint64_t extension_ms);
// Restores those that were saved, and with `is_boot` starts those of `lunvm autostart`. It waits
// for their volumes and for Pacemaker until the timeout. The caller is as launch.h demands.
bool host_guests_start(const struct start_wish *wish, bool is_boot, uint64_t timeout_ms,
                       const struct remarks *remarks);
