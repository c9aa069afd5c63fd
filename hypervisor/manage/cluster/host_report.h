// SPDX-License-Identifier: Apache-2.0
// What a host says about itself, as a JSON object:
//
//   memory_bytes    its pool for VMs         cpus       how many it has
//   shutting_down   it takes no VM            running    the directories of its VMs
//   plans           true, which release 0.4.0 needs to give it protected VMs
//   objection       what it lacks for the VM in question
//   volumes         by mount point, whether it can use each
//   bridges         as bridge_list has them
//   abilities       as record_abilities has them
//   standbys        by directory, the bytes of each standby
//   cpu_milli       thousandths of a CPU in use                     } only with a measurement
//   vms             by directory: cpu_milli, memory_bytes, disk_bytes_per_s }
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;

// The caller's. Takes `measure_ms`; with 0 nothing is measured. `directory` is a VM's, or NULL.
struct json_object *host_report_make(uint64_t measure_ms, const char *directory);
// False if the report, which may be NULL, does not tell.
bool host_report_lacks_volume(struct json_object *report, const char *mount);
