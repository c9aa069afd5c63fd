// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_promised.h"

#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_walk.h"
#include "fs/control/status_volume.h"
#include "fs/protocol/csi_folder.h"
#include "vhd/host/file_posix.h"

struct promised {
    struct file_walk walk; // first
    uint64_t bytes, vm_bytes, file_bytes, files;
};

// The name gives the format, so a guest cannot change the figure by writing to a raw disk. An image
// that cannot be read counts by its size.
static uint64_t capacity_of(const struct walked_directory *directory,
                            const struct walked_file *file)
{
    enum vhd_content named = vhd_content_of_name(file->name);
    uint64_t bytes;
    if (named == VHD_CONTENT_RAW)
        return file->size;
    TEXT(path, PATH_MAX);
    file_walk_add_path(&path, directory, file->name);
    return !path.truncated && vhd_posix_capacity(path.bytes, named, &bytes) == 0 ? bytes
                                                                                 : file->size;
}

// A file with several names counts once, in parts.
static void add(struct promised *promised, const struct walked_directory *directory,
                const struct walked_file *file)
{
    uint64_t taken = file->allocated_bytes, size = capacity_of(directory, file);
    uint64_t names = file->link_count > 0 ? file->link_count : 1;
    uint64_t bytes = (size > taken ? size : taken) / names, room = INT64_MAX - promised->bytes;
    bytes = bytes < room ? bytes : room;
    promised->bytes += bytes;
    promised->vm_bytes += directory->is_marked ? bytes : 0;
    promised->file_bytes += taken / names;
    promised->files++;
}

static bool add_all(struct file_walk *walk, const struct walked_directory *directory,
                    const struct walked_file *files, size_t count)
{
    for (size_t i = 0; i < count; i++)
        add((struct promised *)walk, directory, &files[i]);
    return true;
}

// Templates, snapshots and the originals of imported disks are promised space that they never use,
// so the files of VMs are also summed by themselves. A VM's snapshots have a vm.json too.
static bool is_vm_directory(const struct walked_directory *directory)
{
    struct stat found;
    for (const struct walked_directory *at = directory; at != NULL; at = at->parent) {
        if (strcmp(at->name, ".snapshots") == 0)
            return false;
    }
    return fstatat(directory->fd, "vm.json", &found, AT_SYMLINK_NOFOLLOW) == 0;
}

// CSI_FOLDER/claims/KEY/data. A pod chooses the number, depth and sizes of its files, but they
// cannot take more than its quota.
static bool is_of_pod(const struct walked_directory *directory)
{
    return directory->depth == 4 &&
           strcmp(directory->parent->parent->parent->name, CSI_FOLDER) == 0;
}

// Deleted VMs are promised nothing.
static bool is_trash(const struct walked_directory *directory)
{
    return directory->depth == 2 && strcmp(directory->name, "trash") == 0 &&
           strcmp(directory->parent->name, ".lunvm") == 0;
}

static bool enters(struct file_walk *, struct walked_directory *directory)
{
    if (is_of_pod(directory) || is_trash(directory))
        return false;
    directory->is_marked = is_vm_directory(directory);
    return true;
}

int tool_promised_add(struct json_object *result, const char *directory)
{
    struct promised promised = {.walk = {.reads_sizes = true, .enters = enters, .visit = add_all}};
    int error = file_walk_run(&promised.walk, directory);
    json_add_number(result, "promised_bytes", promised.bytes);
    json_add_number(result, "vm_promised_bytes", promised.vm_bytes);
    json_add_number(result, "file_bytes", promised.file_bytes);
    json_add_number(result, "file_count", promised.files);
    return error;
}
