// SPDX-License-Identifier: Apache-2.0
#include "fs/files/open_file.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/check.h"
#include "fs/files/open_inode.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/volume/volume.h"

struct open_file *open_file_new(struct open_inode *inode, int flags)
{
    struct open_file *file = malloc(sizeof(*file));
    CHECK(file != NULL && inode->handles > 0);
    *file = (struct open_file){.inode = inode, .flags = flags};
    file->is_writer = (flags & O_ACCMODE) != O_RDONLY;
    if (file->is_writer)
        glimpses_add_writer(inode->volume->glimpses, inode->number);
    return file;
}

struct open_inode *open_file_free(struct open_file *file)
{
    struct open_inode *inode = file->inode;
    if (file->is_writer)
        glimpses_remove_writer(inode->volume->glimpses, inode->number);
    free(file);
    return inode;
}

struct pass *open_file_pass(struct open_file *file)
{
    return &file->inode->pass;
}

void open_file_set_flags(struct open_file *file, int flags)
{
    file->flags = flags;
}
