// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmfs/walk.h"

#include "base/cleanup.h"
#include "base/text.h"

// Damaged directories can contain each other, or share their blocks. The limits on the whole walk
// are several times what the most files of a datastore, 130,690, can take.
enum { DEPTH_MAX = 32, ENTRIES_MAX = 4 * VMFS_DIRECTORY_ENTRIES_MAX };
#define DIRECTORY_BYTES_MAX (UINT64_C(32) << 30)

struct walk {
    struct vmfs *vmfs;
    const struct vmfs_visitor *visitor;
    uint32_t ancestors[DEPTH_MAX];
    uint64_t entry_count, directory_bytes;
};

static bool list(struct walk *walk, struct vmfs_file *directory, struct vmfs_entry **entries,
                 size_t *count)
{
    if (directory == NULL)
        return false;
    walk->directory_bytes += directory->bytes < 64 * VMFS_MIB ? directory->bytes : 0;
    return vmfs_directory_list(directory, entries, count);
}

static bool visit_all(struct walk *walk, const char *path, const struct vmfs_entry *entries,
                      size_t count, unsigned depth);

static bool descend(struct walk *walk, const char *path, uint32_t address, unsigned depth)
{
    CLEANUP_FREE struct vmfs_entry *entries = NULL;
    size_t count = 0;
    bool is_loop = depth == DEPTH_MAX || address == VMFS_INODE;
    for (unsigned i = 0; i < depth; i++)
        is_loop |= walk->ancestors[i] == address;
    if (is_loop)
        return vmfs_fail(walk->vmfs, "%s: directories form a loop, or are nested more than %d deep",
                         path, DEPTH_MAX);
    walk->ancestors[depth] = address;
    CLEANUP_VMFS_FILE struct vmfs_file *directory = vmfs_file_open_inode(walk->vmfs, address);
    if (list(walk, directory, &entries, &count))
        return visit_all(walk, path, entries, count, depth + 1);
    vmfs_fail_in(walk->vmfs, path);
    return walk->visitor->skip(walk->visitor->context);
}

static bool visit_all(struct walk *walk, const char *path, const struct vmfs_entry *entries,
                      size_t count, unsigned depth)
{
    walk->entry_count += count;
    for (size_t i = 0; i < count; i++) {
        TEXT(child, VMFS_PATH_BYTES - 1);
        if (walk->entry_count > ENTRIES_MAX || walk->directory_bytes > DIRECTORY_BYTES_MAX)
            return vmfs_fail(walk->vmfs, "the directories list more than a datastore can hold");
        if (entries[i].type == VMFS_SYSTEM)
            continue;
        text_add(&child, "%s%s%s", path, *path == '\0' ? "" : "/", entries[i].name);
        if (child.truncated)
            return vmfs_fail(walk->vmfs, "%s: a path is too long", path);
        if (!walk->visitor->visit(walk->visitor->context, child.bytes, &entries[i]) ||
            (entries[i].type == VMFS_DIRECTORY &&
             !descend(walk, child.bytes, entries[i].address, depth)))
            return false;
    }
    return true;
}

bool vmfs_walk(struct vmfs *vmfs, const char *path, const struct vmfs_visitor *visitor)
{
    struct walk walk = {.vmfs = vmfs, .visitor = visitor};
    CLEANUP_VMFS_FILE struct vmfs_file *directory = vmfs_file_open(vmfs, path);
    CLEANUP_FREE struct vmfs_entry *entries = NULL;
    size_t count = 0;
    return list(&walk, directory, &entries, &count) && visit_all(&walk, path, entries, count, 0);
}
