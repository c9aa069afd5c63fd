// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_promised.h"

#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/control/status_volume.h"
#include "fs/protocol/csi_folder.h"
#include "vhd/host/file_posix.h"

struct promised {
    uint64_t bytes, vm_bytes, file_bytes, files;
};

// The name gives the format, so a guest cannot change the figure by writing to a raw disk. An image
// that cannot be read counts by its size.
static uint64_t capacity_of(const FTSENT *entry)
{
    enum vhd_content named = vhd_content_of_name(entry->fts_name);
    uint64_t bytes;
    if (named == VHD_CONTENT_RAW || vhd_posix_capacity(entry->fts_accpath, named, &bytes) != 0)
        return (uint64_t)entry->fts_statp->st_size;
    return bytes;
}

// A file with several names counts once, in parts.
static void add(struct promised *promised, const FTSENT *entry)
{
    const struct stat *file = entry->fts_statp;
    uint64_t taken = (uint64_t)file->st_blocks * 512, size = capacity_of(entry);
    uint64_t names = file->st_nlink > 0 ? file->st_nlink : 1;
    uint64_t bytes = (size > taken ? size : taken) / names, room = INT64_MAX - promised->bytes;
    bytes = bytes < room ? bytes : room;
    promised->bytes += bytes;
    promised->vm_bytes += entry->fts_parent->fts_number != 0 ? bytes : 0;
    promised->file_bytes += taken / names;
    promised->files++;
}

// Templates, snapshots and the originals of imported disks are promised space that they never use,
// so the files of VMs are also summed by themselves. A VM's snapshots have a vm.json too.
static bool is_vm_directory(const FTSENT *directory)
{
    struct stat found;
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/vm.json", directory->fts_path);
    return strstr(path.bytes, "/.snapshots/") == NULL && lstat(path.bytes, &found) == 0;
}

// CSI_FOLDER/claims/KEY/data. A pod chooses the number, depth and sizes of its files, but they
// cannot take more than its quota.
static bool is_of_pod(const FTSENT *directory)
{
    return directory->fts_level == 4 &&
           strcmp(directory->fts_parent->fts_parent->fts_parent->fts_name, CSI_FOLDER) == 0;
}

// Deleted VMs are promised nothing.
static bool is_trash(const FTSENT *directory)
{
    return directory->fts_level == 2 && strcmp(directory->fts_name, "trash") == 0 &&
           strcmp(directory->fts_parent->fts_name, ".lunvm") == 0;
}

int tool_promised_add(struct json_object *result, const char *directory)
{
    char *const roots[] = {(char *)directory, NULL};
    struct promised promised = {0};
    FTS *walk = fts_open(roots, FTS_PHYSICAL | FTS_XDEV | FTS_NOCHDIR, NULL);
    FTSENT *entry;
    if (walk == NULL)
        return -errno;
    while ((errno = 0, entry = fts_read(walk)) != NULL) {
        if (entry->fts_info == FTS_D && (is_of_pod(entry) || is_trash(entry)))
            fts_set(walk, entry, FTS_SKIP);
        else if (entry->fts_info == FTS_D)
            entry->fts_number = is_vm_directory(entry);
        if (entry->fts_info == FTS_F)
            add(&promised, entry);
    }
    int error = errno;
    fts_close(walk);
    json_add_number(result, "promised_bytes", promised.bytes);
    json_add_number(result, "vm_promised_bytes", promised.vm_bytes);
    json_add_number(result, "file_bytes", promised.file_bytes);
    json_add_number(result, "file_count", promised.files);
    return -error;
}
