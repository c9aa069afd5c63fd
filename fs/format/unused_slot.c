// SPDX-License-Identifier: Apache-2.0
#include "fs/format/unused_slot.h"

#include <stdlib.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "journal/header.h"

// Formatting writes each copy once. Opening writes both again before the first record.
int unused_slot_prove(struct block_device *device, struct scheduler *scheduler,
                      const struct geometry *geometry, uint32_t slot)
{
    CLEANUP_FREE struct journal_header_disk *copies =
        block_buffer_new((size_t)JOURNAL_HEADER_COPIES * BLOCK_BYTES);
    uint64_t first = geometry_journal_block(geometry, slot);
    int result = medium_read(device, scheduler, first, JOURNAL_HEADER_COPIES, copies, NULL);
    if (result != 0 && result != -ERROR_BLOCK_UNREADABLE)
        return result;
    result = -ERROR_SLOT_UNREADABLE;
    for (uint32_t i = 0; i < JOURNAL_HEADER_COPIES; i++) {
        const struct block_expectation expected = {.format_id = geometry->format_id,
                                                   .address = first + i,
                                                   .owner = slot,
                                                   .type = BLOCK_TYPE_JOURNAL_HEADER};
        if (format_block_verify(&copies[i], &expected) != 0)
            continue;
        if (le64_get(copies[i].generation) > JOURNAL_HEADER_COPIES)
            return -ERROR_SLOT_UNREADABLE;
        result = 0;
    }
    return result;
}
