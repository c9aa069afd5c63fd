// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/node/device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/protocol/csi_folder.h"
#include "fs/tool/block/tool_export_block.h"

// udev looks at a device that was closed, and the kernel releases a loop device a moment late.
enum { IDLE_LOOKS = 20, IDLE_PAUSE_US = 100000 };

static const char *link_of(const struct csi_claim *claim)
{
    return csi_text(CSI_RUN_DIRECTORY "/%s", claim->id);
}

// It exists from before the request for an export until after the export has ended.
static const char *mark_of(const struct csi_claim *claim)
{
    return csi_text(CSI_RUN_DIRECTORY "/%s.asked", claim->id);
}

bool csi_device_may_exist(const struct csi_claim *claim)
{
    return access(mark_of(claim), F_OK) == 0;
}

static const char *path_of(const struct csi_claim *claim, enum csi_mark mark)
{
    return csi_text(CSI_RUN_DIRECTORY "/%s.%s", claim->id,
                    mark == CSI_SHUT_DOWN ? "shut-down" : "unstaged");
}

static bool set_mark(const char *path, bool is_set, struct text *why)
{
    if (is_set)
        return mknod(path, S_IFREG | 0600, 0) == 0 || errno == EEXIST ||
               csi_fail_errno(why, "cannot create %s", path);
    return unlink(path) == 0 || errno == ENOENT || csi_fail_errno(why, "cannot remove %s", path);
}

bool csi_device_has_mark(const struct csi_claim *claim, enum csi_mark mark)
{
    return access(path_of(claim, mark), F_OK) == 0;
}

bool csi_device_set_mark(const struct csi_claim *claim, enum csi_mark mark, bool is_set,
                         struct text *why)
{
    return set_mark(path_of(claim, mark), is_set, why);
}

bool csi_device_give_up(const struct csi_claim *claim, uint64_t inode, unsigned duration_ms,
                        struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", inode);
    json_add_number(arguments, "give_up_ms", duration_ms);
    return csi_volume_ask(claim->volume, "export-set", arguments, why) != NULL;
}

static struct json_object *find_row(struct json_object *list, const char *member, const char *link)
{
    for (unsigned i = 0; i < json_count(list, member); i++) {
        if (strcmp(json_text(json_element(list, member, i), "block"), link) == 0)
            return json_element(list, member, i);
    }
    return NULL;
}

static void read_served(struct json_object *row, struct csi_device *device)
{
    struct stat status;
    const char *ownership = json_text(row, "ownership");
    if (stat(json_text(row, "block"), &status) != 0) {
        device->problem = "its device is missing";
        return;
    }
    device->path = json_text(row, "block_device");
    device->number = status.st_rdev;
    device->size_bytes = json_number(row, "size_bytes");
    device->is_waiting = json_number(row, "waiting_for_space") > 0;
    if (device->is_waiting)
        device->problem = "writes are waiting for space";
    else if (strcmp(ownership, "refused") == 0 || strcmp(ownership, "waiting") == 0)
        device->problem = "a writer on another host has the disk";
}

bool csi_device_find(const struct csi_claim *claim, struct csi_device *device, struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "only_link", link_of(claim));
    struct json_object *list = csi_volume_ask(claim->volume, "export-list", arguments, why);
    struct json_object *served = find_row(list, "exports", link_of(claim));
    struct json_object *unrestored = find_row(list, "unrestored", link_of(claim));
    *device =
        (struct csi_device){.exists = served != NULL || unrestored != NULL,
                            .is_lost = json_flag(unrestored, "lost"),
                            .inode = json_number(served != NULL ? served : unrestored, "inode")};
    if (unrestored == NULL && served != NULL)
        read_served(served, device);
    else
        device->problem = json_text_or(unrestored, "reason", "it is not staged");
    return list != NULL;
}

bool csi_device_require(const struct csi_claim *claim, struct csi_device *device, struct text *why)
{
    return csi_device_find(claim, device, why) &&
           (device->path != NULL ||
            csi_fail(why,
                     device->exists && !device->is_lost ? GRPC_STATUS_UNAVAILABLE
                                                        : GRPC_STATUS_FAILED_PRECONDITION,
                     "this host does not serve %s: %s", claim->path, device->problem));
}

// --- attaching -----------------------------------------------------------------------------------

// The inode of a lost export may be another claim's by now, so the request also names the link.
// With NULL it ends only an ownership, and spares an administrator's export. ENOENT also means that
// the daemon has gone, so the list has the last word.
static bool end_export(const struct csi_claim *claim, uint64_t inode, const char *link,
                       struct text *why)
{
    struct csi_device device;
    TEXT(cause, 512);
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", inode);
    if (link != NULL)
        json_add_text(arguments, "only_link", link);
    else
        json_add_flag(arguments, "only_ownership", true);
    if (csi_volume_ask(claim->volume, "export-delete", arguments, &cause) == NULL &&
        errno != ENOENT)
        return csi_fail(why, cause.code, "%s", cause.bytes);
    return csi_device_find(claim, &device, why) &&
           (!device.exists ||
            csi_fail(why, GRPC_STATUS_UNAVAILABLE, "the export of %s has not ended", claim->path));
}

// A file system would give up after ENOSPC, whereas QEMU pauses its VM.
static struct json_object *describe_export(const struct csi_claim *claim, uint64_t inode)
{
    struct json_object *export = json_object_new_object();
    json_add_number(export, "inode", inode);
    json_add_text(export, "file",
                  csi_text("%s/" CSI_FOLDER "/%s/" CSI_DISK, claim->volume->mount, claim->path));
    json_add_text(export, "format", "raw");
    if (*claim->record.name != '\0')
        json_add_text(export, "claim",
                      csi_text("%s/%s", claim->record.namespace, claim->record.name));
    json_add_text(export, "block", link_of(claim));
    json_add_flag(export, "migratable", claim->record.kind == CSI_MIGRATABLE);
    json_add_text(export, "no_space", csi_kind_is_formatted(claim->record.kind) ? "wait" : "fail");
    json_add_number(export, "ticket", clock_now_ns(CLOCK_REALTIME));
    return export;
}

static const char *find_other_owner(const struct csi_volume *volume, uint64_t inode,
                                    struct text *why)
{
    uint64_t id = json_number(csi_volume_ask_of(volume, "stat", inode, why), "disk_of_node");
    struct json_object *nodes = id != 0 ? csi_volume_ask(volume, "nodes", NULL, why) : NULL;
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        struct json_object *node = json_element(nodes, "nodes", i);
        if (json_number(node, "node_id") == id)
            return json_flag(node, "self") ? NULL : json_text(node, "name");
    }
    return id != 0 ? csi_text("with the node ID %llu", (unsigned long long)id) : NULL;
}

static bool start_export(const struct csi_claim *claim, struct text *why)
{
    uint64_t inode;
    TEXT(cause, 768);
    if (!tool_export_block_is_available(true, &cause))
        return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION, "this host cannot serve disks: %s",
                        cause.bytes);
    if (!csi_claim_find_disk(claim, &inode, why) || !set_mark(mark_of(claim), true, why))
        return false;
    if (csi_volume_ask(claim->volume, "export-block", describe_export(claim, inode), &cause) !=
        NULL)
        return true;
    bool is_busy = errno == EBUSY;
    const char *owner = is_busy ? find_other_owner(claim->volume, inode, &cause) : NULL;
    if (owner != NULL) // the daemon would advise --force
        return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                        "%s is owned by the host %s until that releases it or is fenced",
                        claim->path, owner);
    return csi_fail(why, is_busy ? GRPC_STATUS_FAILED_PRECONDITION : cause.code,
                    "cannot attach %s: %s", claim->path, cause.bytes);
}

bool csi_device_attach(const struct csi_claim *claim, struct csi_device *device, struct text *why)
{
    if (!csi_device_find(claim, device, why) ||
        (device->is_lost && !end_export(claim, device->inode, link_of(claim), why)))
        return false;
    return ((device->exists && !device->is_lost) || start_export(claim, why)) &&
           csi_device_require(claim, device, why);
}

bool csi_device_grow(const struct csi_claim *claim, const struct csi_device *device,
                     const char *mount, struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", device->inode);
    json_add_number(arguments, "size_bytes", claim->record.size_bytes);
    if (device->size_bytes < claim->record.size_bytes &&
        csi_volume_ask(claim->volume, "export-resize", arguments, why) == NULL)
        return false;
    if (claim->record.kind == CSI_EXT4)
        return csi_run(CHILD_ARGUMENTS("resize2fs", device->path), 0, why);
    return claim->record.kind != CSI_XFS ||
           csi_run(CHILD_ARGUMENTS("xfs_growfs", "-d", mount), 0, why);
}

// --- detaching -----------------------------------------------------------------------------------

// O_EXCL also finds a mount in another namespace.
static bool is_in_use(const char *path)
{
    int open_count = direct_driver_count_users(path);
    if (open_count >= 0)
        return open_count > 0;
    struct json_object *rows = json_object_new_array(), *row = json_append_object(rows);
    json_add_text(row, "block_device", path);
    tool_export_block_find_users(rows);
    CLEANUP_CLOSE int device = open(path, O_RDONLY | O_EXCL | O_CLOEXEC);
    return (device < 0 && errno == EBUSY) || json_flag(row, "connected");
}

bool csi_device_check_idle(const struct csi_claim *claim, const char *path, struct text *why)
{
    for (unsigned look = 0; look < IDLE_LOOKS; look++) {
        if (!is_in_use(path))
            return true;
        usleep(IDLE_PAUSE_US);
    }
    return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                    "%s is still open or mounted on this host, as %s", claim->path, path);
}

// An ownership can outlast its export, as when the volume was mounted anew.
static bool end_ownership(struct csi_claim *claim, struct text *why)
{
    uint64_t inode;
    TEXT(cause, 512);
    if (!csi_claim_open(claim, F_RDLCK, &cause))
        return cause.code == GRPC_STATUS_NOT_FOUND || csi_fail(why, cause.code, "%s", cause.bytes);
    return csi_claim_find_disk(claim, &inode, why) && end_export(claim, inode, NULL, why);
}

bool csi_device_detach(struct csi_claim *claim, struct text *why)
{
    struct csi_device device;
    if (!csi_volume_check(claim->volume, why) || !csi_device_find(claim, &device, why) ||
        (device.exists && !device.is_lost && !csi_device_require(claim, &device, why)) ||
        (device.path != NULL && !csi_device_check_idle(claim, device.path, why)))
        return false;
    return (device.exists ? end_export(claim, device.inode, link_of(claim), why)
                          : end_ownership(claim, why)) &&
           csi_device_set_mark(claim, CSI_SHUT_DOWN, false, why) &&
           csi_device_set_mark(claim, CSI_UNSTAGED, false, why) &&
           set_mark(mark_of(claim), false, why);
}

bool csi_device_has_ext4_errors(const struct csi_device *device)
{
    char digit;
    CLEANUP_CLOSE int count = open(
        csi_text("/sys/fs/ext4%s/errors_count", strrchr(device->path, '/')), O_RDONLY | O_CLOEXEC);
    return count >= 0 && read(count, &digit, 1) == 1 && digit != '0';
}

bool csi_device_has_aborted_ext4(const struct csi_device *device)
{
    char options[4096] = "";
    CLEANUP_CLOSE int file =
        open(csi_text("/proc/fs/ext4%s/options", strrchr(device->path, '/')), O_RDONLY | O_CLOEXEC);
    return csi_device_has_ext4_errors(device) && file >= 0 &&
           read(file, options, sizeof(options) - 1) > 0 &&
           strstr(options, "errors=continue") == NULL;
}

// Unlike fsync, this sends no flush, for which a device in standby would ask for the disk.
bool csi_device_clear_cache(const char *path, struct text *why)
{
    CLEANUP_CLOSE int device = open(path, O_RDONLY | O_CLOEXEC);
    return (device >= 0 && ioctl(device, BLKFLSBUF) == 0) ||
           csi_fail_errno(why, "cannot write back the cache of %s", path);
}
