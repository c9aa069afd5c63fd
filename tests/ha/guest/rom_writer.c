// SPDX-License-Identifier: Apache-2.0
// What the ledger guest (writer.h) needs in a ROM: the first virtio disk, and the serial port.
#include <linux/virtio_blk.h>
#include <linux/virtio_ids.h>

#include "tests/ha/guest/board.h"
#include "tests/ha/guest/writer.h"
#include "tests/payload/payload.h"

static void request(uint32_t type, uint64_t position, const void *sector)
{
    static struct virtio_blk_outhdr header;
    static volatile uint8_t status;
    struct queue *queue = virtio_find(VIRTIO_ID_BLOCK)->queues;
    unsigned count = 0;
    header = (struct virtio_blk_outhdr){.type = type, .sector = position};
    status = VIRTIO_BLK_S_UNSUPP;
    queue_put(queue, count++, &header, sizeof(header), VRING_DESC_F_NEXT);
    if (type != VIRTIO_BLK_T_FLUSH)
        queue_put(queue, count++, sector, LEDGER_SECTOR_BYTES,
                  VRING_DESC_F_NEXT | (type == VIRTIO_BLK_T_IN ? VRING_DESC_F_WRITE : 0));
    queue_put(queue, count, &status, 1, VRING_DESC_F_WRITE);
    queue_submit(queue);
    queue_wait(queue);
    if (status != VIRTIO_BLK_S_OK) {
        say("error: a request has failed\n");
        board_hang();
    }
}

void writer_read(uint64_t position, void *sector)
{
    request(VIRTIO_BLK_T_IN, position, sector);
}

void writer_write(uint64_t position, const void *sector)
{
    request(VIRTIO_BLK_T_OUT, position, sector);
    request(VIRTIO_BLK_T_FLUSH, 0, sector);
}

void writer_print(const char *text)
{
    say(text);
}

void writer_hang(void)
{
    board_hang();
}
