// SPDX-License-Identifier: Apache-2.0
// Starting lunvm costs most of a monitor's time. So the agent's script (`is_well` in
// hypervisor/system/pacemaker/vm) answers by itself, with the shell's built-in commands, while all
// of this holds, and leaves anything else to lunvm:
//
//   the VM's pass       lunvm's last action was a monitor that found nothing to do, in the last
//                       five minutes, with the same parameters and volumes
//   the host's record   any VM's monitor has found all volumes running, in the last 3 s
//   the supervisor      still exists, and its status says that the guest runs (run_status.h)
//
// Both files have one line, with times in the hundredths of a second of /proc/uptime:
//
//   ID.pass    VALID-UNTIL VOLUMES PID PARAMETERS      ID.folder leads to the supervisor's status
//   volumes    VALID-UNTIL VOLUMES                     VOLUMES is a checksum of their mount points
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct paths;

struct quick_volumes {
    uint64_t seen_ms; // 0: one of them does not run
    uint32_t checksum;
};

// Before the volumes are asked.
struct quick_volumes quick_monitor_begin(const struct paths *volumes);
// `id` is that of the resource. Best effort: without a pass, lunvm does the next monitor too.
void quick_monitor_allow(const char *id, pid_t supervisor, struct quick_volumes volumes);
void quick_monitor_forbid(const char *id);
