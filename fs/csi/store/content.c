// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/store/content.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/path_beneath.h"
#include "fs/protocol/csi_folder.h"
#include "fs/trees/tool_clone_tree.h"

// An inode takes a block, which no limit on space counts.
enum { INODE_BYTES = 4096 };

static bool as_tree(const struct csi_claim *claim, struct tool_directory *tree, struct text *why)
{
    *tree = (struct tool_directory){.name = claim->path, .fd = claim->directory};
    return fstat(tree->fd, &tree->status) == 0 || tool_tree_fail(why, tree, NULL, "cannot open it");
}

// --- disks ---------------------------------------------------------------------------------------

static bool clone_disk(const struct csi_claim *claim, const struct csi_claim *source,
                       struct text *why)
{
    struct tool_directory from, to;
    CLEANUP_CLOSE int disk = path_beneath_open(source->directory, source->disk, O_RDONLY, 0);
    struct tool_clone clone = {.source = &from,
                               .extras = &(struct tool_clone_extra){disk, CSI_DISK},
                               .extra_count = 1,
                               .has_only_extras = true,
                               .why = why};
    return (as_tree(source, &from, why) && as_tree(claim, &to, why) &&
            (disk >= 0 || tool_tree_fail(why, &from, source->disk, "cannot open it")) &&
            tool_clone_fill(&clone, &to)) ||
           csi_fail_as(why, errno);
}

// mke2fs would examine every mount of the host, to learn that a new file is not among them. With
// both variables it takes the file for an unmounted root, and asks no further. The second -F keeps
// it working if a later version takes that for mounted.
static void skip_mount_table(void)
{
    setenv("EXT2FS_PRETEND_RO_MOUNT", "1", 1);
    setenv("EXT2FS_PRETEND_ROOTFS", "1", 1);
}

// The file reads as zeroes, so nothing needs to be initialized. Small file systems get the block
// size of large ones, because they may grow. Unless ext4's bitmaps are packed, their scattered
// writes allocate 1 MiB for each 2 GiB.
static bool format(const struct csi_claim *claim, struct text *why)
{
    const char *const *ext4 = CHILD_ARGUMENTS(
        "mkfs.ext4", "-q", "-F", "-F", "-b", "4096", "-m", "0", "-E",
        "discard,lazy_itable_init=1,lazy_journal_init=1,packed_meta_blocks=1", CSI_DISK);
    const char *const *xfs = CHILD_ARGUMENTS("mkfs.xfs", "-q", "-s", "size=4096", CSI_DISK);
    if (fchdir(claim->directory) != 0)
        return csi_fail_errno(why, "cannot enter %s", claim->path);
    skip_mount_table();
    if (csi_run(claim->record.kind == CSI_XFS ? xfs : ext4, 0, why))
        return true;
    TEXT(full, 256);
    return !csi_volume_check_space(claim->volume, &full) &&
           csi_fail(why, full.code, "; %s", full.bytes);
}

static bool make_disk(const struct csi_claim *claim, const struct csi_claim *source,
                      struct text *why)
{
    struct stat status;
    off_t size = (off_t)claim->record.size_bytes;
    if (source != NULL && !clone_disk(claim, source, why))
        return false;
    CLEANUP_CLOSE int disk =
        openat(claim->directory, CSI_DISK, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (disk < 0 || fstat(disk, &status) != 0 ||
        (status.st_size < size && ftruncate(disk, size) != 0))
        return csi_fail_errno(why, "cannot create the disk of %s", claim->path);
    if (source == NULL && csi_kind_is_formatted(claim->record.kind) && !format(claim, why))
        return false;
    return fsync(disk) == 0 || csi_fail_errno(why, "cannot flush the disk of %s", claim->path);
}

static const char *find_exporter(struct json_object *answers, uint64_t inode)
{
    for (unsigned n = 0; n < json_count(answers, "nodes"); n++) {
        struct json_object *node = json_element(answers, "nodes", n);
        struct json_object *answer = json_object_object_get(node, "answer");
        for (unsigned i = 0; i < json_count(answer, "inodes"); i++) {
            if (json_object_get_uint64(json_element(answer, "inodes", i)) == inode)
                return json_text(node, "node");
        }
    }
    return NULL;
}

// An export in standby owns nothing, and a host that does not answer may still own the disk.
bool csi_content_check_unused(const struct csi_claim *claim, struct text *why)
{
    struct json_object *question = json_object_new_object(), *answer;
    uint64_t inode;
    // An administrator may have removed the disk, for its space.
    if (claim->record.kind == CSI_DIRECTORY ||
        (faccessat(claim->directory, CSI_DISK, F_OK, 0) != 0 && errno == ENOENT))
        return true;
    json_add_text(question, "question", "exported");
    if (!csi_claim_find_disk(claim, &inode, why) ||
        (answer = csi_volume_ask(claim->volume, "query", question, why)) == NULL)
        return false;
    const char *host = find_exporter(answer, inode);
    if (host != NULL)
        return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION, "%s is in use on %s", claim->path,
                        host);
    if (csi_volume_ask_of(claim->volume, "export-release", inode, why) == NULL ||
        (answer = csi_volume_ask_of(claim->volume, "stat", inode, why)) == NULL)
        return false;
    return json_number(answer, "disk_of_node") == 0 ||
           csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                    "the host with the node ID %llu owns %s, and is not fenced",
                    json_number(answer, "disk_of_node"), claim->path);
}

// --- directories ---------------------------------------------------------------------------------

static struct json_object *name_project(uint32_t project)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "kind", "project");
    json_add_number(arguments, "id", project);
    return arguments;
}

bool csi_content_limit(const struct csi_volume *volume, uint32_t project, uint64_t bytes,
                       struct text *why)
{
    struct json_object *arguments = name_project(project);
    json_add_number(arguments, "bytes_hard", bytes);
    json_add_number(arguments, "inodes_hard", bytes / INODE_BYTES);
    return csi_volume_ask(volume, "quota-set", arguments, why) != NULL;
}

// Turning them on stops all writers for a while, which is the administrator's decision.
bool csi_content_check_quotas(const struct csi_volume *volume, struct text *why)
{
    struct json_object *state = csi_volume_ask(volume, "quota-state", NULL, why);
    return state != NULL &&
           (strcmp(json_text(state, "phase"), "on") == 0 ||
            csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                     "a shared file system needs quotas: run `lunfs quota on %s` on a host",
                     volume->mount));
}

// A number is taken while it has a file or a limit, and locked until then.
static bool choose_project(struct csi_claim *claim, struct text *why)
{
    for (int64_t candidate = csi_lock_byte(claim->path);; candidate++) {
        struct json_object *row;
        uint32_t project = CSI_PROJECT_FIRST + (uint32_t)(candidate % CSI_PROJECT_COUNT);
        if (!csi_volume_lock(claim->volume, csi_text("project %u", project), F_WRLCK, why) ||
            (row = csi_volume_ask(claim->volume, "quota-show", name_project(project), why)) == NULL)
            return false;
        claim->record.project = project;
        if (json_number(row, "inodes") == 0 && json_number(row, "bytes_hard") == 0)
            return true;
    }
}

static bool clone_files(const struct tool_directory *to, const struct csi_claim *source,
                        struct text *why)
{
    struct tool_directory top, from;
    struct tool_clone clone = {.source = &from, .why = why, .is_verbatim = true};
    if (!as_tree(source, &top, why) || !tool_tree_enter(&top, CSI_DATA, &from, why))
        return false;
    return tool_clone_fill(&clone, to);
}

// A snapshot is in no project, where its blocks would count a second time.
static bool make_directory(struct csi_claim *claim, const struct csi_claim *source,
                           struct text *why)
{
    struct tool_directory top, data;
    bool has_quota = strcmp(claim->folder, CSI_CLAIMS) == 0;
    if (has_quota && (!csi_content_check_quotas(claim->volume, why) || !choose_project(claim, why)))
        return false;
    if (!as_tree(claim, &top, why) || !tool_clone_stage(&top, CSI_DATA, &data, why))
        return csi_fail_as(why, errno);
    struct fsxattr project = {.fsx_xflags = FS_XFLAG_PROJINHERIT,
                              .fsx_projid = claim->record.project};
    if ((has_quota && ioctl(data.fd, FS_IOC_FSSETXATTR, &project) != 0) ||
        fchmod(data.fd, 0755) != 0)
        return csi_fail_errno(why, "cannot set up the directory of %s", claim->path);
    if (source == NULL || clone_files(&data, source, why))
        return true;
    if (errno == ENOMEM)
        return csi_fail(why, GRPC_STATUS_RESOURCE_EXHAUSTED, "; try again, or on a larger host");
    return errno == E2BIG
               ? csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "; upgrade lunfsd on this host")
               : csi_fail_as(why, errno);
}

// The limit follows the record, which tells a clean-up to remove it, and the clone, whose source
// may be a few blocks above it.
bool csi_content_make(struct csi_claim *claim, const struct csi_claim *source, struct text *why)
{
    const struct csi_record *record = &claim->record;
    return (record->kind == CSI_DIRECTORY ? make_directory(claim, source, why)
                                          : make_disk(claim, source, why)) &&
           csi_claim_write(claim, why) &&
           (record->project == 0 ||
            csi_content_limit(claim->volume, record->project, record->size_bytes, why));
}
