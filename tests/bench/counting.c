// SPDX-License-Identifier: Apache-2.0
// The CPU time of the calls that count one request: `counting export|mount` prints nanoseconds.
// The latencies are random and span several buckets, so that the branches are as hard to predict
// as in the daemon. The result is the median of many rounds, and includes the loop itself.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/block/io_meter.h"

enum { ROUNDS = 101, REQUESTS = 1 << 16, LUN = 3, BYTES = 4096 };

struct bench {
    struct lun_meter *lun;
    struct io_meter disk;
    uint32_t latencies_ns[REQUESTS];
};

static double cpu_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

// As fs/export/queue/export_request.c: the LUN and the disk, without reading a clock.
static void count_export(struct bench *bench, uint64_t latency_ns)
{
    lun_meter_record(bench->lun, LUN, IO_READ, BYTES, latency_ns, BYTES);
    io_meter_record(&bench->disk, IO_READ, BYTES, latency_ns, false);
}

// As the dearest path through the mount: it reads the clock, and looks the LUN up.
static void count_mount(struct bench *bench, uint64_t began_ns)
{
    lun_meter_record_range(bench->lun, IO_READ, 0, BYTES, began_ns, BYTES);
}

static double measure_round(struct bench *bench, bool is_export)
{
    double began_ns = cpu_ns();
    uint64_t now_ns = 0;
    for (unsigned i = 0; i < REQUESTS; i++) {
        if (!is_export && i % 256 == 0)
            now_ns = io_meter_now_ns();
        if (is_export)
            count_export(bench, bench->latencies_ns[i]);
        else
            count_mount(bench, now_ns - bench->latencies_ns[i]);
    }
    return (cpu_ns() - began_ns) / REQUESTS;
}

static int compare(const void *left, const void *right)
{
    double a = *(const double *)left, b = *(const double *)right;
    return (a > b) - (a < b);
}

int main(int argc, char **argv)
{
    static struct bench bench;
    struct lun_meters meters = {0};
    struct lun_map map;
    double rounds[ROUNDS];
    if (argc != 2 || (strcmp(argv[1], "export") != 0 && strcmp(argv[1], "mount") != 0)) {
        fputs("usage: counting export|mount\n", stderr);
        return 2;
    }
    lun_map_init(&map, LUN);
    map.meters = &meters;
    bench.lun = lun_meter_new(&map);
    for (unsigned i = 0; i < REQUESTS; i++)
        bench.latencies_ns[i] = 40000U << random() % 5; // 40 to 640 us
    for (unsigned i = 0; i < ROUNDS; i++)
        rounds[i] = measure_round(&bench, strcmp(argv[1], "export") == 0);
    qsort(rounds, ROUNDS, sizeof(rounds[0]), compare);
    printf("%.1f\n", rounds[ROUNDS / 2]);
    lun_meters_deinit(&meters);
    return 0;
}
