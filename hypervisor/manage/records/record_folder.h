// SPDX-License-Identifier: Apache-2.0
// Which volumes a host can use, the folder of the hosts' graphs, and the records that a host keeps
// for itself. The cluster's records are in hypervisor/store.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/store/record_file.h"

struct json_object;
struct paths;

#define RECORD_RUN "/run/lunvm-monitor" // what a host has not stored on a volume

// Whether this host could use the volume a moment ago. Does not touch it.
bool record_volume_is_usable(const char *volume);
// Adds the mount points of the usable volumes, sorted. False if another one is mounted too.
bool record_volumes(struct paths *volumes);

// Opens the folder on the first usable volume that has it, or creates it on the first. Negative
// with errno.
int record_folder_open_any(const char *below, bool creates);

// A record in RECORD_RUN. One that is older than `age_ms_max` is NULL.
struct json_object *record_read_own(const char *name, uint64_t age_ms_max);
bool record_write_own(const char *name, struct json_object *record);

// For the monitor, which holds this lock until it ends. False with errno; EAGAIN if another does.
bool record_lock_own(void);
bool record_has_monitor(void);
