// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/worker_memory.h"

#include <sys/param.h>
#include <unistd.h>

#include "fs/cache/cache.h"
#include "fs/data/intent_log.h"
#include "fs/protocol/mount_options.h"

enum { LANES_MAX = 16 }; // by default

uint32_t worker_lane_count(const struct mount_options *options)
{
    if (options->lanes > 0)
        return options->lanes;
    long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    long lanes = cpus * 4;
    return lanes < 4 ? 4 : lanes > LANES_MAX ? LANES_MAX : (uint32_t)lanes;
}

// A sixteenth of the host's memory, which leaves the rest to its VMs. A limit
// that was given also covers the buffers of the I/O threads and of the journal.
static uint64_t cache_bytes(const struct mount_options *options)
{
    const uint64_t least = CACHE_BYTES_DEFAULT, most = 4ull << 30;
    uint64_t buffer_bytes = (uint64_t)(2 * worker_lane_count(options) + 16) << 20;
    if (options->cache_bytes != 0)
        return MAX(options->cache_bytes - MIN(buffer_bytes, options->cache_bytes / 2),
                   (uint64_t)MOUNT_CACHE_BYTES_MIN);
    uint64_t share = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE) / 16;
    return share < least ? least : share > most ? most : share;
}

struct worker_memory worker_memory_plan(const struct mount_options *options)
{
    const uint64_t bytes = cache_bytes(options);
    const uint64_t sixteenth = (bytes - MOUNT_CACHE_BYTES_MIN) / 16;
    return (struct worker_memory){.metadata_bytes =
                                      bytes - 3 * sixteenth - MIN(sixteenth, INTENT_LOG_BYTES_MAX),
                                  .read_bytes = 2 * sixteenth,
                                  .held_bytes = sixteenth};
}
