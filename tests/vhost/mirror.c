// SPDX-License-Identifier: Apache-2.0
// mirror SOCKET RAW SEED COUNT: COUNT rounds of the same random writes, zeroings and discards to an
// exported disk and to the raw file RAW; then all that the disk reads must be what the file has.
//
// The requests of a round are under way together, each in a slice of the disk of its own. What was
// discarded reads as anything, so the slice's next request writes it.
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/random.h"
#include "tests/vhost/front.h"

enum { SECTOR = 512, SLICES = 16, BYTES_MAX = 1 << 20 };

struct slice {
    uint64_t first, count; // sectors
    uint64_t offset, length;
    bool is_discarded;
};

static void must(int is_done, const char *what)
{
    if (is_done)
        return;
    fprintf(stderr, "mirror: %s\n", what);
    exit(1);
}

// Short more often than long, whole blocks of 4096 bytes as often as not.
static void draw_range(struct random *random, struct slice *slice)
{
    uint64_t unit = random_one_in(random, 2) ? 8 : 1;
    slice->offset = random_below(random, slice->count) / unit * unit;
    slice->length =
        unit * (1 + random_below(random, (BYTES_MAX / SECTOR / unit) >> random_below(random, 8)));
    if (slice->length > slice->count - slice->offset)
        slice->length = slice->count - slice->offset;
    slice->offset = (slice->first + slice->offset) * SECTOR;
    slice->length *= SECTOR;
}

static void write_raw(int raw, const struct slice *slice, const void *bytes)
{
    must(pwrite(raw, bytes, slice->length, (off_t)slice->offset) == (ssize_t)slice->length,
         "the raw file cannot be written");
}

static struct front_request draw_write(struct random *random, struct slice *slice, uint8_t *buffer,
                                       int raw)
{
    memset(buffer, (int)(1 + random_below(random, 255)), slice->length);
    memcpy(buffer, &slice->offset, sizeof(slice->offset));
    write_raw(raw, slice, buffer);
    slice->is_discarded = false;
    return (struct front_request){VIRTIO_BLK_T_OUT, slice->offset / SECTOR, slice->length};
}

static struct front_request draw_request(struct random *random, struct slice *slice,
                                         uint8_t *buffer, int raw)
{
    static const uint8_t zeroes[BYTES_MAX];
    if (slice->is_discarded)
        return draw_write(random, slice, buffer, raw);
    draw_range(random, slice);
    if (!random_one_in(random, 5))
        return draw_write(random, slice, buffer, raw);
    struct virtio_blk_discard_write_zeroes range = {
        .sector = slice->offset / SECTOR,
        .num_sectors = (uint32_t)(slice->length / SECTOR),
    };
    slice->is_discarded = random_one_in(random, 2);
    if (!slice->is_discarded)
        write_raw(raw, slice, zeroes);
    memcpy(buffer, &range, sizeof(range));
    return (struct front_request){
        slice->is_discarded ? VIRTIO_BLK_T_DISCARD : VIRTIO_BLK_T_WRITE_ZEROES, 0, sizeof(range)};
}

static void wait_for(struct front_queue *queue, unsigned count)
{
    uint8_t status;
    while (count > 0) {
        must(front_wait(queue, 30000), "no answer within 30 s");
        while (front_reap(queue, &status) >= 0) {
            must(status == VIRTIO_BLK_S_OK, "a request failed");
            count--;
        }
    }
}

// With `is_last` nothing is left discarded.
static void run_round(struct front_queue *queue, struct slice slices[SLICES], int raw,
                      struct random *random, bool is_last)
{
    unsigned count = 0;
    for (unsigned i = 0; i < SLICES; i++) {
        if (is_last && !slices[i].is_discarded)
            continue;
        int slot = front_take_slot(queue);
        struct front_request request =
            draw_request(random, &slices[i], front_buffer(queue, slot), raw);
        front_submit(queue, slot, &request);
        count++;
    }
    front_kick(queue);
    wait_for(queue, count);
}

static void change(struct front_queue *queue, int raw, struct random *random, unsigned long rounds)
{
    struct slice slices[SLICES];
    uint64_t sectors = queue->front->config.capacity / SLICES;
    struct front_request flush = {VIRTIO_BLK_T_FLUSH, 0, 0};
    for (unsigned i = 0; i < SLICES; i++)
        slices[i] = (struct slice){.first = sectors * i, .count = sectors};
    for (; rounds > 0; rounds--) {
        run_round(queue, slices, raw, random, false);
        if (random_one_in(random, 8))
            must(front_do(queue, &flush) == VIRTIO_BLK_S_OK, "a flush failed");
    }
    run_round(queue, slices, raw, random, true);
}

static void compare(struct front_queue *queue, int raw)
{
    static uint8_t wanted[BYTES_MAX];
    uint64_t bytes = queue->front->config.capacity * SECTOR;
    must(lseek(raw, 0, SEEK_END) == (off_t)bytes, "the disk and the raw file differ in size");
    for (uint64_t offset = 0; offset < bytes; offset += BYTES_MAX) {
        size_t length = bytes - offset < BYTES_MAX ? bytes - offset : BYTES_MAX;
        struct front_request request = {VIRTIO_BLK_T_IN, offset / SECTOR, length};
        must(pread(raw, wanted, length, (off_t)offset) == (ssize_t)length,
             "the raw file cannot be read");
        must(front_do(queue, &request) == VIRTIO_BLK_S_OK, "a read failed");
        if (memcmp(front_buffer(queue, 0), wanted, length) == 0)
            continue;
        fprintf(stderr, "mirror: the disk differs in the MiB at %llu\n",
                (unsigned long long)offset);
        exit(1);
    }
}

int main(int argc, char **argv)
{
    struct random random;
    if (argc != 5) {
        fputs("usage: mirror SOCKET RAW SEED COUNT\n", stderr);
        return 2;
    }
    struct front_options options = {
        .path = argv[1], .queues = 1, .slots = 2 * SLICES, .buffer_bytes = BYTES_MAX};
    int raw = open(argv[2], O_RDWR);
    must(raw >= 0, "the raw file cannot be opened");
    struct front *front = front_open(&options);
    front_start(front);
    random_init(&random, strtoull(argv[3], NULL, 0));
    change(&front->queues[0], raw, &random, strtoul(argv[4], NULL, 0));
    compare(&front->queues[0], raw);
    front_stop(front);
    front_close(front);
    return 0;
}
