// SPDX-License-Identifier: Apache-2.0
// Migrations and restarts on this host since it booted. They outlive the VMs and their supervisors
// in a shared file below /run/lunvm. Counting is best effort, takes no lock and never waits.
#pragma once

#include <stdint.h>

enum migration_outcome {
    MIGRATION_COMPLETED,
    MIGRATION_CANCELLED,
    MIGRATION_FAILED,
    MIGRATION_OUTCOMES
};

enum { MIGRATION_BOUNDS = 10 };
extern const uint64_t migration_duration_bounds_us[MIGRATION_BOUNDS];
extern const uint64_t migration_downtime_bounds_us[MIGRATION_BOUNDS];

struct migration_histogram {
    uint64_t sum_us, buckets[MIGRATION_BOUNDS + 1];
};

// The file's layout. Supervisors of several releases share it, so members may only be appended.
struct host_counters {
    uint64_t migrations[MIGRATION_OUTCOMES];       // outgoing
    struct migration_histogram duration, downtime; // of those that completed
    uint64_t ha_restarts;
};

void host_counters_add_migration(enum migration_outcome outcome, uint64_t duration_us,
                                 uint64_t downtime_us);
// Pacemaker has started a VM here whose last run had crashed.
void host_counters_add_ha_restart(void);
// Zeros if nothing has been counted.
void host_counters_read(struct host_counters *counters);
