// SPDX-License-Identifier: Apache-2.0
// How a program reads the written extents of a file that it has open for reading:
//
//   ioctl(file, LUNFS_IOC_MAP, &page);     again and again, until page.offset is LUNFS_MAP_END
//
// One request reads a few leaves of the map, and may return no extent. Errors: EBADF, EINVAL (no
// such token), EIO.
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

enum {
    LUNFS_EXTENT_SHARED = 1u << 0, // other files may have these blocks too
    // No extent, but a range in which `other` has the same extents and holes. It has no place.
    LUNFS_EXTENT_COMMON = 1u << 1,
};

struct lunfs_extent {
    uint64_t offset, end; // in the file, bytes
    uint64_t place;       // on the volume
    uint64_t flags;
};

enum { LUNFS_MAP_EXTENTS_MAX = 500 }; // an ioctl carries less than 16 KiB
#define LUNFS_MAP_END UINT64_MAX

struct lunfs_map_page {
    uint64_t offset; // in: where to begin; out: how far the answer reaches
    uint64_t other;  // in: 0, or the token of a file to compare with (fs/protocol/clone_request.h)
    uint64_t size;   // out: of the file
    uint64_t count;  // out
    struct lunfs_extent extents[LUNFS_MAP_EXTENTS_MAX];
};

#define LUNFS_IOC_MAP _IOWR(0xec, 9, struct lunfs_map_page)
