// SPDX-License-Identifier: Apache-2.0
// Memory: each page counts the sweeps, so each equals the one before it but at one edge. A count of
// 0 makes a page of zeroes again.
//
// Disks: record N, from 1 on, is written to block N % BLOCKS of each disk as three words: block, N,
// and their sum with SALT. What stands there before must be record N - BLOCKS. It is read into
// pages that only the device writes to, which are looked at again before their next turn.
#include <linux/virtio_blk.h>

#include "tests/payload/payload.h"

enum { PAGES_AT = 16 << 20, PAGES_A_STEP = 16, COUNTS = 251 };
enum { BLOCKS = 64, SALT = 0x6c756e66, SECTOR = 512 };

struct record {
    uint64_t block, number, sum;
} __attribute__((aligned(PAGE)));

struct patterns patterns;

static void sweep(void)
{
    static uint64_t next;
    uint64_t count = patterns.sweeps % COUNTS, raised = (count + 1) % COUNTS;
    for (unsigned i = 0; i < PAGES_A_STEP && next < patterns.page_count; i++, next++) {
        volatile uint64_t *page = (void *)(uintptr_t)(PAGES_AT + next * PAGE);
        if (*page != count)
            wrong("page ", next);
        *page = raised;
    }
    if (next == patterns.page_count) {
        next = 0;
        patterns.sweeps++;
    }
}

static void transfer(struct device *disk, uint32_t type, uint64_t block,
                     volatile struct record *record)
{
    static struct virtio_blk_outhdr header;
    static volatile uint8_t status;
    struct queue *queue = &disk->queues[0];
    uint64_t begun_ns = clock_ns();
    header = (struct virtio_blk_outhdr){.type = type, .sector = block * (PAGE / SECTOR)};
    status = VIRTIO_BLK_S_UNSUPP;
    queue_put(queue, 0, &header, sizeof(header), VRING_DESC_F_NEXT);
    queue_put(queue, 1, record, PAGE,
              VRING_DESC_F_NEXT | (type == VIRTIO_BLK_T_IN ? VRING_DESC_F_WRITE : 0));
    queue_put(queue, 2, &status, 1, VRING_DESC_F_WRITE);
    queue_submit(queue);
    queue_wait(queue);
    if (status != VIRTIO_BLK_S_OK)
        wrong("status ", status);
    uint64_t took_ns = clock_ns() - begun_ns;
    patterns.longest_io_ns = took_ns > patterns.longest_io_ns ? took_ns : patterns.longest_io_ns;
}

// Whether it is the one that was written `back` records before `number`, if there was one.
static bool is_record(const volatile struct record *record, uint64_t number, uint64_t back)
{
    return number <= back || (record->block == number % BLOCKS && record->number == number - back &&
                              record->sum == record->block + record->number + SALT);
}

static void write_record(void)
{
    static volatile struct record next, before[BLOCKS];
    uint64_t number = patterns.records + 1, block = number % BLOCKS;
    next.block = block;
    next.number = number;
    next.sum = block + number + SALT;
    if (!is_record(&before[block], number, 2 * BLOCKS))
        wrong("page that a disk has filled, at record ", number);
    for (struct device *disk = devices; disk < devices + SLOTS; disk++) {
        if (disk->id != VIRTIO_ID_BLOCK)
            continue;
        transfer(disk, VIRTIO_BLK_T_IN, block, &before[block]);
        if (!is_record(&before[block], number, BLOCKS))
            wrong("block, at record ", number);
        transfer(disk, VIRTIO_BLK_T_OUT, block, &next);
    }
    for (unsigned disk = 0; disk < ahci_disk_count; disk++) {
        ahci_transfer(disk, false, block, &before[block]);
        if (!is_record(&before[block], number, BLOCKS))
            wrong("AHCI block, at record ", number);
        ahci_transfer(disk, true, block, &next);
    }
    patterns.records = number;
}

void patterns_step(void)
{
    if (patterns.page_count > 0)
        sweep();
    if (patterns.writes)
        write_record();
}
