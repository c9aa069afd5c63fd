// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/node/shutdown.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "fs/csi/node/mounts.h"

#define PLACEHOLDER_TYPE "fuse.lunfs-csi"

// Both file systems have these numbers, but not every host has a header with them.
#define SHUTDOWN_COMMAND _IOR('X', 125, uint32_t)
enum { SHUTDOWN_WITHOUT_LOG_FLUSH = 2 };

enum { LOOKS = 500, PAUSE_MS = 10, UNMOUNT_MS = 60000 };

// --- placeholders --------------------------------------------------------------------------------

// The killed processes still have files there.
static bool replace(const struct csi_claim *claim, const struct mount_entry *old,
                    const char *staging, struct text *why)
{
    CLEANUP_CLOSE int channel = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    const char *source = csi_text("%s %s %s", claim->id, old->options, staging);
    const char *data = csi_text("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other", channel);
    // kubelet makes the mount for a subPath again when it starts the container.
    return (channel >= 0 && umount2(old->place, MNT_DETACH | UMOUNT_NOFOLLOW) == 0 &&
            (!old->is_whole ||
             mount(source, old->place, PLACEHOLDER_TYPE, MS_RDONLY, data) == 0)) ||
           csi_fail_errno(why, "cannot replace the mount at %s", old->place);
}

PublishRequest *csi_shutdown_find_request(const struct mount_entry *mount)
{
    if (strcmp(mount->type, PLACEHOLDER_TYPE) != 0)
        return NULL;
    PublishRequest *request = csi_new(&publish_request__descriptor);
    Capability *capability = request->volume_capability = csi_new(&capability__descriptor);
    char *rest = csi_text("%s", mount->source);
    request->volume_id = strsep(&rest, " ");
    const char *options = strsep(&rest, " ");
    if (rest == NULL)
        return NULL;
    request->staging_target_path = rest;
    request->target_path = csi_text("%s", mount->place);
    capability->access_mode = csi_new(&access__descriptor);
    capability->access_mode->mode = MODE__SINGLE_NODE_WRITER;
    capability->mount = csi_new(&mounting__descriptor);
    // The kernel shows `discard`, but not its absence.
    capability->mount->mount_flags = csi_list_of(csi_text("nodiscard,%s", options));
    capability->mount->n_mount_flags = 1;
    return request;
}

// --- shutting down -------------------------------------------------------------------------------

static bool has_stopped(int root)
{
    return fgetxattr(root, "trusted.lunfs-csi", NULL, 0) < 0 && errno == EIO;
}

// ext4 stops at once, but then writes its journal's superblock, which can wait like any write.
static bool stop(const struct csi_claim *claim, int root, struct text *why)
{
    const struct child_options options = {.files = {root}, .closes_files = true};
    CLEANUP_CHILD struct child child;
    if ((errno = -child_fork(&child, &options)) != 0)
        return csi_fail_errno(why, "cannot start a process");
    if (child.pid == 0)
        _exit(ioctl(STDERR_FILENO + 1, SHUTDOWN_COMMAND, &(uint32_t){SHUTDOWN_WITHOUT_LOG_FLUSH}));
    bool is_stopped = false;
    for (unsigned look = 0; look < LOOKS && !is_stopped; look++) {
        usleep(PAUSE_MS * 1000);
        is_stopped = has_stopped(root);
    }
    child_detach(&child);
    return is_stopped || csi_fail(why, GRPC_STATUS_UNAVAILABLE,
                                  "the file system of %s has not shut down", claim->path);
}

// The oldest mount is that of the staging path. The placeholders come first, because the shutdown
// lets the pod end, and kubelet may then restart its container.
bool csi_shutdown_begin(const struct csi_claim *claim, dev_t device, struct text *why)
{
    const char *staging = NULL;
    CLEANUP_CLOSE int root = -1;
    MOUNT_TABLE(mounts);
    if (!mount_table_open(&mounts, MOUNT_TABLE_OWN))
        return csi_fail_errno(why, "cannot list the mounts");
    for (const struct mount_entry *each; (each = mount_table_next(&mounts)) != NULL;) {
        if (each->device != device)
            continue;
        if (staging == NULL) {
            staging = each->place;
            root = open(staging, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
            if (root < 0 && errno != EIO) // an XFS that is shut down already
                return csi_fail_errno(why, "cannot open %s", staging);
        } else if (!replace(claim, each, staging, why)) {
            return false;
        }
    }
    if (staging == NULL)
        return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION, "%s is not mounted", claim->path);
    return (root < 0 || stop(claim, root, why)) &&
           csi_device_set_mark(claim, CSI_SHUT_DOWN, true, why);
}

// --- afterwards ----------------------------------------------------------------------------------

bool csi_shutdown_prepare_unmount(const struct csi_claim *claim, struct text *why)
{
    struct csi_device device;
    return !csi_device_has_mark(claim, CSI_SHUT_DOWN) ||
           (csi_device_find(claim, &device, why) &&
            (device.path == NULL || csi_device_give_up(claim, device.inode, UNMOUNT_MS, why)));
}

// No journal is larger than this margin. A replay that waits for space keeps the claim's locks, and
// its writes must not fail: e2fsck would then empty the journal all the same.
bool csi_shutdown_check_space(const struct csi_claim *claim, struct text *why)
{
    const uint64_t needed_bytes = MIN(claim->record.size_bytes / 4, UINT64_C(2) << 30);
    uint64_t free_bytes;
    return csi_volume_free_bytes(claim->volume, &free_bytes, why) &&
           (free_bytes >= needed_bytes ||
            csi_fail(why, GRPC_STATUS_RESOURCE_EXHAUSTED,
                     "the lunfs volume %s is full: replaying the journal needs %llu MiB",
                     claim->volume->mount, (unsigned long long)(needed_bytes >> 20)));
}

bool csi_shutdown_end(const struct csi_claim *claim, const struct csi_device *device,
                      const Mounting *options, const char *staging, struct text *why)
{
    if (!csi_device_has_mark(claim, CSI_SHUT_DOWN))
        return true;
    if (!csi_shutdown_check_space(claim, why) || !csi_shutdown_prepare_unmount(claim, why) ||
        !csi_mounts_remove_everywhere(staging, why) ||
        !csi_device_check_idle(claim, device->path, why) ||
        !csi_device_give_up(claim, device->inode, 1, why))
        return false;
    usleep(PAUSE_MS * 1000);
    return csi_mounts_stage(device->path, claim->record.kind, options, staging, why) &&
           csi_device_set_mark(claim, CSI_SHUT_DOWN, false, why);
}
