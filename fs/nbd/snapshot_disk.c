// SPDX-License-Identifier: Apache-2.0
#include "fs/nbd/snapshot_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/trees/tool_path.h"
#include "fs/trees/tool_tree_lock.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

enum { SECTOR_BYTES = 512 };

// --- opening -------------------------------------------------------------------------------------

static bool fail(struct text *why, const char *path, int error)
{
    text_add(why, "%s: %s", path, path_beneath_error_text(error));
    return false;
}

// Opens the snapshot's file, and puts its path into `found`.
static bool find_file(struct snapshot_disk *disk, const char *path, const char *snapshot,
                      struct text *found, struct text *why)
{
    char directory[PATH_MAX];
    struct tool_path_parts parts;
    int result = tool_path_split(path, &parts) != 0
                     ? -EISDIR
                     : path_named_resolve(parts.parent, R_OK, directory);
    if (result != 0)
        return fail(why, path, result);
    // Each round takes one more component from the directory that has the snapshots.
    for (char *end = directory + strlen(directory); end != NULL && end > directory;
         end = memrchr(directory, '/', (size_t)(end - directory))) {
        TEXT(top, PATH_MAX);
        TEXT(below, 2 * PATH_MAX);
        text_add(&top, "%.*s", (int)(end - directory), directory);
        text_add(&below, TOOL_SNAPSHOTS "/%s%s/%s", snapshot, end, parts.name);
        CLEANUP_CLOSE int folder = path_named_find(top.bytes, R_OK);
        if (folder < 0 || mount_type_is_foreign(top.bytes))
            break;
        disk->file = path_beneath_open(folder, below.bytes, O_RDONLY, 0);
        if (disk->file == -ENOENT)
            continue;
        text_add(found, "%s/%s", top.bytes, below.bytes);
        return disk->file >= 0 || fail(why, found->bytes, disk->file);
    }
    if (mount_type_is_foreign(directory))
        text_add(why, "%s is not on a lunfs volume", path);
    else
        text_add(why, "%s: no snapshot %s contains this file; see `lunfs snapshot list`", path,
                 snapshot);
    return false;
}

struct snapshot_opener {
    struct vhd_opener opener; // first
    struct vhd_posix_opener posix;
};

// A snapshot is two levels below the directory from which a relative path to a template starts.
static int open_parent(struct vhd_opener *self, const struct vhd_file *from, const char *path,
                       bool is_writable, struct vhd_file **file)
{
    struct vhd_opener *posix = &((struct snapshot_opener *)self)->posix.opener;
    TEXT(outside, PATH_MAX);
    int result = posix->open(posix, from, path, is_writable, file);
    if (result != -ENOENT || from == NULL || *path == '/' || strstr(path, "../") == NULL)
        return result;
    text_add(&outside, "../../%s", path);
    return posix->open(posix, from, outside.bytes, is_writable, file);
}

static bool open_image(struct snapshot_disk *disk, const char *path, enum vhd_format format,
                       struct text *why)
{
    struct snapshot_opener opener = {.opener = {open_parent}};
    struct vhd_information information;
    TEXT(problem, 1024);
    vhd_posix_opener_init(&opener.posix, 0);
    int result = vhd_chain_open(&opener.opener, path, format, 0, &disk->image, &problem);
    if (result != 0) {
        disk->image = NULL;
        text_add(why, "%s: %s; --raw serves the file as it is", path,
                 problem.length > 0 ? problem.bytes : error_text(result));
        return false;
    }
    vhd_image_information(disk->image, &information);
    disk->size = information.size_bytes;
    return true;
}

static bool add_layer(struct snapshot_disk *disk, struct vhd_image *image, int file,
                      struct text *why)
{
    struct stat held;
    disk->layers = memory_resize(disk->layers, disk->layer_count + 1, sizeof(*disk->layers));
    struct disk_layer *layer = &disk->layers[disk->layer_count++];
    *layer = (struct disk_layer){.image = image, .file = file};
    if (fstat(file, &held) != 0)
        return fail(why, "cannot examine the file of the snapshot", -errno);
    layer->inode = held.st_ino;
    int result = changes_move_window(&layer->written, -1, file, 0, &(uint64_t){1});
    if (result != 0)
        text_add(why, "cannot read the snapshot's extent map: %s", changes_error_text(result));
    return result == 0;
}

bool snapshot_disk_open(struct snapshot_disk *disk, const char *path, const char *snapshot,
                        bool is_raw, struct text *why)
{
    enum vhd_format format = is_raw ? VHD_FORMAT_RAW : vhd_format_of_name(path);
    struct stat status;
    TEXT(found, 3 * PATH_MAX);
    *disk = (struct snapshot_disk){.file = -1};
    if (!find_file(disk, path, snapshot, &found, why))
        return false;
    if (format != VHD_FORMAT_VHD && format != VHD_FORMAT_VHDX) {
        if (fstat(disk->file, &status) != 0)
            return fail(why, found.bytes, -errno);
        disk->size = (uint64_t)status.st_size;
        return add_layer(disk, NULL, disk->file, why);
    }
    bool is_open = open_image(disk, found.bytes, format, why);
    for (struct vhd_image *at = disk->image; is_open && at != NULL; at = vhd_image_parent(at)) {
        const struct vhd_file *file = vhd_image_file(at);
        is_open = add_layer(disk, at,
                            vhd_posix_descriptor(file->viewed != NULL ? file->viewed : file), why);
    }
    return is_open;
}

void snapshot_disk_close(struct snapshot_disk *disk)
{
    for (size_t i = 0; i < disk->layer_count; i++) {
        changes_deinit(&disk->layers[i].written);
        changes_deinit(&disk->layers[i].changed);
    }
    free(disk->layers);
    vhd_image_close(disk->image);
    cleanup_close_descriptor(&disk->file);
}

// --- reading -------------------------------------------------------------------------------------

int snapshot_disk_read(const struct snapshot_disk *disk, uint64_t offset, void *bytes,
                       size_t length)
{
    if (disk->image != NULL)
        return vhd_image_read(disk->image, offset, bytes, length);
    for (size_t done = 0; done < length;) {
        ssize_t count = TEMP_FAILURE_RETRY(
            pread(disk->file, (uint8_t *)bytes + done, length - done, (off_t)(offset + done)));
        if (count <= 0)
            return count < 0 ? -errno : -EIO;
        done += (size_t)count;
    }
    return 0;
}

// Where a range of the disk is stored.
struct place {
    struct disk_layer *layer; // NULL: nowhere; it reads as zeroes
    uint64_t offset;          // in that file
};

static int locate(const struct snapshot_disk *disk, uint64_t offset, uint64_t *length,
                  struct place *place)
{
    struct vhd_image *holder = NULL;
    struct vhd_extent extent;
    *place = (struct place){NULL, offset};
    if (disk == NULL || offset >= disk->size)
        return 0;
    *length = *length < disk->size - offset ? *length : disk->size - offset;
    if (disk->image != NULL) {
        int result = vhd_image_find(disk->image, offset, *length, &holder, &extent);
        if (result != 0)
            return result;
        *length = extent.length;
        if (extent.source == VHD_SOURCE_ZEROES)
            return 0;
        place->offset = extent.file_offset;
    }
    place->layer = disk->layers;
    while (place->layer->image != holder)
        place->layer++;
    return 0;
}

// Sets `*has_data` if the place is no hole in its file.
static int look_for_data(struct place place, uint64_t *length, bool *has_data)
{
    struct disk_layer *layer = place.layer;
    if (layer == NULL)
        return 0;
    int result = changes_move_window(&layer->written, -1, layer->file, place.offset, length);
    if (result == 0 && changes_find(&layer->written, place.offset, length) != CHANGE_NONE)
        *has_data = true;
    return result;
}

static int compare_files(struct disk_layer *was, const struct disk_layer *is, uint64_t offset,
                         uint64_t *length, bool *differs)
{
    if (was->changed_to != is)
        was->changed.after.end = 0;
    was->changed_to = is;
    int result = changes_move_window(&was->changed, was->file, is->file, offset, length);
    *differs = result != 0 || changes_find(&was->changed, offset, length) != CHANGE_NONE;
    return result;
}

// A file that has grown may have changed in the middle of a sector, but clients want whole ones.
static bool is_in_last_sector(const struct snapshot_disk *before, const struct snapshot_disk *disk,
                              uint64_t offset, uint64_t *length)
{
    if (before == NULL || before->size >= disk->size || before->size % SECTOR_BYTES == 0)
        return false;
    uint64_t begin = before->size - before->size % SECTOR_BYTES, end = begin + SECTOR_BYTES;
    uint64_t limit = offset < begin ? begin : offset < end ? end : UINT64_MAX;
    *length = *length < limit - offset ? *length : limit - offset;
    return offset >= begin && offset < end;
}

int snapshot_disk_compare(const struct snapshot_disk *before, const struct snapshot_disk *disk,
                          uint64_t offset, uint64_t *length, bool *differs)
{
    struct place was, is;
    *differs = true;
    if (is_in_last_sector(before, disk, offset, length))
        return 0;
    int result = locate(before, offset, length, &was);
    if (result == 0)
        result = locate(disk, offset, length, &is);
    if (result != 0)
        return result;
    *differs = false;
    if (was.layer == NULL || is.layer == NULL || was.offset != is.offset) {
        result = look_for_data(was, length, differs);
        return result != 0 ? result : look_for_data(is, length, differs);
    }
    // Both may have the same template as a parent, whose blocks need not be shared.
    if (was.layer->inode == is.layer->inode)
        return 0;
    return compare_files(was.layer, is.layer, is.offset, length, differs);
}
