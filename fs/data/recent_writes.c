// SPDX-License-Identifier: Apache-2.0
#include "fs/data/recent_writes.h"

#include <string.h>

#include "base/block/block_device.h"

void recent_writes_add(struct recent_writes *writes, struct recent_write *write, uint64_t offset,
                       const uint8_t *data, uint64_t length)
{
    *write =
        (struct recent_write){.offset = offset, .length = length, .data = data, .is_added = true};
    TAILQ_INSERT_TAIL(writes, write, link);
}

void recent_writes_remove(struct recent_writes *writes, struct recent_write *write)
{
    if (write->is_added)
        TAILQ_REMOVE(writes, write, link);
    write->is_added = false;
}

uint8_t *recent_writes_apply(const struct recent_writes *writes, uint64_t offset,
                             const uint8_t *pages, size_t length)
{
    const struct recent_write *write;
    uint8_t *copy = NULL;
    TAILQ_FOREACH (write, writes, link) {
        uint64_t write_end = write->offset + write->length;
        uint64_t first = write->offset > offset ? write->offset : offset;
        uint64_t end = write_end < offset + length ? write_end : offset + length;
        if (first >= end)
            continue;
        if (copy == NULL) {
            copy = block_buffer_new((length + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES);
            memcpy(copy, pages, length);
        }
        if (write->data != NULL)
            memcpy(copy + (first - offset), write->data + (first - write->offset), end - first);
        else
            memset(copy + (first - offset), 0, end - first);
    }
    return copy;
}
