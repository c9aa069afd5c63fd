// SPDX-License-Identifier: Apache-2.0
#include "fs/looks/look_inode.h"

#include <errno.h>
#include <string.h>

#include "base/timespec.h"
#include "fs/data/file_inline.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_inode.h"
#include "fs/looks/look_wire.h"
#include "fs/structures/directory.h"
#include "fs/structures/xattr.h"
#include "fs/volume/volume.h"

static bool may_have_changed_pages(const struct inode *inode, const struct open_inode *open)
{
    return open != NULL &&
           page_loans_may_be_changed(&open->pages, inode->volume->locks, inode->number);
}

// Data in the inode, or in pages that the kernel has not written back, has no block. But tar(1) and
// others take a file without any for one hole, and store none of it.
static bool may_have_data_without_blocks(const struct inode *inode, const struct open_inode *open,
                                         off_t size)
{
    if (size == 0 || !inode_is_regular(inode))
        return false;
    return size <= TREE_VALUE_BYTES_MAX || may_have_changed_pages(inode, open);
}

// The other writers of a multi-writer file announce their times instead of storing them (rule 141).
static void overlay_other_writers(const struct inode *inode, struct stat *stat)
{
    uint64_t modified_ns = glimpses_modified_ns(inode->volume->glimpses, inode->number);
    struct timespec modified = timespec_from_ns(modified_ns);
    if (modified_ns != 0 && timespec_is_after(modified, stat->st_ctim))
        stat->st_mtim = stat->st_ctim = modified;
}

void operation_fill_attributes(const struct inode *inode, struct attributes *out)
{
    const struct open_inode *open = open_inode_find(inode->volume, inode->number);
    inode_get_attributes(inode, out);
    if (open != NULL)
        open_inode_overlay(open, out);
    overlay_other_writers(inode, &out->stat);
    if (out->stat.st_blocks == 0 && may_have_data_without_blocks(inode, open, out->stat.st_size))
        out->stat.st_blocks = 1;
}

static ssize_t answer_status(const struct inode *inode, struct glimpse_answer *answer)
{
    struct look_status status = {};
    struct look_status_wire wire;
    if (answer->room < sizeof(wire))
        return -ERANGE;
    operation_fill_attributes(inode, &status.attributes);
    inode_get_claim(inode, &status.claim);
    look_status_encode(&status, &wire);
    memcpy(answer->bytes, &wire, sizeof(wire));
    return sizeof(wire);
}

static ssize_t answer_name(struct inode *directory, const char *name, struct glimpse_answer *answer)
{
    struct directory_item item;
    int result = directory_lookup(directory, name, &item);
    return result != 0 ? result : (ssize_t)look_entry_encode(&item, answer->bytes, answer->room);
}

struct entries {
    struct glimpse_answer *answer;
    size_t length;
};

static bool add_entry(void *context, const struct directory_item *item)
{
    struct entries *entries = context;
    uint8_t *bytes = entries->answer->bytes;
    size_t length =
        look_entry_encode(item, bytes + entries->length, entries->answer->room - entries->length);
    entries->length += length;
    return length > 0;
}

static ssize_t answer_entries(struct inode *directory, uint64_t cursor,
                              struct glimpse_answer *answer)
{
    struct entries entries = {answer, 0};
    int result = directory_iterate(directory, cursor, add_entry, &entries);
    return result != 0 && result != -ENOENT ? result : (ssize_t)entries.length;
}

static ssize_t answer_content(struct inode *inode, struct glimpse_answer *answer)
{
    const struct open_inode *open = open_inode_find(inode->volume, inode->number);
    if (!inode_is_regular(inode))
        return -EINVAL;
    uint64_t size = inode_size(inode);
    if (size > answer->room)
        return -EFBIG;
    if (open_inode_size(open, inode) != size || may_have_changed_pages(inode, open))
        return -EAGAIN;
    if (size == 0)
        return 0;
    int result = file_is_inline(inode);
    if (result != 1)
        return result == 0 ? -EAGAIN : result;
    result = file_inline_read(inode, 0, answer->bytes, size);
    return result != 0 ? result : (ssize_t)size;
}

ssize_t look_inode_answer(struct inode *inode, const struct glimpse_question *question,
                          struct glimpse_answer *answer)
{
    answer->generation = inode_generation(inode);
    switch (question->kind) {
    case LOOK_STATUS:
        return answer_status(inode, answer);
    case LOOK_XATTR:
        return xattr_get(inode, question->name, answer->bytes, answer->room);
    case LOOK_XATTRS:
        return xattr_list(inode, question->argument != 0, answer->bytes, answer->room);
    case LOOK_NAME:
        return inode_is_directory(inode) ? answer_name(inode, question->name, answer) : -ENOTDIR;
    case LOOK_ENTRIES:
        return inode_is_directory(inode) ? answer_entries(inode, question->argument, answer)
                                         : -ENOTDIR;
    case LOOK_LINK:
        return S_ISLNK(inode_mode(inode)) ? inode_get_inline(inode, answer->bytes, answer->room)
                                          : -EINVAL;
    case LOOK_CONTENT:
        return answer_content(inode, answer);
    default:
        return GLIMPSE_DECLINED;
    }
}
