// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/backup_disks.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/disk_capacity.h"
#include "vhd/host/name.h"

enum { DESCRIPTION_BYTES_MAX = 1 << 20 };

struct viewed_file {
    struct vhd_file file; // first
    struct backup_disks *disks;
    size_t index;
};

static int read_file(struct vhd_file *self, uint64_t offset, void *buffer, size_t length)
{
    const struct viewed_file *file = (struct viewed_file *)self;
    struct backup_view *view = file->disks->view;
    struct text *why = file->disks->why;
    for (size_t done = 0; done < length && why->length == 0;)
        done += view->read(view, file->index, offset + done, (uint8_t *)buffer + done,
                           length - done, why);
    return why->length == 0 ? 0 : -EIO;
}

static void close_file(struct vhd_file *self)
{
    free(self);
}

static int open_file(struct vhd_opener *self, const struct vhd_file *from, const char *name,
                     bool is_writable, struct vhd_file **opened)
{
    static const struct vhd_file_operations operations = {.read = read_file, .close = close_file};
    struct backup_disks *disks = (struct backup_disks *)self;
    size_t index = 0;
    (void)from;
    (void)is_writable;
    while (strncmp(name, "./", 2) == 0)
        name += 2;
    while (index < disks->view->count && strcmp(disks->view->files[index].name, name) != 0)
        index++;
    if (index == disks->view->count)
        return -ENOENT;
    struct viewed_file *file = memory_new(sizeof(*file));
    file->disks = disks;
    file->index = index;
    file->file = (struct vhd_file){.operations = &operations,
                                   .size_bytes = disks->view->files[index].size,
                                   .identity = {1, index},
                                   .is_read_only = true};
    text_copy(file->file.name, sizeof(file->file.name), name);
    *opened = &file->file;
    return 0;
}

// The caller's, or NULL.
static struct json_object *read_description(struct backup_disks *disks)
{
    struct vhd_file *file = NULL;
    CLEANUP_FREE char *text = memory_new(DESCRIPTION_BYTES_MAX + 1);
    bool is_read = open_file(&disks->opener, NULL, VM_DESCRIPTION, false, &file) == 0 &&
                   file->size_bytes <= DESCRIPTION_BYTES_MAX &&
                   read_file(file, 0, text, file->size_bytes) == 0;
    vhd_file_close(file);
    return is_read ? json_tokener_parse(text) : NULL;
}

// A backup does not keep the times that a VHD file records of its parent.
static void open_disk(struct backup_disks *disks, const char *name)
{
    TEXT(problem, SERIES_WHY_BYTES);
    int result = vhd_chain_open(&disks->opener, name,
                                disk_is_image(name) ? vhd_format_of_name(name) : VHD_FORMAT_RAW,
                                VHD_CHAIN_SAME_UUID, &disks->images[disks->count++], &problem);
    if (result != 0 && disks->why->length == 0)
        text_fail(disks->why, CODE_IMAGE, "cannot open the disk %s of the backup: %s", name,
                  problem.length > 0 ? problem.bytes : vhd_opener_error_text(result));
}

// Only the list of disks is read, so the description may be that of a later release.
bool backup_disks_open(struct backup_disks *disks, struct series *series, size_t index,
                       struct text *why)
{
    *disks = (struct backup_disks){.opener = {open_file}, .why = why};
    disks->view = series->repository->type->has_chains ? chain_view_open(series, index, why)
                                                       : band_view_open(series, index, why);
    CLEANUP_JSON struct json_object *description =
        disks->view != NULL ? read_description(disks) : NULL;
    unsigned count = json_count(description, "disks");
    if (why->length == 0 && (count == 0 || count > MACHINE_DISKS_MAX))
        text_fail(why, CODE_BACKUP, "the backup has no %s",
                  description != NULL && count == 0 ? "disks" : "valid " VM_DESCRIPTION);
    for (unsigned i = 0; i < count && why->length == 0; i++)
        open_disk(disks, json_object_get_string(json_element(description, "disks", i)) ?: "");
    return why->length == 0;
}

bool backup_disks_read(struct backup_disks *disks, unsigned disk, uint64_t offset, void *bytes,
                       size_t length, struct text *why)
{
    disks->why = why;
    int result = vhd_image_read(disks->images[disk], offset, bytes, length);
    if (result != 0 && why->length == 0)
        text_fail(why, CODE_IMAGE, "cannot read the disk %s of the backup: %s",
                  vhd_image_file(disks->images[disk])->name, vhd_opener_error_text(result));
    return why->length == 0;
}
