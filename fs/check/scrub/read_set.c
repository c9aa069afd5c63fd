// SPDX-License-Identifier: Apache-2.0
#include "fs/check/scrub/read_set.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/siphash.h"
#include "fs/format/format.h"

void read_set_deinit(struct read_set *set)
{
    free(set->entries);
    *set = (struct read_set){.count = 0};
}

// A guest that overwrites its disk in place raises the inode's version, but changes only its times.
static uint64_t stamp_of(const struct inode_disk *disk)
{
    static const uint8_t key[16];
    if (le16_get(disk->header.type) != BLOCK_TYPE_INODE || !S_ISREG(le32_get(disk->mode)))
        return siphash24(key, &disk->header, sizeof(disk->header));
    const uint8_t *bytes = (const uint8_t *)disk;
    size_t first = sizeof(disk->header), times = offsetof(struct inode_disk, accessed),
           rest = offsetof(struct inode_disk, created);
    return siphash24(key, bytes + first, times - first) +
           siphash24(key, bytes + rest, BLOCK_BYTES - rest);
}

void read_set_add(struct read_set *set, uint64_t block, const void *bytes)
{
    uint64_t stamp = stamp_of(bytes);
    if (set->count == set->capacity) {
        set->capacity += set->capacity / 8 + 3;
        set->entries = memory_resize(set->entries, set->capacity, sizeof(*set->entries));
    }
    set->entries[set->count++] = block << 16 | (uint16_t)stamp;
    set->sum += stamp;
}

// A block that is none of the object's any more may hold anything. Then one above it has changed.
bool read_set_is_unchanged(const struct read_set *set,
                           int (*read)(void *context, uint64_t block, void *bytes), void *context)
{
    struct inode_disk disk;
    uint64_t sum = 0;
    for (size_t i = 0; i < set->count; i++) {
        if (read(context, set->entries[i] >> 16, &disk) != 0)
            return false;
        uint64_t stamp = stamp_of(&disk);
        if ((uint16_t)stamp != (uint16_t)set->entries[i])
            return false;
        sum += stamp;
    }
    return sum == set->sum;
}
