// SPDX-License-Identifier: Apache-2.0
#include "fs/files/open_file.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/check.h"
#include "fs/files/open_inode.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/volume/volume.h"

static bool can_write(int flags)
{
    return (flags & O_ACCMODE) != O_RDONLY;
}

static bool writes_directly(int flags)
{
    return can_write(flags) && (flags & O_DIRECT) != 0;
}

struct open_file *open_file_new(struct open_inode *inode, int flags)
{
    struct open_file *file = malloc(sizeof(*file));
    CHECK(file != NULL && inode->handles > 0);
    *file = (struct open_file){.inode = inode, .flags = O_RDONLY};
    open_file_set_flags(file, flags);
    return file;
}

struct open_inode *open_file_free(struct open_file *file)
{
    struct open_inode *inode = file->inode;
    open_file_set_flags(file, O_RDONLY);
    free(file);
    return inode;
}

struct pass *open_file_pass(struct open_file *file)
{
    return &file->inode->pass;
}

void open_file_set_flags(struct open_file *file, int flags)
{
    struct open_inode *open = file->inode;
    bool could_write = can_write(file->flags);
    open->direct_writers += writes_directly(flags);
    open->direct_writers -= writes_directly(file->flags);
    file->flags = flags;
    if (could_write == can_write(flags))
        return;
    if (could_write) {
        quota_writer_remove_handle(open->volume->quota, &open->quota_writer);
        glimpses_remove_writer(open->volume->glimpses, open->number);
        return;
    }
    quota_writer_add_handle(open->volume->quota, &open->quota_writer);
    glimpses_add_writer(open->volume->glimpses, open->number);
    if (open->keeps_claim)
        glimpses_announce(open->volume->glimpses, open->number, 0);
}
