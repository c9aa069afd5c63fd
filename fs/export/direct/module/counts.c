// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// What the kernel has served by itself: counted on each CPU, and collected by the session.
#include "lunfs_direct.h"

static void report_activity(struct disk *disk)
{
    WRITE_ONCE(disk->is_active, true);
    WRITE_ONCE(disk->must_report_activity, true);
    wake_up_all(&disk->news);
}

void count_transfer(struct disk *disk, struct direct_count __percpu *counts, unsigned bytes,
                    u64 began_ns, u64 now_ns)
{
    u64 latency_ns = now_ns - began_ns;
    unsigned bucket = 0;
    while (bucket < DIRECT_BOUNDS && latency_ns > disk->bounds_ns[bucket])
        bucket++;
    this_cpu_add(counts->bytes, bytes);
    this_cpu_add(counts->sum_ns, latency_ns);
    this_cpu_inc(counts->buckets[bucket]);
    this_cpu_write(counts->last_ns, now_ns);
    if (!READ_ONCE(disk->is_active))
        report_activity(disk);
}

static void collect(const struct direct_count __percpu *counts, struct direct_count *collected,
                    struct direct_count *news)
{
    int cpu;
    *news = (struct direct_count){0};
    for_each_possible_cpu (cpu) {
        const struct direct_count *own = per_cpu_ptr(counts, cpu);
        news->bytes += READ_ONCE(own->bytes);
        news->sum_ns += READ_ONCE(own->sum_ns);
        news->last_ns = max_t(u64, news->last_ns, READ_ONCE(own->last_ns));
        for (unsigned i = 0; i <= DIRECT_BOUNDS; i++)
            news->buckets[i] += READ_ONCE(own->buckets[i]);
    }
    const struct direct_count before = *collected;
    *collected = *news;
    news->bytes -= before.bytes;
    news->sum_ns -= before.sum_ns;
    for (unsigned i = 0; i <= DIRECT_BOUNDS; i++)
        news->buckets[i] -= before.buckets[i];
}

// A transfer that ends at this very moment may be found only by the next call, at the latest by the
// one after the drain.
int counts_collect(struct disk *disk, struct direct_counts *counts)
{
    if (counts->index == 0)
        smp_store_mb(disk->is_active, false);
    if (counts->index >= disk->lun_count)
        return -ENOENT;
    struct lun *lun = disk->luns[counts->index];
    counts->descriptor = lun->descriptor;
    for (unsigned i = 0; i < 2; i++)
        collect(lun->counts + i, &lun->collected[i], &counts->of[i]);
    return 0;
}

void counts_collect_others(struct disk *disk, struct direct_other_counts *counts)
{
    struct direct_count *news[OTHER_KINDS] = {[OTHER_FLUSHES] = &counts->flushes,
                                              [OTHER_HOLE_READS] = &counts->hole_reads,
                                              [OTHER_HOLE_DISCARDS] = &counts->hole_discards};
    for (unsigned i = 0; i < OTHER_KINDS; i++)
        collect(disk->other_counts + i, &disk->others_collected[i], news[i]);
}
