// SPDX-License-Identifier: Apache-2.0
// A guest that trusts its disk: witness SOCKET BLOCKS FILE_TO_STOP
//
// Each write carries its block, a number that counts up, and a checksum; one write a block is under
// way at a time, as an operating system does it. One in eight makes the block zeros and lets it go,
// if the disk can, so that first writes of a thin disk never end. When the back end dies it comes
// back as soon as there is another one, and goes on. When FILE_TO_STOP is there it waits for what
// is under way, reads all blocks, and compares: each must hold exactly what was acknowledged last.
//
//     writes N, back ends lived through M      exit status 0: nothing was lost, nothing older came
//     back the disk is gone: ...                    3: nobody serves it any more, for 20 s
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/random.h"
#include "tests/vhost/front.h"

enum { BLOCK = 4096, DEPTH = 32, GONE_MS = 20000, EXIT_GONE = 3 };
static const uint64_t ZEROS = UINT64_MAX; // in the place of a write's number

struct record {
    uint64_t block, number;
    uint32_t crc; // of the record with 0 in its place
    uint8_t payload[BLOCK - 20];
};
_Static_assert(sizeof(struct record) == BLOCK, "a record fills its block");

struct witness {
    struct front *front;
    struct front_queue *queue;
    struct random random;
    unsigned block_count, in_flight, lives;
    bool is_gone; // the disk
    uint64_t number;
    uint64_t *acknowledged, *under_way; // by block; 0: nothing; ZEROS
    uint64_t block_of[FRONT_SLOTS_MAX];
};

static uint32_t sum_of(struct record *record)
{
    uint32_t kept = record->crc;
    record->crc = 0;
    uint32_t crc = crc32c(0, record, BLOCK);
    record->crc = kept;
    return crc;
}

static void make_zeros(struct witness *w, uint64_t block)
{
    int slot = front_take_slot(w->queue);
    struct virtio_blk_discard_write_zeroes *range = front_buffer(w->queue, slot);
    *range = (struct virtio_blk_discard_write_zeroes){
        .sector = block * 8, .num_sectors = 8, .flags = VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP};
    w->under_way[block] = ZEROS;
    w->block_of[slot] = block;
    front_submit(w->queue, slot,
                 &(struct front_request){VIRTIO_BLK_T_WRITE_ZEROES, 0, sizeof(*range)});
    w->in_flight++;
}

static void write_next(struct witness *w)
{
    uint64_t block = random_below(&w->random, w->block_count);
    if (w->under_way[block] != 0)
        return;
    if ((w->front->features >> VIRTIO_BLK_F_WRITE_ZEROES & 1) != 0 &&
        random_below(&w->random, 8) == 0) {
        make_zeros(w, block);
        return;
    }
    int slot = front_take_slot(w->queue);
    struct record *record = front_buffer(w->queue, slot);
    w->under_way[block] = ++w->number;
    w->block_of[slot] = block;
    record->block = block;
    record->number = w->number;
    memset(record->payload, (int)w->number, sizeof(record->payload));
    record->crc = sum_of(record);
    front_submit(w->queue, slot, &(struct front_request){VIRTIO_BLK_T_OUT, block * 8, BLOCK});
    w->in_flight++;
}

static void take_answers(struct witness *w)
{
    uint8_t status;
    int slot;
    while ((slot = front_reap(w->queue, &status)) >= 0) {
        uint64_t block = w->block_of[slot];
        if (status != VIRTIO_BLK_S_OK) {
            printf("a write of block %lu failed\n", block);
            exit(1);
        }
        w->acknowledged[block] = w->under_way[block];
        w->under_way[block] = 0;
        w->in_flight--;
    }
}

// The back end has died, or is being replaced.
static void come_back(struct witness *w)
{
    const struct timespec pause = {0, 20000000};
    for (unsigned waited_ms = 0; !front_resume(w->front); waited_ms += 20) {
        if (waited_ms >= GONE_MS) {
            printf("the disk is gone: %u requests were never answered\n", w->in_flight);
            w->is_gone = true;
            return;
        }
        nanosleep(&pause, NULL);
    }
    w->lives++;
}

static void wait_for_answers(struct witness *w)
{
    front_kick(w->queue);
    if (front_wait(w->queue, 1000))
        take_answers(w);
    else if (!front_is_alive(w->front))
        come_back(w);
}

static bool holds(struct record *record, uint64_t block, uint64_t number)
{
    static const struct record zeros;
    if (number == ZEROS)
        return memcmp(record, &zeros, sizeof(zeros)) == 0;
    return record->crc == sum_of(record) && record->block == block && record->number == number;
}

static int compare(struct witness *w)
{
    struct record *record = front_buffer(w->queue, 0);
    unsigned bad = 0;
    for (uint64_t block = 0; block < w->block_count; block++) {
        if (w->acknowledged[block] == 0)
            continue;
        if (front_do(w->queue, &(struct front_request){VIRTIO_BLK_T_IN, block * 8, BLOCK}) !=
                VIRTIO_BLK_S_OK ||
            !holds(record, block, w->acknowledged[block])) {
            printf("block %lu: write %ld was acknowledged, %lu is there\n", block,
                   (long)w->acknowledged[block], record->number);
            bad++;
        }
    }
    return bad > 0;
}

int main(int argc, char **argv)
{
    struct witness w = {0};
    if (argc != 4) {
        fputs("usage: witness SOCKET BLOCKS FILE_TO_STOP\n", stderr);
        return 2;
    }
    w.front = front_open(&(struct front_options){
        .path = argv[1], .queues = 1, .slots = 2 * DEPTH, .buffer_bytes = BLOCK, .may_fail = true});
    if (w.front == NULL)
        return 1;
    w.queue = &w.front->queues[0];
    w.block_count = (unsigned)atoi(argv[2]);
    w.acknowledged = calloc(w.block_count, sizeof(uint64_t));
    w.under_way = calloc(w.block_count, sizeof(uint64_t));
    random_init(&w.random, (uint64_t)getpid());
    front_start(w.front);
    while (!w.is_gone && access(argv[3], F_OK) != 0) {
        for (unsigned i = 0; i < DEPTH && w.in_flight < DEPTH; i++)
            write_next(&w);
        wait_for_answers(&w);
    }
    while (!w.is_gone && w.in_flight > 0)
        wait_for_answers(&w);
    int status = EXIT_GONE;
    if (!w.is_gone) {
        status = compare(&w);
        printf("writes %lu, back ends lived through %u\n", w.number, w.lives);
        front_stop(w.front);
    }
    front_close(w.front);
    free(w.acknowledged);
    free(w.under_way);
    return status;
}
