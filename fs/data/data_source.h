// SPDX-License-Identifier: Apache-2.0
// The data of a write whose buffer has not been filled yet. Whole blocks can go from the sender's
// memory to the LUN without passing that buffer. Both functions may wait.
#pragma once

#include <stdbool.h>

#include "fs/data/data_io.h"

struct data_source {
    // Fills the buffer, unless it is filled. 0 or an error.
    int (*load)(struct data_source *source);
    // Writes what these adjacent parts of the buffer would hold. False: it has not, or not all of
    // it.
    bool (*send)(struct data_source *source, const struct data_piece *pieces, size_t count);
};

// `source` may be NULL: the buffer is filled.
static inline int data_source_load(struct data_source *source)
{
    return source != NULL ? source->load(source) : 0;
}

// data_io_write of adjacent parts of the buffer. Afterwards that is filled if the volume has a
// volatile cache.
int data_source_write(struct data_source *source, struct volume *volume,
                      const struct data_piece *pieces, size_t count);
