// SPDX-License-Identifier: Apache-2.0
// The heartbeat tests only a volume's first LUN. This reads one block of every other LUN once in
// each beat, so that a node also knows when one of those is stalled (rule 49).
#include "base/block/lun_map.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/event_log.h"
#include "fs/cluster/cluster_state.h"
#include "fs/volume/io_retry.h"

static uint32_t lun_count(const struct cluster *cluster)
{
    return atomic_load(&cluster->config.luns->count);
}

// A LUN that is being added, or has just been replaced, lies behind the end of the volume.
static bool is_in_use(const struct cluster *cluster, uint32_t number)
{
    const struct lun_map *luns = cluster->config.luns;
    return lun_map_descriptor(luns, number) >= 0 &&
           lun_map_first_offset(luns, number) <
               cluster->config.volume->geometry.block_count * BLOCK_BYTES;
}

// A medium error is an answer too.
static bool answers(const struct cluster *cluster, uint32_t number)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    int result =
        block_device_read(cluster->config.device, cluster->config.environment->scheduler,
                          lun_map_first_offset(cluster->config.luns, number), block, BLOCK_BYTES);
    return result == 0 || !io_error_is_transient(result);
}

static void probe(void *argument)
{
    struct cluster *cluster = argument;
    struct cluster_further_luns *further = &cluster->further_luns;
    bool all_answer = true;
    for (uint32_t number = 1; all_answer && number < lun_count(cluster); number++) {
        further->probed_id = cluster->config.volume->lun_ids[number - 1];
        all_answer = cluster->is_closing || !is_in_use(cluster, number) || answers(cluster, number);
    }
    if (all_answer)
        further->unanswered_since_ns = 0;
    further->is_probing = false;
    cluster_helper_ended(cluster);
}

// Names the LUN by its id, as `lunfs device list` does.
static void set_stalled(struct cluster *cluster, bool is_stalled)
{
    struct cluster_further_luns *further = &cluster->further_luns;
    const char *name = cluster->config.device->name;
    if (is_stalled == (further->stalled_id != 0))
        return;
    if (is_stalled) {
        further->stalled_id = further->probed_id;
        log_event(cluster->config.log, LOG_LEVEL_WARNING, ERROR_LUN_STALLED, "lun.stalled",
                  "%s: the volume's LUN %016llx does not respond: its I/O waits", name,
                  (unsigned long long)further->stalled_id);
    } else {
        log_event(cluster->config.log, LOG_LEVEL_NOTICE, 0, "lun.ok",
                  "%s: the volume's LUN %016llx responds again", name,
                  (unsigned long long)further->stalled_id);
        further->stalled_id = 0;
    }
}

void cluster_further_luns_tick(struct cluster *cluster)
{
    struct cluster_further_luns *further = &cluster->further_luns;
    uint64_t now_ns = environment_boot_ns(cluster->config.environment);
    set_stalled(cluster,
                further->unanswered_since_ns != 0 &&
                    now_ns > further->unanswered_since_ns + cluster->config.lease.lease_ns);
    if (further->is_probing || cluster->is_closing || now_ns < further->next_ns ||
        (lun_count(cluster) == 1 && further->unanswered_since_ns == 0))
        return;
    if (further->unanswered_since_ns == 0)
        further->unanswered_since_ns = now_ns;
    further->next_ns = now_ns + cluster->config.lease.beat_ns;
    further->is_probing = true;
    cluster_helper_start(cluster, "additional LUN check", probe, cluster);
}
