// SPDX-License-Identifier: Apache-2.0
// The seam between disk images and whatever keeps their files: a file of the host
// (file_posix.c), a file of a lunfs volume, memory that loses its power
// (tests/sim/image/cut_file.c).
//
// Offsets and lengths are bytes, of any alignment. A call returns 0 or a negative error and may
// suspend the coroutine that made it. What a write changed is durable after the next flush that
// began after it; until then each 512-byte sector of it may be there or not after a power cut.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { VHD_FILE_SECTOR_BYTES = 512 }; // a write of one such sector is there or not, never in part

struct vhd_file;

struct vhd_file_operations {
    int (*read)(struct vhd_file *file, uint64_t offset, void *buffer, size_t length);
    int (*write)(struct vhd_file *file, uint64_t offset, const void *buffer, size_t length);
    // The range reads as zeroes; its space is given back where the file system can do that.
    int (*zero)(struct vhd_file *file, uint64_t offset, uint64_t length);
    // Cuts the file off or makes it longer; what is new reads as zeroes.
    int (*resize)(struct vhd_file *file, uint64_t bytes);
    int (*flush)(struct vhd_file *file);
    // The first range at or behind `offset` that is no hole; begin = end = the file's size if there
    // is none. NULL for a file that cannot tell: all is data.
    int (*find_data)(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end);
    // Has `to` share the range's extents; NULL or -EOPNOTSUPP: they cannot, copy the bytes.
    int (*share)(struct vhd_file *file, uint64_t offset, struct vhd_file *to, uint64_t to_offset,
                 uint64_t length);
    void (*close)(struct vhd_file *file);
};

struct vhd_file {
    const struct vhd_file_operations *operations;
    uint64_t size_bytes;  // kept by the calls below
    int64_t modified_s;   // when it was last written, seconds since 1970; before we opened it
    uint64_t identity[2]; // the same for two openings of one file, and for no other
    const struct vhd_file *viewed; // the opened file that this is a view of; NULL: it is that file
    bool is_read_only;
    bool keeps_time; // when it is closed, it was not changed for those who go by modified_s
    char name[256];  // for messages
};

// The calls assert what the contract says of our side. A read that leaves the file is an error of
// the image that led there: -ERROR_IMAGE_BLOCK.
int vhd_file_read(struct vhd_file *file, uint64_t offset, void *buffer, size_t length);
int vhd_file_write(struct vhd_file *file, uint64_t offset, const void *buffer, size_t length);
int vhd_file_zero(struct vhd_file *file, uint64_t offset, uint64_t length);
int vhd_file_resize(struct vhd_file *file, uint64_t bytes);
int vhd_file_flush(struct vhd_file *file);
int vhd_file_find_data(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end);
int vhd_file_share(struct vhd_file *file, uint64_t offset, struct vhd_file *to, uint64_t to_offset,
                   uint64_t length);
void vhd_file_close(struct vhd_file *file); // NULL is fine
