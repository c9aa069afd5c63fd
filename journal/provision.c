// SPDX-License-Identifier: Apache-2.0
// Makes a thin LUN allocate a whole journal before it is used, so that commits and fsync do not
// depend on free space in the pool. mkfs does not, because most slots are never used.
#include <string.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "journal/state.h"

enum {
    PIECE_BLOCKS = 256,
    FILLER = 0x5a, // arrays store zeroes as holes
};

struct filling {
    struct block_request request; // first
    struct scheduler *scheduler;
    struct wait_queue completed;
    bool is_complete;
    int result;
};

static void on_complete(struct block_request *request, int result)
{
    struct filling *filling = (struct filling *)request;
    filling->result = result;
    filling->is_complete = true;
    wait_queue_wake_all(filling->scheduler, &filling->completed);
}

// Impatiently: a volume must mount while its pool is full, so that files can be deleted.
static int fill(const struct journal_config *config, uint32_t block, uint32_t count, void *buffer)
{
    struct filling filling = {
        .request = {.operation = BLOCK_WRITE,
                    .offset = (config->start_block + block) * BLOCK_BYTES,
                    .length = (size_t)count * BLOCK_BYTES,
                    .buffer = buffer,
                    .is_impatient = true,
                    .complete = on_complete},
        .scheduler = config->environment->scheduler,
    };
    wait_queue_init(&filling.completed);
    block_device_submit(config->device, &filling.request);
    while (!filling.is_complete)
        wait_queue_wait(filling.scheduler, &filling.completed);
    return filling.result;
}

static bool is_zero(const uint8_t *block)
{
    return block[0] == 0 && memcmp(block, block + 1, BLOCK_BYTES - 1) == 0;
}

// The ring is filled from its first block on, so its last block shows whether that is complete.
void journal_provision(const struct journal_config *config)
{
    CLEANUP_FREE uint8_t *buffer = block_buffer_new((size_t)PIECE_BLOCKS * BLOCK_BYTES);
    uint64_t last = config->start_block + config->block_count - 1;
    int result = medium_read(config->device, config->environment->scheduler, last, 1, buffer, NULL);
    if (result == 0 && !is_zero(buffer))
        return;
    if (result == -ERROR_BLOCK_UNREADABLE)
        result = 0;
    memset(buffer, FILLER, (size_t)PIECE_BLOCKS * BLOCK_BYTES);
    for (uint32_t block = JOURNAL_HEADER_COPIES; block < config->block_count && result == 0;
         block += PIECE_BLOCKS) {
        uint32_t left = config->block_count - block;
        result = fill(config, block, left < PIECE_BLOCKS ? left : PIECE_BLOCKS, buffer);
    }
    if (result != 0)
        log_warning(config->log, "%s: cannot allocate the journal of slot %u in advance: %s",
                    config->device->name, config->slot, error_text(result));
}
