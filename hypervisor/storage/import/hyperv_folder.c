// SPDX-License-Identifier: Apache-2.0
// The disks in a folder of Hyper-V. A checkpoint freezes a disk's file and sends further writes to
// a new .avhdx or .avhd file, so the current state is the image that has no child.
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/import/source.h"
#include "vhd/edit/source.h"

enum { DEPTH_MAX = 3, ENTRIES_MAX = 10000, SECTOR_BYTES = 512 };

// --- listing -------------------------------------------------------------------------------------

static bool list_one(const char *folder, struct paths *files, struct paths *folders,
                     struct text *why)
{
    struct dirent **entries;
    int count = scandir(folder, &entries, NULL, versionsort);
    if (count < 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", folder, strerror(errno));
        return false;
    }
    for (int i = 0; i < count; i++) {
        struct stat found;
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/%s", folder, entries[i]->d_name);
        if (entries[i]->d_name[0] != '.' && lstat(path.bytes, &found) == 0)
            paths_add(S_ISDIR(found.st_mode) ? folders : files, path.bytes);
        free(entries[i]);
    }
    free(entries);
    return true;
}

bool hyperv_folder_list(const char *folder, struct paths *files, struct text *why)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    paths_add(&folders, folder);
    for (size_t next = 0, depth = 0; depth < DEPTH_MAX; depth++) {
        for (size_t end = folders.count; next < end; next++) {
            if (!list_one(folders.each[next], files, &folders, why))
                return false;
            if (files->count + folders.count > ENTRIES_MAX) {
                text_fail(why, CODE_SOURCE,
                          "%s holds more than %d files; name the folder of one VM", folder,
                          ENTRIES_MAX);
                return false;
            }
        }
    }
    return true;
}

// --- chains --------------------------------------------------------------------------------------

struct image {
    const char *path;
    char parent_name[NAME_MAX + 1];
    struct image *parent;
    bool has_child;
};

// An image that cannot be read counts as a disk, whose inspection then says what is wrong.
static bool read_parent_name(struct image *image, struct text *why)
{
    struct vhd_posix_opener opener;
    struct vhd_image *opened;
    struct vhd_information information;
    struct stat found;
    if (lstat(image->path, &found) != 0 || !S_ISREG(found.st_mode)) {
        text_fail(why, CODE_SOURCE, "%s is a symbolic link or a special file, not a regular file",
                  image->path);
        return false;
    }
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    if (vhd_chain_open(&opener.opener, image->path, VHD_FORMAT_AUTO, VHD_CHAIN_NO_PARENTS, &opened,
                       NULL) != 0)
        return true;
    vhd_image_information(opened, &information);
    if (information.parent_name != NULL)
        text_copy(image->parent_name, sizeof(image->parent_name),
                  source_last_name(information.parent_name));
    vhd_image_close(opened);
    return true;
}

static void link_images(struct image *images, size_t count)
{
    for (struct image *child = images; child < images + count; child++) {
        for (struct image *at = images; at < images + count && child->parent == NULL; at++) {
            if (at != child && strcasecmp(source_last_name(at->path), child->parent_name) == 0) {
                child->parent = at;
                at->has_child = true;
            }
        }
    }
}

static size_t find_oldest(const struct image *images, const struct image *image)
{
    for (unsigned steps = 0; image->parent != NULL && steps < VHD_CHAIN_MAX; steps++)
        image = image->parent;
    return (size_t)(image - images);
}

// It has an EFI system partition or an active one. Windows puts boot code on data disks too.
static bool is_bootable(struct source *source, const char *path)
{
    enum { TABLE_AT = 446, ENTRY_BYTES = 16, ENTRIES = 4, ACTIVE = 0x80, SIGNATURE_AT = 510 };
    struct vhd_image *image;
    struct vhd_partitions partitions = {0};
    uint8_t sector[SECTOR_BYTES] = {0};
    if (vhd_chain_open(&source->opener.posix.opener, path, VHD_FORMAT_AUTO, VHD_CHAIN_SAME_UUID,
                       &image, NULL) != 0)
        return false;
    bool is_read = vhd_source_partitions(image, &partitions) == 0 &&
                   vhd_image_read(image, 0, sector, sizeof(sector)) == 0;
    bool is_active = false;
    for (size_t i = 0; i < ENTRIES && memcmp(sector + SIGNATURE_AT, "\x55\xaa", 2) == 0; i++)
        is_active = is_active || sector[TABLE_AT + i * ENTRY_BYTES] == ACTIVE;
    vhd_image_close(image);
    return is_read && (partitions.needs_uefi || is_active);
}

// The bootable disks first, and otherwise in the order of the names of their oldest images.
static bool add_disks(struct source *source, const struct image *images, size_t count,
                      struct text *why)
{
    struct source_vm *vm = &source->vm;
    for (size_t i = 0; i < count; i++) {
        if (images[i].has_child)
            continue;
        struct source_disk *disk = source_add_disk(vm, why);
        if (disk == NULL)
            return false;
        text_copy(disk->label, sizeof(disk->label), source_last_name(images[i].path));
        size_t rank = is_bootable(source, images[i].path) ? 0 : count;
        disk->order = (rank + find_oldest(images, &images[i])) * count + i;
    }
    source_vm_normalize(vm);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const struct image *image = &images[vm->disks[i].order % count];
        source_place_disk(source, i, image->path);
        source->places[i].chain = 1 + (unsigned)find_oldest(images, image);
    }
    return true;
}

static void match_disks(struct source *source, const struct image *images, size_t count)
{
    for (unsigned i = 0; i < source->vm.disk_count; i++) {
        struct source_disk *disk = &source->vm.disks[i];
        const struct image *image = images;
        while (image < images + count &&
               !source_names_match(disk->file, source_last_name(image->path)))
            image++;
        if (image < images + count)
            source_place_disk(source, i, image->path);
        else if (disk->obstacle[0] == '\0')
            text_copy(disk->obstacle, sizeof(disk->obstacle), "it is not in the folder");
    }
}

bool hyperv_folder_find_disks(struct source *source, const struct paths *files, struct text *why)
{
    CLEANUP_FREE struct image *images = memory_new((files->count + 1) * sizeof(*images));
    size_t count = 0;
    for (size_t i = 0; i < files->count; i++) {
        if (!disk_is_image(files->each[i]))
            continue;
        images[count].path = files->each[i];
        if (!read_parent_name(&images[count++], why))
            return false;
    }
    if (count == 0) {
        text_fail(why, CODE_SOURCE, "%s holds no .vmx, .ovf or .ova file, and no VHD or VHDX disk",
                  source->path);
        return false;
    }
    link_images(images, count);
    if (source->file == NULL)
        return add_disks(source, images, count, why);
    match_disks(source, images, count);
    return true;
}
