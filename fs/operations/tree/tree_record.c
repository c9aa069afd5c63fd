// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/tree/tree_record.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/operations/operation_private.h"
#include "fs/protocol/copying/left_out.h"
#include "fs/structures/xattr.h"
#include "fs/volume/volume.h"

// An entry's share of the daemon's memory. Most of it is for the locks of the file and its clone.
enum { ENTRY_BYTES = 2048, LISTED_AT_ONCE = 256 };

static int charge(struct tree_record *record)
{
    const struct tree_clone_request *request = record->request;
    uint64_t bytes = (uint64_t)record->count * ENTRY_BYTES + record->capacity_bytes;
    if (bytes <= record->charged_bytes)
        return 0;
    *request->used_bytes += bytes - record->charged_bytes;
    record->charged_bytes = bytes;
    bool fits = *request->used_bytes <= request->memory_bytes_max && record->count < INT32_MAX;
    return fits ? 0 : -ENOMEM;
}

// The offset of a copy.
static size_t store(struct tree_record *record, const void *bytes, size_t length)
{
    size_t offset = record->used_bytes;
    if (offset + length > record->capacity_bytes) {
        record->capacity_bytes = MAX(2 * record->capacity_bytes, offset + length);
        record->bytes = memory_resize(record->bytes, record->capacity_bytes, 1);
    }
    memcpy(record->bytes + offset, bytes, length);
    record->used_bytes += length;
    return offset;
}

static void append(struct tree_record *record, struct tree_entry entry, const char *name)
{
    if (record->count == record->capacity) {
        record->capacity = MAX(2 * record->capacity, 16);
        record->entries = memory_resize(record->entries, record->capacity, sizeof(entry));
    }
    entry.name = store(record, name, strlen(name) + 1);
    entry.first = (uint32_t)record->count;
    record->entries[record->count++] = entry;
}

void tree_record_begin(struct tree_record *record, struct tree_inode top)
{
    record->count = record->used_bytes = record->last_xattrs = record->last_xattrs_end = 0;
    append(record, (struct tree_entry){.source = top, .mode = S_IFDIR}, "");
}

void tree_record_deinit(struct tree_record *record)
{
    *record->request->used_bytes -= record->charged_bytes;
    free(record->entries);
    free(record->bytes);
}

// --- names ---------------------------------------------------------------------------------------

struct listing {
    struct tree_record *record;
    uint32_t parent;
    uint64_t cursor;
    unsigned count; // since the last pause
    bool is_beside_vm;
};

static bool is_left_out(const struct listing *listing, const struct directory_item *item)
{
    const struct tree_clone_request *request = listing->record->request;
    if (item->inode == request->to)
        return true;
    return !request->is_verbatim &&
           (left_out_is_reserved(item->name) ||
            (item->type == DT_REG &&
             left_out_is_of_storage_move(item->name, listing->is_beside_vm)));
}

static bool add_item(void *context, const struct directory_item *item)
{
    struct listing *listing = context;
    if (listing->count == LISTED_AT_ONCE)
        return false;
    listing->count++;
    listing->cursor = item->cursor;
    struct tree_entry entry = {.source = {item->inode, item->generation},
                               .parent = listing->parent,
                               .mode = DTTOIF((uint32_t)item->type)};
    if (!is_left_out(listing, item))
        append(listing->record, entry, item->name);
    return true;
}

int tree_record_list(struct tree_record *record, size_t index, struct inode *directory)
{
    struct directory_item item;
    int result = directory_lookup(directory, LEFT_OUT_VM_RECORD, &item);
    if (result != 0 && result != -ENOENT)
        return result;
    struct listing listing = {record, (uint32_t)index, DIRECTORY_CURSOR_DOTDOT,
                              .is_beside_vm = result == 0};
    for (;; coroutine_pause(directory->volume->scheduler)) {
        listing.count = 0;
        result = directory_iterate(directory, listing.cursor, add_item, &listing);
        if (result == 0)
            result = charge(record);
        if (result != 0 || listing.count < LISTED_AT_ONCE)
            return result;
    }
}

// --- attributes ----------------------------------------------------------------------------------

static int store_xattr(struct tree_record *record, struct inode *inode, const char *name)
{
    CLEANUP_FREE char *value = memory_resize(NULL, XATTR_VALUE_BYTES_MAX, 1);
    ssize_t size = xattr_get(inode, name, value, XATTR_VALUE_BYTES_MAX);
    if (size < 0)
        return (int)size;
    store(record, name, strlen(name) + 1);
    store(record, &(uint32_t){(uint32_t)size}, sizeof(uint32_t));
    store(record, value, (size_t)size);
    return charge(record);
}

struct tree_xattr tree_record_next_xattr(const struct tree_record *record, size_t *offset)
{
    uint32_t size;
    const char *name = record->bytes + *offset, *behind = name + strlen(name) + 1;
    memcpy(&size, behind, sizeof(size));
    *offset = (size_t)(behind - record->bytes) + sizeof(size) + size;
    return (struct tree_xattr){name, behind + sizeof(size), size};
}

// Most files of a tree have the same ACL or security label, if any.
static void share_or_keep(struct tree_record *record, size_t begin)
{
    size_t length = record->used_bytes - begin;
    if (length == record->last_xattrs_end - record->last_xattrs &&
        memcmp(record->bytes + begin, record->bytes + record->last_xattrs, length) == 0) {
        record->used_bytes = begin;
    } else {
        record->last_xattrs = begin;
        record->last_xattrs_end = record->used_bytes;
    }
}

static int store_xattrs(struct tree_record *record, struct tree_entry *entry, struct inode *inode)
{
    ssize_t size = xattr_list(inode, true, NULL, 0);
    if (size <= 0)
        return (int)size;
    CLEANUP_FREE char *names = memory_resize(NULL, (size_t)size, 1);
    size_t begin = record->used_bytes;
    size = xattr_list(inode, true, names, (size_t)size);
    int result = size < 0 ? (int)size : 0;
    for (const char *name = names; result == 0 && name < names + size; name += strlen(name) + 1)
        result = left_out_is_attribute(name) ? 0 : store_xattr(record, inode, name);
    share_or_keep(record, begin);
    entry->xattrs = record->last_xattrs;
    entry->xattrs_end = record->last_xattrs_end;
    return result;
}

static int store_target(struct tree_record *record, struct tree_entry *entry, struct inode *inode)
{
    char target[INODE_INLINE_BYTES_MAX + 1];
    int length = inode_get_inline(inode, target, INODE_INLINE_BYTES_MAX);
    if (length < 0)
        return length;
    length = MIN(length, INODE_INLINE_BYTES_MAX);
    target[length] = '\0';
    entry->target = store(record, target, (size_t)length + 1);
    return charge(record);
}

int tree_record_describe(struct tree_record *record, size_t index, struct inode *inode)
{
    struct tree_entry *entry = &record->entries[index];
    struct attributes now;
    operation_fill_attributes(inode, &now);
    if (now.generation != entry->source.generation || ((now.stat.st_mode ^ entry->mode) & S_IFMT))
        return cache_report_damage(inode->volume->cache, -ERROR_CORRUPT_DIRECTORY,
                                   "directory %llu: its entry for inode %llu does not match it",
                                   (unsigned long long)record->entries[entry->parent].source.number,
                                   (unsigned long long)inode->number);
    entry->mode = now.stat.st_mode;
    entry->uid = now.stat.st_uid;
    entry->gid = now.stat.st_gid;
    entry->rdev = now.stat.st_rdev;
    entry->accessed = now.stat.st_atim;
    entry->modified = now.stat.st_mtim;
    int result = S_ISLNK(entry->mode) ? store_target(record, entry, inode) : 0;
    return result != 0 || now.xattr_count == 0 ? result : store_xattrs(record, entry, inode);
}
