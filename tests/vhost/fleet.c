// SPDX-License-Identifier: Apache-2.0
// The front ends of many exported disks in one process: vhost_fleet SOCKET_PREFIX COUNT
//
// It connects to SOCKET_PREFIX1 to SOCKET_PREFIXcount, and then runs one round for each line on
// stdin. A round reconnects the front ends that were disconnected, verifies on every disk all
// blocks that earlier rounds wrote, and writes one more. It never flushes. After each round it
// prints a line, "verified COUNT reconnected N". Any wrong block or failed request ends it with 1.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/host/descriptors.h"
#include "base/memory.h"
#include "tests/vhost/front.h"

enum {
    BLOCK_BYTES = 4096,
    BLOCK_SECTORS = BLOCK_BYTES / 512,
    BLOCK_WORDS = BLOCK_BYTES / sizeof(uint64_t),
    RECONNECT_PAUSE_MS = 20,
    RECONNECT_MS_MAX = 120000,
    DESCRIPTORS_PER_DISK = 5,
};

struct disk {
    char path[108];
    unsigned number;
    struct front *front;
};

__attribute__((noreturn)) static void fail(const struct disk *disk, const char *what)
{
    printf("%s: %s\n", disk->path, what);
    exit(1);
}

static uint64_t pattern(const struct disk *disk, unsigned block)
{
    return (uint64_t)disk->number << 32 | (block + 1);
}

static uint64_t *buffer_of(struct disk *disk)
{
    return front_buffer(&disk->front->queues[0], 0);
}

static void transfer(struct disk *disk, uint32_t type, unsigned block)
{
    const struct front_request request = {type, (uint64_t)block * BLOCK_SECTORS, BLOCK_BYTES};
    if (front_do(&disk->front->queues[0], &request) != VIRTIO_BLK_S_OK)
        fail(disk, "a request failed");
}

static void write_block(struct disk *disk, unsigned block)
{
    uint64_t *words = buffer_of(disk);
    for (unsigned i = 0; i < BLOCK_WORDS; i++)
        words[i] = pattern(disk, block);
    transfer(disk, VIRTIO_BLK_T_OUT, block);
}

static void verify_block(struct disk *disk, unsigned block)
{
    uint64_t *words = buffer_of(disk);
    memset(words, 0xff, BLOCK_BYTES);
    transfer(disk, VIRTIO_BLK_T_IN, block);
    for (unsigned i = 0; i < BLOCK_WORDS; i++) {
        if (words[i] != pattern(disk, block))
            fail(disk, "a block does not hold what was written");
    }
}

static void reconnect(struct disk *disk)
{
    const struct timespec pause = {0, RECONNECT_PAUSE_MS * 1000000L};
    for (unsigned waited_ms = 0; !front_resume(disk->front); waited_ms += RECONNECT_PAUSE_MS) {
        if (waited_ms >= RECONNECT_MS_MAX)
            fail(disk, "the export has not come back");
        nanosleep(&pause, NULL);
    }
}

static void connect_disk(struct disk *disk, const char *prefix, unsigned number)
{
    disk->number = number;
    snprintf(disk->path, sizeof(disk->path), "%s%u", prefix, number);
    disk->front = front_open(&(struct front_options){.path = disk->path,
                                                     .queues = 1,
                                                     .slots = 2,
                                                     .buffer_bytes = BLOCK_BYTES,
                                                     .may_fail = true});
    if (disk->front == NULL)
        fail(disk, "cannot connect");
    front_start(disk->front);
}

static void run_round(struct disk *disks, unsigned count, unsigned round)
{
    unsigned reconnected = 0;
    for (struct disk *disk = disks; disk < disks + count; disk++) {
        if (!front_is_alive(disk->front)) {
            reconnect(disk);
            reconnected++;
        }
        write_block(disk, round);
        for (unsigned block = 0; block <= round; block++)
            verify_block(disk, block);
    }
    printf("verified %u reconnected %u\n", count, reconnected);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    char line[64];
    unsigned count = argc == 3 ? (unsigned)strtoul(argv[2], NULL, 10) : 0;
    if (count == 0) {
        fputs("usage: vhost_fleet SOCKET_PREFIX COUNT\n", stderr);
        return 2;
    }
    descriptors_reserve((int)count * DESCRIPTORS_PER_DISK);
    struct disk *disks = memory_new(count * sizeof(*disks));
    for (unsigned i = 0; i < count; i++)
        connect_disk(&disks[i], argv[1], i + 1);
    for (unsigned round = 0; fgets(line, sizeof(line), stdin) != NULL; round++)
        run_round(disks, count, round);
    for (unsigned i = 0; i < count; i++)
        front_close(disks[i].front);
    free(disks);
    return 0;
}
