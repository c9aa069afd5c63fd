// SPDX-License-Identifier: Apache-2.0
// An exported file that is a VHD or VHDX image: what the core does of its requests, through the
// library in vhd/. Lanes move the data of blocks that are in the file (export_queue.h, `map`); here
// comes the rest: new blocks, what a parent has, flushes and discards.
//
//     request ──► in place, or read without a sector bitmap? ──► at once, beside the others
//                     │ no
//                     └─► one at a time: the library takes one caller
//
// A block that is new is named in the image's table, in the order of rule 38, before the guest
// hears that it is written. All on the core's thread, in coroutines, but where it says otherwise.
#pragma once

#include <stdint.h>

#include "fs/export/export_file.h"
#include "fs/export/export_format.h"

struct export_disk;
struct export_image;
struct export_request;

struct export_image_config {
    struct volume *volume;
    struct range_locks *range_locks; // NULL: there is nobody else
    struct io_buffers *buffers;
    struct export_disk *disk;  // hears what of it lanes may serve
    enum export_format format; // not raw
    struct export_opened opened;
    const struct export_parents *known_parents; // as in struct export_opener
    struct export_parents *found_parents;
};

// 0 with the size of the guest's disk in config->disk; or an error, with a sentence in `why`.
int export_image_open(const struct export_image_config *config, struct export_image **image,
                      struct text *why);
enum export_image_use {
    EXPORT_IMAGE_SERVED,
    EXPORT_IMAGE_CHAIN,   // measured, and checked with its parents
    EXPORT_IMAGE_HEADERS, // measured while another node may be writing to it
};
// Only puts the size and sector size into config->disk. Takes no lock and writes nothing. Errors as
// export_image_open.
int export_image_measure(const struct export_image_config *config, enum export_image_use use,
                         struct text *why);
// No request is under way. What the guest wrote last is in the file as after a flush; its error.
// NULL is fine.
int export_image_close(struct export_image *image);

// The image's table names all blocks that were written. Any thread; and: sees to it.
bool export_image_is_settled(const struct export_image *image);
int export_image_settle(struct export_image *image);

// Bytes of a step, 0, or a negative error, as export_request.result.
int64_t export_image_run(struct export_image *image, const struct export_request *request);
