// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/image/cut_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/text.h"

struct cut_file {
    struct vhd_file file; // first
    struct cut_disk *disk;
};

// --- the disk --------------------------------------------------------------------------------

void cut_disk_init(struct cut_disk *disk)
{
    *disk = (struct cut_disk){.size_count = 1};
    disk_pages_init(&disk->pages, VHD_FILE_SECTOR_BYTES, true);
}

void cut_disk_deinit(struct cut_disk *disk)
{
    disk_pages_deinit(&disk->pages);
}

void cut_disk_copy(const struct cut_disk *disk, struct cut_disk *copy, struct random *random)
{
    cut_disk_init(copy);
    disk_pages_copy(&disk->pages, &copy->pages, random);
    copy->size_bytes =
        random == NULL ? disk->size_bytes : disk->sizes[random_below(random, disk->size_count)];
    copy->sizes[0] = copy->size_bytes;
    copy->most_bytes = disk->most_bytes;
    if (copy->most_bytes > copy->size_bytes)
        disk_pages_write(&copy->pages, copy->size_bytes, NULL, copy->most_bytes - copy->size_bytes);
    disk_pages_flush(&copy->pages, UINT64_MAX);
}

static void set_size(struct cut_disk *disk, uint64_t bytes)
{
    if (bytes == disk->size_bytes)
        return;
    disk->size_bytes = bytes;
    if (bytes > disk->most_bytes)
        disk->most_bytes = bytes;
    if (disk->size_count == CUT_SIZES_MAX) // the one in the middle is forgotten
        memmove(disk->sizes + CUT_SIZES_MAX / 2, disk->sizes + CUT_SIZES_MAX / 2 + 1,
                (CUT_SIZES_MAX - CUT_SIZES_MAX / 2 - 1) * sizeof(disk->sizes[0]));
    else
        disk->size_count++;
    disk->sizes[disk->size_count - 1] = bytes;
}

static int end_change(struct cut_disk *disk)
{
    disk->changes++;
    if (disk->hook != NULL)
        disk->hook(disk->context);
    return 0;
}

// --- the file --------------------------------------------------------------------------------

static struct cut_disk *disk_of(struct vhd_file *file)
{
    return ((struct cut_file *)file)->disk;
}

static int read_file(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    disk_pages_read(&disk_of(file)->pages, offset, buffer, length);
    return 0;
}

static int write_file(struct vhd_file *file, uint64_t offset, const void *buffer, size_t length)
{
    struct cut_disk *disk = disk_of(file);
    if (disk->failure != 0)
        return disk->failure;
    if (disk->is_full)
        return -ENOSPC;
    disk_pages_write(&disk->pages, offset, buffer, length);
    if (offset + length > disk->size_bytes)
        set_size(disk, offset + length);
    return end_change(disk);
}

static int zero_file(struct vhd_file *file, uint64_t offset, uint64_t length)
{
    struct cut_disk *disk = disk_of(file);
    if (disk->failure != 0)
        return disk->failure;
    disk_pages_write(&disk->pages, offset, NULL, length);
    return end_change(disk);
}

static int resize_file(struct vhd_file *file, uint64_t bytes)
{
    struct cut_disk *disk = disk_of(file);
    if (disk->failure != 0)
        return disk->failure;
    if (bytes < disk->size_bytes)
        disk_pages_write(&disk->pages, bytes, NULL, disk->size_bytes - bytes);
    set_size(disk, bytes);
    return end_change(disk);
}

static int flush_file(struct vhd_file *file)
{
    struct cut_disk *disk = disk_of(file);
    if (disk->failure != 0)
        return disk->failure;
    disk_pages_flush(&disk->pages, UINT64_MAX);
    disk->sizes[0] = disk->size_bytes;
    disk->size_count = 1;
    return end_change(disk);
}

static int find_data(struct vhd_file *file, uint64_t offset, uint64_t *begin, uint64_t *end)
{
    *begin = offset;
    *end = file->size_bytes;
    return 0;
}

static int share(struct vhd_file *file, uint64_t offset, struct vhd_file *to, uint64_t to_offset,
                 uint64_t length)
{
    struct cut_disk *disk = disk_of(to);
    if (!disk->can_share || (offset | to_offset | length) % 4096 != 0)
        return -EOPNOTSUPP;
    uint8_t *bytes = memory_new(length);
    int result = read_file(file, offset, bytes, length);
    if (result == 0)
        result = write_file(to, to_offset, bytes, length);
    free(bytes);
    disk->shared_bytes += length;
    return result;
}

static void close_file(struct vhd_file *file)
{
    free(file);
}

struct vhd_file *cut_file_open(struct cut_disk *disk, const char *name, bool is_writable)
{
    static const struct vhd_file_operations operations = {
        .read = read_file,
        .write = write_file,
        .zero = zero_file,
        .resize = resize_file,
        .flush = flush_file,
        .find_data = find_data,
        .share = share,
        .close = close_file,
    };
    struct cut_file *file = memory_new(sizeof(*file));
    file->disk = disk;
    file->file = (struct vhd_file){
        .operations = &operations,
        .size_bytes = disk->size_bytes,
        .modified_s = 1000000000,
        .identity = {(uintptr_t)disk, 0},
        .is_read_only = !is_writable,
    };
    text_copy(file->file.name, sizeof(file->file.name), name);
    return &file->file;
}

// --- names -----------------------------------------------------------------------------------

static int open_by_name(struct vhd_opener *opener, const struct vhd_file *from, const char *path,
                        bool is_writable, struct vhd_file **file)
{
    struct cut_opener *cut = (struct cut_opener *)opener;
    const char *slash = strrchr(path, '/'), *name = slash == NULL ? path : slash + 1;
    (void)from;
    for (unsigned i = 0; i < cut->count; i++)
        if (strcmp(cut->names[i], name) == 0) {
            *file = cut_file_open(cut->disks[i], name, is_writable);
            return 0;
        }
    return -ENOENT;
}

void cut_opener_init(struct cut_opener *opener)
{
    *opener = (struct cut_opener){.opener = {.open = open_by_name}};
}

void cut_opener_add(struct cut_opener *opener, const char *name, struct cut_disk *disk)
{
    CHECK(opener->count < CUT_NAMES_MAX);
    opener->names[opener->count] = name;
    opener->disks[opener->count++] = disk;
}
