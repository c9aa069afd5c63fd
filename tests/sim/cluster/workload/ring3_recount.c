// SPDX-License-Identifier: Apache-2.0
// Counts for quotas, in every sixth history (rule 146). A node reads the volume while clients work,
// waits while things go wrong, and finishes under a freeze. Unless that count is refused, it must
// equal one that is made entirely under the same freeze.
#include <stdlib.h>

#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/locks/freeze.h"
#include "fs/quota/quota_count.h"
#include "fs/quota/quota_watch.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"
#include "tests/sim/cluster/workload/ring3_quota.h"

struct counter {
    struct ring3 *ring3;
    struct random random;
};

static void rest(struct counter *counter)
{
    struct ring3 *ring3 = counter->ring3;
    environment_sleep(&ring3->client_node.environment,
                      random_below(&counter->random, ring3->work_ns / 20));
}

static int go_on(void *context, uint64_t inode_count)
{
    (void)inode_count;
    return volume_check(context);
}

static bool has_sums_of(const struct quota_count *count, const struct quota_count *other)
{
    for (const struct quota_counted *a = quota_count_owners(other); a != NULL; a = a->by_key.next) {
        struct quota_owner owner = {(enum quota_kind)(a->key >> 32), (uint32_t)a->key};
        const struct quota_counted *b = quota_count_find(count, owner);
        if (b == NULL || b->blocks != a->blocks || b->inodes != a->inodes)
            return false;
    }
    return true;
}

static void compare_frozen(struct ring3 *ring3, struct ring3_life *life, struct quota_watch *watch,
                           struct quota_count *early)
{
    struct volume *volume = life->volume;
    uint64_t changes = ring3->changes;
    volume_look(volume);
    struct quota_count *late = quota_count_new(volume, go_on, volume);
    int result = quota_watch_collect(watch, early, true);
    if (result == 0)
        result = quota_count_finish(early, SIZE_MAX);
    if (result == 0)
        result = quota_count_finish(late, SIZE_MAX);
    ring3_trace(ring3, "life %u has counted for quotas: %s", life->number, error_text(result));
    bool has_held = changes == ring3->changes && ring3_life_may_answer(life);
    if (result == 0 && has_held && !(has_sums_of(early, late) && has_sums_of(late, early)))
        ring3_fail(ring3, "quotas: life %u has counted other sums before its freeze than under it",
                   life->number);
    quota_count_free(late);
}

static void count_on(struct counter *counter, struct ring3_life *life)
{
    struct volume *volume = life->volume;
    struct quota_count *count = quota_count_new(volume, go_on, volume);
    struct quota_watch watch;
    int result = quota_watch_begin(&watch, volume->quota);
    if (result == 0)
        result = quota_count_read(count, 2);
    if (result == 0) {
        rest(counter);
        result = freeze_hold(volume->freeze);
    }
    if (result == 0) {
        compare_frozen(counter->ring3, life, &watch, count);
        freeze_let_go(volume->freeze);
    }
    quota_watch_end(&watch);
    quota_count_free(count);
}

static void work(void *argument)
{
    struct counter *counter = argument;
    struct ring3 *ring3 = counter->ring3;
    while (!ring3->result.is_failed && ring3->operations_left > 0) {
        struct ring3_life *life =
            ring3->machines[random_below(&counter->random, ring3->machine_count)].life;
        if (life != NULL && life->is_mounted && !life->is_killed && ring3_life_begin(life)) {
            count_on(counter, life);
            ring3_life_end(life);
        }
        rest(counter);
    }
    free(counter);
    ring3->clients_at_work--;
}

void ring3_recounts_start(struct ring3 *ring3)
{
    if (ring3->options.seed % 6 != 1 || !ring3_has_extras(ring3))
        return;
    struct counter *counter = memory_new(sizeof(*counter));
    counter->ring3 = ring3;
    random_init(&counter->random, ring3->options.seed * 37);
    ring3->clients_at_work++;
    coroutine_start(ring3->scheduler, "quota counter", work, counter);
}
