// SPDX-License-Identifier: Apache-2.0
// The disks in a folder of Hyper-V. A checkpoint freezes a disk's file and sends further writes to
// a new .avhdx or .avhd file, so the current state is the image that has no child.
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/import/source.h"

enum { DEPTH_MAX = 3, ENTRIES_MAX = 10000 };

// --- listing -------------------------------------------------------------------------------------

static bool list_one(const char *folder, struct paths *files, struct paths *folders,
                     struct text *why)
{
    struct dirent **entries;
    int count = scandir(folder, &entries, NULL, versionsort);
    if (count < 0)
        return failure_of_errno(why, folder);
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
    const char *distant_child; // a checkpoint in another directory, which disk_import cannot see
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

static bool are_beside(const char *one, const char *other)
{
    size_t length = (size_t)(source_last_name(one) - one);
    return source_last_name(other) == other + length && strncmp(one, other, length) == 0;
}

// A parent beside the child wins, because the disks of several VMs may have the same name.
static void link_images(struct image *images, size_t count)
{
    for (struct image *child = images; child < images + count; child++) {
        for (struct image *at = images; at < images + count; at++) {
            if (at != child && strcasecmp(source_last_name(at->path), child->parent_name) == 0 &&
                (child->parent == NULL || are_beside(at->path, child->path)))
                child->parent = at;
        }
        if (child->parent == NULL)
            continue;
        child->parent->has_child = true;
        if (!are_beside(child->parent->path, child->path) &&
            strcasestr(source_last_name(child->path), ".avhd") != NULL)
            child->parent->distant_child = child->path;
    }
}

static size_t find_oldest(const struct image *images, const struct image *image)
{
    for (unsigned steps = 0; image->parent != NULL && steps < VHD_CHAIN_MAX; steps++)
        image = image->parent;
    return (size_t)(image - images);
}

// In the order of the names of their oldest images.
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
        disk->order = find_oldest(images, &images[i]) * count + i;
    }
    source_vm_normalize(vm);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const struct image *image = &images[vm->disks[i].order % count];
        source_place_disk(source, i, image->path);
        source->places[i].chain = 1 + (unsigned)find_oldest(images, image);
    }
    return true;
}

// The number of characters at the end of both paths that are the same.
static size_t measure_common_tail(const char *windows, const char *path)
{
    size_t count = 0;
    for (size_t a = strlen(windows), b = strlen(path); a-- > 0 && b-- > 0; count++) {
        if (tolower((unsigned char)(windows[a] == '\\' ? '/' : windows[a])) !=
            tolower((unsigned char)path[b]))
            break;
    }
    return count;
}

// A disk that is not among the images is looked for like any other, so also in --allow-dir.
static void match_disk(struct source *source, unsigned index, const struct image *images,
                       size_t count)
{
    struct source_disk *disk = &source->vm.disks[index];
    const struct image *best = NULL;
    size_t longest = 0, equals = 0;
    for (const struct image *image = images; image < images + count; image++) {
        size_t length = measure_common_tail(disk->file, image->path);
        if (!source_names_match(disk->file, source_last_name(image->path)) || length < longest)
            continue;
        equals = length > longest ? 1 : equals + 1;
        longest = length;
        best = image;
    }
    struct text obstacle;
    if (best == NULL)
        return;
    if (equals == 1)
        source_place_disk(source, index, best->path);
    text_init(&obstacle, disk->obstacle, sizeof(disk->obstacle));
    if (equals > 1)
        text_add(&obstacle, "several files in the folder have its name");
    else if (best->distant_child != NULL && !source->accepts_stale)
        text_add(
            &obstacle,
            "it is the parent of %.120s, so it is not the disk's current state; " DISK_STALE_ADVICE,
            source_last_name(best->distant_child));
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
    if (count == 0 && source->file == NULL) {
        text_fail(why, CODE_SOURCE, "%s holds no .vmx, .ovf or .ova file, and no VHD or VHDX disk",
                  source->path);
        return false;
    }
    link_images(images, count);
    if (source->file == NULL)
        return add_disks(source, images, count, why);
    for (unsigned i = 0; i < source->vm.disk_count; i++)
        match_disk(source, i, images, count);
    return true;
}
