// SPDX-License-Identifier: Apache-2.0
#include "fs/data/data_io.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/volume/volume.h"

struct transfer {
    struct scheduler *scheduler;
    struct coroutine *waiter; // set while it waits
    size_t in_flight;
    int result;
};

static void piece_completed(struct block_request *request, int result)
{
    struct transfer *transfer = request->context;
    if (result != 0 && transfer->result == 0)
        transfer->result = result;
    if (--transfer->in_flight == 0 && transfer->waiter != NULL)
        coroutine_wake(transfer->scheduler, transfer->waiter);
}

static int transfer_all(struct volume *volume, enum block_operation operation,
                        const struct data_piece *pieces, size_t count, bool is_impatient)
{
    struct transfer transfer = {.scheduler = volume->scheduler, .in_flight = count};
    struct block_request *requests = memory_new((count + 1) * sizeof(*requests));
    for (size_t i = 0; i < count; i++) {
        requests[i] = (struct block_request){
            .operation = operation,
            .offset = pieces[i].volume_block * BLOCK_BYTES,
            .length = pieces[i].block_count * BLOCK_BYTES,
            .buffer = pieces[i].buffer,
            .is_impatient = is_impatient,
            .complete = piece_completed,
            .context = &transfer,
        };
        block_device_submit(volume->device, &requests[i]);
    }
    if (transfer.in_flight > 0) {
        transfer.waiter = coroutine_current(volume->scheduler);
        coroutine_wait(volume->scheduler);
    }
    free(requests);
    return transfer.result;
}

int data_io_read(struct volume *volume, const struct data_piece *pieces, size_t count)
{
    return transfer_all(volume, BLOCK_READ, pieces, count, false);
}

int data_io_write(struct volume *volume, const struct data_piece *pieces, size_t count)
{
    return transfer_all(volume, BLOCK_WRITE, pieces, count, false);
}

int data_io_write_impatiently(struct volume *volume, const struct data_piece *pieces, size_t count)
{
    return transfer_all(volume, BLOCK_WRITE, pieces, count, true);
}

int data_io_zero(struct volume *volume, uint64_t volume_block, uint64_t block_count)
{
    enum { PIECE_BLOCKS = 256 };
    if (volume->device->makes_zeros) {
        struct data_piece all = {volume_block, block_count, NULL};
        return transfer_all(volume, BLOCK_ZERO, &all, 1, false);
    }
    size_t count = (size_t)((block_count + PIECE_BLOCKS - 1) / PIECE_BLOCKS);
    struct data_piece *pieces = memory_new((count + 1) * sizeof(*pieces));
    void *zeroes = block_buffer_new(PIECE_BLOCKS * BLOCK_BYTES);
    for (size_t i = 0; i < count; i++) {
        uint64_t begin = i * PIECE_BLOCKS, left = block_count - begin;
        pieces[i] = (struct data_piece){volume_block + begin,
                                        left < PIECE_BLOCKS ? left : PIECE_BLOCKS, zeroes};
    }
    int result = data_io_write(volume, pieces, count);
    free(zeroes);
    free(pieces);
    return result;
}
