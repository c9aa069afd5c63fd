// SPDX-License-Identifier: Apache-2.0
// A file gets longer pieces while it is in use: one window of it (fs/files/file_defragment.h). Its
// lock goes after each MiB, so that whoever waits for it gets his turn.
#include <errno.h>

#include "fs/data/file_inline.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_defragment.h"
#include "fs/files/file_size.h"
#include "fs/files/inode_table.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/operations/operation_private.h"
#include "fs/structures/extent_map.h"
#include "fs/volume/volume.h"

static int check_file(struct inode *inode, const struct open_inode *open)
{
    if (!inode_is_regular(inode))
        return -EINVAL;
    if (intent_flag_is_foreign(open, inode))
        return -ETXTBSY;
    return open_inode_is_shut_out(open, inode) ? -EBUSY : file_size_settle(inode);
}

int operation_step_file(struct volume *volume, uint64_t number, operation_step *run, void *context)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    struct open_inode *open = open_inode_find(volume, number);
    result = check_file(&inode, open);
    if (result == 0)
        result = run(&inode, open, context);
    live_inode_release(&inode, &set);
    return result;
}

static int plan(struct inode *inode, struct open_inode *open, void *window)
{
    int result = open_inode_flush(open, inode);
    if (result == 0)
        result = copy_on_write_return_all(open, inode);
    return result != 0 ? result : file_defragment_plan(inode, window);
}

static int end(struct inode *inode, struct open_inode *open, void *window)
{
    (void)window;
    return copy_on_write_return_all(open, inode);
}

static int move(struct inode *inode, struct open_inode *open, void *window)
{
    return file_defragment_move(inode, open, window);
}

int operation_defragment(struct volume *volume, uint64_t inode, uint64_t *offset)
{
    struct defragment_window window = {.at = *offset / BLOCK_BYTES};
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = operation_step_file(volume, inode, plan, &window);
    if (result != 0 || window.at == window.end) {
        *offset = window.at * BLOCK_BYTES;
        return result;
    }
    while (result == 0 && window.at < window.end)
        result = operation_step_file(volume, inode, move, &window);
    int end_result = operation_step_file(volume, inode, end, &window);
    *offset = window.at * BLOCK_BYTES;
    return result != 0 ? result : end_result;
}
