// SPDX-License-Identifier: Apache-2.0
// The load generator of the benchmark: load SOCKET JOB BLOCK_BYTES DEPTH QUEUES SECONDS
// [SPAN_BYTES]
//
// JOB: read, write (one after another), randread, randwrite; with -once behind it, it ends when
// each block has had its turn, with a flush that is timed, too: who leaves all in the LUN's cache
// has not written it yet. DEPTH requests are in flight on each queue, which has a thread of its
// own. Prints "OPERATIONS_A_SECOND LONGEST_US KICKS": whole seconds are measured after a tenth of
// one in which it warms up. With -once a fourth number follows: the rate before the flush.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "tests/vhost/front.h"

struct job {
    struct front_queue *queue;
    bool is_random, is_write, is_once;
    size_t block_bytes;
    unsigned depth;
    uint64_t block_count, next_block, random;
    uint64_t begin_ns, end_ns, flush_begin_ns;
    uint64_t done, failed, longest_ns;
    uint64_t submitted_ns[FRONT_SLOTS_MAX];
};

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static uint64_t pick_block(struct job *job)
{
    if (!job->is_random)
        return job->next_block++ % job->block_count;
    if (job->is_once) // a prime that no count of blocks has in it: all others come before one comes
                      // again
        return job->next_block++ * 2654435761u % job->block_count;
    job->random ^= job->random << 13;
    job->random ^= job->random >> 7;
    job->random ^= job->random << 17;
    return job->random % job->block_count;
}

static void submit(struct job *job, uint64_t now)
{
    int slot = front_take_slot(job->queue);
    struct front_request request = {
        .type = job->is_write ? VIRTIO_BLK_T_OUT : VIRTIO_BLK_T_IN,
        .sector = pick_block(job) * job->block_bytes / 512,
        .length = job->block_bytes,
    };
    job->submitted_ns[slot] = now;
    front_submit(job->queue, slot, &request);
}

static unsigned reap(struct job *job, uint64_t now)
{
    unsigned count = 0;
    uint8_t status;
    int slot;
    while ((slot = front_reap(job->queue, &status)) >= 0) {
        uint64_t took = now - job->submitted_ns[slot];
        count++;
        job->failed += status != VIRTIO_BLK_S_OK;
        if (now < job->begin_ns || now >= job->end_ns)
            continue;
        job->done++;
        if (took > job->longest_ns)
            job->longest_ns = took;
    }
    return count;
}

static void kick_and_wait(const struct job *job)
{
    front_kick(job->queue);
    if (!front_wait(job->queue, 30000)) {
        fputs("load: no answer within 30 s\n", stderr);
        exit(1);
    }
}

static void flush(struct job *job)
{
    job->flush_begin_ns = job->end_ns;
    front_submit(job->queue, front_take_slot(job->queue),
                 &(struct front_request){.type = VIRTIO_BLK_T_FLUSH});
    do {
        kick_and_wait(job);
        job->end_ns = now_ns();
    } while (reap(job, job->end_ns) == 0);
}

static void *run(void *argument)
{
    struct job *job = argument;
    uint64_t now = now_ns();
    unsigned in_flight = 0;
    while (now < job->end_ns || in_flight > 0) {
        for (; in_flight < job->depth && now < job->end_ns; in_flight++) {
            submit(job, now);
            if (job->is_once && job->next_block == job->block_count)
                job->end_ns = now;
        }
        kick_and_wait(job);
        now = now_ns();
        in_flight -= reap(job, now);
    }
    if (job->is_once)
        flush(job);
    return NULL;
}

int main(int argc, char **argv)
{
    if (argc < 7) {
        fputs("usage: load SOCKET JOB BLOCK_BYTES DEPTH QUEUES SECONDS [SPAN_BYTES]\n", stderr);
        return 2;
    }
    struct front_options options = {
        .path = argv[1],
        .queues = (unsigned)atoi(argv[5]),
        .slots = FRONT_SLOTS_MAX / 2,
        .buffer_bytes = (size_t)atol(argv[3]),
    };
    struct front *front = front_open(&options);
    uint64_t bytes = argc > 7 ? strtoull(argv[7], NULL, 10) : front->config.capacity * 512;
    uint64_t seconds = (uint64_t)atol(argv[6]), begin = now_ns() + 100000000;
    static struct job jobs[FRONT_QUEUES_MAX];
    pthread_t threads[FRONT_QUEUES_MAX];
    uint64_t done = 0, failed = 0, longest = 0, kicks = 0, unflushed = 0;
    front_start(front);
    for (unsigned i = 0; i < options.queues; i++) {
        jobs[i] = (struct job){
            .queue = &front->queues[i],
            .is_random = strncmp(argv[2], "rand", 4) == 0,
            .is_once = strstr(argv[2], "-once") != NULL,
            .is_write = strstr(argv[2], "write") != NULL,
            .block_bytes = options.buffer_bytes,
            .depth = (unsigned)atoi(argv[4]),
            .block_count = bytes / options.buffer_bytes,
            .next_block = bytes / options.buffer_bytes / options.queues * i,
            .random = 88172645463325252u + i,
            .begin_ns = begin,
            .end_ns = begin + seconds * 1000000000u,
        };
        pthread_create(&threads[i], NULL, run, &jobs[i]);
    }
    for (unsigned i = 0; i < options.queues; i++) {
        pthread_join(threads[i], NULL);
        done += jobs[i].done * 1000000000u / (jobs[i].end_ns - begin);
        if (jobs[i].is_once)
            unflushed += jobs[i].done * 1000000000u / (jobs[i].flush_begin_ns - begin);
        failed += jobs[i].failed;
        kicks += jobs[i].queue->kicks;
        longest = jobs[i].longest_ns > longest ? jobs[i].longest_ns : longest;
    }
    front_stop(front);
    front_close(front);
    printf("%lu %lu %lu", done, longest / 1000, kicks);
    if (jobs[0].is_once)
        printf(" %lu", unflushed);
    putchar('\n');
    if (failed > 0)
        fprintf(stderr, "load: %lu requests failed\n", failed);
    return failed > 0;
}
