// SPDX-License-Identifier: Apache-2.0
// How far this host has come with the VMs that it starts at boot
// (hypervisor/manage/cluster/autostart.h). The record is in /run, so it lasts for exactly one boot:
//
//   {"begun_ms", "until_ms": by CLOCK_BOOTTIME,
//    "reached": all of its VMs of a lower order are dealt with, and their delays are over,
//    "volumes": those whose VMs are all dealt with, "vms": the IDs of those that are dealt with}
#pragma once

#include <stdbool.h>

struct json_object;

// Keeps other processes from changing the record: a descriptor to close, or -1 with errno, which is
// EAGAIN if another one has it.
int autostart_progress_lock(void);
// The caller's. NULL before the first write of this boot.
struct json_object *autostart_progress_read(void);
// False with errno.
bool autostart_progress_write(struct json_object *progress);
// For other hosts: {"is_busy", "reached"}, and neither before the first write. The caller's.
struct json_object *autostart_progress_tell(void);
