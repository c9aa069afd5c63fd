// SPDX-License-Identifier: Apache-2.0
// Where lunfs qualify writes. All of it was read as zeroes before, and is zeroes again afterwards.
//
//   0       2 MiB   3 MiB    4 MiB                                far blocks: FAR_BASE + 2^n,
//   │ never │ board │ shared │ host 1 │ ... │ host 16 │ page area  and the LUN's last block
#pragma once

#include <stdint.h>

#include "fs/probe/qualify_mark.h"

enum {
    QUALIFY_HOSTS_MAX = 16,
    MIB = 1 << 20,
    LUN_BYTES_MIN = 64 * MIB,

    CONTESTED_OFFSET = 3 * MIB, // a sector that all hosts write
    FAR_BASE = CONTESTED_OFFSET + BLOCK_BYTES,
    ADJACENT_OFFSET = CONTESTED_OFFSET + MIB / 2, // a sector for each host
    FAR_BLOCKS_MAX = 40,
    PAGE_BYTES_MAX = 256 * MIB, // of an array; all of one is written several times

    // A host's region has a part for large transfers, and then single blocks.
    REGIONS_OFFSET = 4 * MIB,
    BULK_BYTES = 2 * MIB,
    SINGLE_BLOCKS = 256,
    REGION_BYTES = BULK_BYTES + SINGLE_BLOCKS * BLOCK_BYTES,
};

static inline uint64_t region_offset(unsigned rank)
{
    return REGIONS_OFFSET + (uint64_t)rank * REGION_BYTES;
}

static inline uint64_t single_offset(unsigned rank, uint64_t index)
{
    return region_offset(rank) + BULK_BYTES + index % SINGLE_BLOCKS * BLOCK_BYTES;
}

// Whole MiB around one page of a thin array. The gap covers the page and a block more on each side.
struct page_area {
    uint64_t begin, gap_begin, gap_end, end;
};

// All zero if a page is no larger than a block, or is too large for the test or for the LUN.
static inline struct page_area page_area_of(uint64_t lun_bytes, uint64_t page_bytes,
                                            uint64_t page_offset)
{
    if (page_bytes <= BLOCK_BYTES || page_bytes > PAGE_BYTES_MAX)
        return (struct page_area){};
    uint64_t first = region_offset(QUALIFY_HOSTS_MAX) + MIB;
    uint64_t page = (first + page_bytes - 1) / page_bytes * page_bytes + page_offset % page_bytes;
    struct page_area area = {
        .gap_begin = (page / BLOCK_BYTES - 1) * BLOCK_BYTES,
        .gap_end = ((page + page_bytes + BLOCK_BYTES - 1) / BLOCK_BYTES + 1) * BLOCK_BYTES,
    };
    area.begin = (area.gap_begin - BLOCK_BYTES) / MIB * MIB;
    area.end = (area.gap_end / MIB + 1) * MIB;
    return area.end <= lun_bytes ? area : (struct page_area){};
}

// Returns their number. A target that drops a bit of the address maps one of them to the first.
static inline unsigned far_offsets(uint64_t lun_bytes, uint64_t offsets[FAR_BLOCKS_MAX])
{
    uint64_t last = (lun_bytes / BLOCK_BYTES - 1) * BLOCK_BYTES;
    unsigned count = 0;
    offsets[count++] = FAR_BASE;
    for (uint64_t bit = LUN_BYTES_MIN; FAR_BASE + bit < last; bit *= 2)
        offsets[count++] = FAR_BASE + bit;
    offsets[count++] = last;
    return count;
}
