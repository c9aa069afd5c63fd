// SPDX-License-Identifier: Apache-2.0
#include "fs/data/data_source.h"

#include "fs/volume/volume.h"

// A checksum needs a private copy. The array may also have turned its cache on during the transfer.
int data_source_write(struct data_source *source, struct volume *volume,
                      const struct data_piece *pieces, size_t count)
{
    if (source != NULL && !volume->device->has_volatile_cache &&
        source->send(source, pieces, count) && !volume->device->has_volatile_cache)
        return 0;
    int result = data_source_load(source);
    return result != 0 ? result : data_io_write(volume, pieces, count);
}
