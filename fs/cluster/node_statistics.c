// SPDX-License-Identifier: Apache-2.0
#include "fs/cluster/node_statistics.h"

#include "fs/cluster/cluster_state.h"
#include "fs/volume/volume.h"

void node_statistics_observe(struct node_statistics *statistics, const struct volume *volume)
{
    uint64_t now_ns = environment_boot_ns(volume->environment);
    int gate = volume_check_gate(volume);
    bool is_suspended = statistics->has_run && gate == -EAGAIN;
    if (statistics->is_suspended)
        statistics->suspended_ns += now_ns - statistics->observed_ns;
    else if (is_suspended)
        statistics->suspensions++;
    statistics->is_suspended = is_suspended;
    statistics->has_run |= gate == 0;
    statistics->observed_ns = now_ns;
}

struct node_statistics *cluster_statistics(struct cluster *cluster)
{
    return &cluster->statistics;
}
