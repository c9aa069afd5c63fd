// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/metrics/host_counters.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "hypervisor/vm/vm.h"

#define COUNTERS_FILE VM_RUN "/.counters"
#define MS(count)     ((uint64_t)(count)*1000)
#define S(count)      (MS(count) * 1000)

const uint64_t migration_duration_bounds_us[MIGRATION_BOUNDS] = {
    MS(500), S(1), MS(2500), S(5), S(10), S(30), S(60), S(120), S(300), S(900)};
const uint64_t migration_downtime_bounds_us[MIGRATION_BOUNDS] = {
    MS(10), MS(25), MS(50), MS(100), MS(250), MS(500), S(1), MS(2500), S(10), S(60)};

// The space is allocated first, because a store into a full /run would be a SIGBUS.
static struct host_counters *map_counters(void)
{
    CLEANUP_CLOSE int file = open(COUNTERS_FILE, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (file < 0 || posix_fallocate(file, 0, sizeof(struct host_counters)) != 0)
        return NULL;
    void *map =
        mmap(NULL, sizeof(struct host_counters), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    return map != MAP_FAILED ? map : NULL;
}

static void record(struct migration_histogram *histogram, const uint64_t *bounds_us, uint64_t us)
{
    unsigned bucket = 0;
    while (bucket < MIGRATION_BOUNDS && us > bounds_us[bucket])
        bucket++;
    __atomic_fetch_add(&histogram->sum_us, us, __ATOMIC_RELAXED);
    __atomic_fetch_add(&histogram->buckets[bucket], 1, __ATOMIC_RELAXED);
}

void host_counters_add_migration(enum migration_outcome outcome, uint64_t duration_us,
                                 uint64_t downtime_us)
{
    struct host_counters *counters = map_counters();
    if (counters == NULL)
        return;
    if (outcome == MIGRATION_COMPLETED) {
        record(&counters->duration, migration_duration_bounds_us, duration_us);
        record(&counters->downtime, migration_downtime_bounds_us, downtime_us);
    }
    __atomic_fetch_add(&counters->migrations[outcome], 1, __ATOMIC_RELAXED);
    munmap(counters, sizeof(*counters));
}

void host_counters_add_ha_restart(void)
{
    struct host_counters *counters = map_counters();
    if (counters == NULL)
        return;
    __atomic_fetch_add(&counters->ha_restarts, 1, __ATOMIC_RELAXED);
    munmap(counters, sizeof(*counters));
}

void host_counters_read(struct host_counters *counters)
{
    CLEANUP_CLOSE int file = open(COUNTERS_FILE, O_RDONLY | O_CLOEXEC);
    *counters = (struct host_counters){0};
    if (file >= 0)
        (void)!read(file, counters, sizeof(*counters));
}
