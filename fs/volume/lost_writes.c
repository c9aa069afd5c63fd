// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/lost_writes.h"

#include <stddef.h>
#include <sys/param.h>

static struct lost_file *find(struct lost_writes *losses, uint64_t inode, uint64_t generation)
{
    for (uint32_t i = 0; i < MIN(losses->count, LOST_FILES_MAX); i++) {
        if (losses->files[i].inode == inode && losses->files[i].generation == generation)
            return &losses->files[i];
    }
    return NULL;
}

void lost_writes_add(struct lost_writes *losses, uint64_t inode, uint64_t generation)
{
    losses->is_unreported = true;
    if (inode != 0 && find(losses, inode, generation) == NULL)
        losses->files[losses->count++ % LOST_FILES_MAX] = (struct lost_file){inode, generation};
}

bool lost_writes_take_file(struct lost_writes *losses, uint64_t inode, uint64_t generation)
{
    struct lost_file *file = find(losses, inode, generation);
    if (file != NULL)
        file->inode = 0;
    return file != NULL;
}

bool lost_writes_take_any(struct lost_writes *losses)
{
    const bool is_unreported = losses->is_unreported;
    losses->is_unreported = false;
    return is_unreported;
}
