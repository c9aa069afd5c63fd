// SPDX-License-Identifier: Apache-2.0
// Copies files of a datastore as they are. Each gets its name only when it is complete, and none
// replaces an existing file. One that cannot be read does not keep the others from being saved.
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/walk.h"
#include "hypervisor/tool/import/import_vmfs.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/files/new_file.h"

struct extraction {
    struct datastore *datastore;
    const char *directory;
    size_t skipped_bytes; // of each path: the directories above what was asked for
    unsigned count;
    int status;
};

static bool make_directory(struct vmfs *vmfs, const char *path)
{
    int result = path_named_mkdir(path, 0700);
    return result == 0 || result == -EEXIST ||
           vmfs_fail(vmfs, "cannot create %s: %s", path, path_beneath_error_text(result));
}

static bool copy_file(struct datastore *datastore, const char *path, const char *target)
{
    struct vmfs *vmfs = &datastore->vmfs;
    struct new_file file;
    if (faccessat(AT_FDCWD, target, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        return vmfs_fail(vmfs, "%s already exists", target);
    bool is_copied = new_file_open(&file, target) ||
                     vmfs_fail(vmfs, "cannot create %s: %s", target, strerror(errno));
    is_copied = is_copied && datastore_copy(datastore, path, file.descriptor) &&
                (new_file_publish(&file, false) ||
                 vmfs_fail(vmfs, "cannot write %s: %s", target, strerror(errno)));
    new_file_close(&file);
    return is_copied;
}

// A host that has begun to use the datastore ends it all.
static bool report(void *context)
{
    struct extraction *extraction = context;
    extraction->status = datastore_fail(extraction->datastore);
    return vmfs_heartbeats_verify_unchanged(&extraction->datastore->vmfs);
}

static bool extract(void *context, const char *path, const struct vmfs_entry *entry)
{
    struct extraction *extraction = context;
    TEXT(target, PATH_MAX + VMFS_PATH_BYTES);
    text_add(&target, "%s/%s", extraction->directory, path + extraction->skipped_bytes);
    if (entry->type == VMFS_DIRECTORY)
        return make_directory(&extraction->datastore->vmfs, target.bytes);
    if (entry->type != VMFS_REGULAR) {
        tool_say("Skipped %s, which is not a regular file.", path);
        return true;
    }
    if (!copy_file(extraction->datastore, path, target.bytes))
        return report(extraction);
    extraction->count++;
    return true;
}

int datastore_extract(struct datastore *datastore, const char *path, const char *directory)
{
    struct vmfs *vmfs = &datastore->vmfs;
    struct extraction extraction = {.datastore = datastore, .directory = directory};
    char normal[VMFS_PATH_BYTES];
    CLEANUP_VMFS_FILE struct vmfs_file *file = vmfs_file_open(vmfs, path);
    if (file == NULL || !vmfs_path_normalize(path, normal) || !make_directory(vmfs, directory))
        return datastore_fail(datastore);
    const char *slash = strrchr(normal, '/');
    extraction.skipped_bytes = slash == NULL ? 0 : (size_t)(slash + 1 - normal);
    if (!extract(&extraction, normal, &(struct vmfs_entry){.type = file->type}) ||
        (file->type == VMFS_DIRECTORY &&
         !vmfs_walk(vmfs, normal, &(struct vmfs_visitor){extract, report, &extraction})))
        extraction.status = datastore_fail(datastore);
    tool_say("Extracted %u file%s into %s.", extraction.count, plural_s(extraction.count),
             directory);
    return extraction.status;
}
