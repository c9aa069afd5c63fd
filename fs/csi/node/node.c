// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/node/node.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/version.h"
#include "base/host/child.h"
#include "fs/csi/node/device.h"
#include "fs/csi/node/mounts.h"
#include "fs/csi/node/shutdown.h"
#include "fs/csi/store/wish.h"

enum { UNMOUNT_LOOK_MS = 1000 };

static int open_locks(void)
{
    return mkdir(CSI_RUN_DIRECTORY, 0700) == 0 || errno == EEXIST
               ? open(CSI_RUN_DIRECTORY "/locks", O_RDWR | O_CREAT | O_CLOEXEC, 0600)
               : -1;
}

bool csi_node_try_lock(const char *id)
{
    return csi_lock_try(open_locks(), csi_lock_byte(id), F_WRLCK) == 0;
}

// Orders the calls of this host, also those of two drivers during an upgrade, without the volume.
static bool begin(struct csi_claim *claim, const char *id, struct text *why)
{
    if (!csi_claim_parse(claim, CSI_CLAIMS, id, why))
        return false;
    int locks = open_locks();
    return locks >= 0 ? csi_lock(locks, id, F_WRLCK, why)
                      : csi_fail_errno(why, "cannot open " CSI_RUN_DIRECTORY "/locks");
}

// With it, a change on another host makes the kernel drop all names, and with them whatever is
// mounted inside a claim, such as a Secret.
static bool check_options(const struct csi_claim *claim, const char *options, struct text *why)
{
    return claim->record.kind != CSI_DIRECTORY ||
           strstr(csi_text(",%s,", options), ",keep-names,") == NULL ||
           csi_fail(
               why, GRPC_STATUS_FAILED_PRECONDITION,
               "this host has mounted %s with keep-names, which would remove the mounts inside "
               "a shared directory: mount it without that option",
               claim->volume->mount);
}

// An older one lets two pods of this host write to one disk, and a pod leave its quota. It still
// runs after an upgrade of its package.
static bool check_daemon(const struct csi_claim *claim, struct text *why)
{
    const struct csi_volume *volume = claim->volume;
    struct json_object *info = csi_volume_ask(volume, "info", NULL, why);
    const char *version = json_text(info, "version");
    return info != NULL &&
           (strverscmp(version, LUNFS_PEER_VERSION_MIN) >= 0 ||
            csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                     "this host runs lunfsd %s, and claims need " LUNFS_PEER_VERSION_MIN
                     ": upgrade it, and run `lunfs restart %s`",
                     version, volume->mount)) &&
           check_options(claim, json_text(info, "options"), why);
}

// The shared lock keeps a deletion away.
static bool begin_use(struct csi_claim *claim, const char *id, Capability *capability,
                      struct text *why)
{
    return csi_wish_check_complete(&capability, 1, why) && begin(claim, id, why) &&
           csi_claim_open(claim, F_RDLCK, why) && check_daemon(claim, why) &&
           csi_wish_check_kind(&claim->record, capability, GRPC_STATUS_FAILED_PRECONDITION, why);
}

static bool check_mounted(const struct csi_claim *claim, const struct csi_device *device,
                          const char *path, grpc_status_code code, struct text *why)
{
    struct csi_place place;
    return csi_mounts_look(path, &place, why) &&
           ((place.state == CSI_PLACE_MOUNTED && place.device == device->number) ||
            csi_fail(why, code, "%s is not mounted at %s", claim->path, path));
}

// --- staging -------------------------------------------------------------------------------------

// kubelet does not unstage after a final error, so the disk would stay with this host.
static bool undo_stage(struct csi_claim *claim, struct text *why)
{
    TEXT(cause, 512);
    return !csi_device_detach(claim, &cause) &&
           csi_fail(why, GRPC_STATUS_UNAVAILABLE, "; %s", cause.bytes);
}

// What a full volume has left. A new mount would wait for the old one, with the claim's lock.
static bool end_old_mount(const struct csi_claim *claim, const struct csi_device *device,
                          const StageRequest *request, struct text *why)
{
    return (!csi_device_has_mark(claim, CSI_UNSTAGED) ||
            csi_device_check_idle(claim, device->path, why)) &&
           csi_shutdown_end(claim, device, request->volume_capability->mount,
                            request->staging_target_path, why) &&
           csi_device_set_mark(claim, CSI_UNSTAGED, false, why);
}

bool csi_node_stage(const struct csi_call *call)
{
    const StageRequest *request = call->request;
    const char *path = request->staging_target_path;
    struct csi_claim claim;
    struct csi_device device;
    TEXT(cause, 512);
    if (!csi_mounts_check_path(path, "staging path", call->why) ||
        !begin_use(&claim, request->volume_id, request->volume_capability, call->why))
        return false;
    if (claim.record.kind == CSI_DIRECTORY)
        return true;
    if (!csi_device_attach(&claim, &device, call->why) ||
        !end_old_mount(&claim, &device, request, call->why))
        return false;
    if (csi_kind_is_formatted(claim.record.kind) &&
        !csi_mounts_stage(device.path, claim.record.kind, request->volume_capability->mount, path,
                          call->why))
        return undo_stage(&claim, call->why);
    // A clone's file system has the size of its source, and kubelet does not know that. Other
    // growth may have to wait for the disk's owner, and NodeExpandVolume reports its result.
    if (*claim.record.source != '\0' && csi_kind_is_formatted(claim.record.kind)) {
        if (!csi_device_grow(&claim, &device, path, call->why))
            return false;
    } else if (device.size_bytes < claim.record.size_bytes &&
               !csi_device_grow(&claim, &device, path, &cause)) {
        csi_log("%s has not grown yet: %s", claim.path, cause.bytes);
    }
    csi_log("staged %s as %s", claim.path, device.path);
    return true;
}

// True if the path is free, but the file system's last writes wait for space. Only the process that
// unmounts it waits with them, so that is a child. After false, the caller finds out the result.
static bool leaves_waiting_writes(const struct csi_claim *claim, const char *path)
{
    struct csi_device device;
    struct csi_place place;
    CLEANUP_CHILD struct child child;
    TEXT(ignored, 512);
    if (child_fork(&child, &(struct child_options){.closes_files = true}) != 0)
        return false;
    if (child.pid == 0)
        _exit(csi_mounts_remove_everywhere(path, &ignored) ? EXIT_SUCCESS : EXIT_FAILURE);
    while (!child_wait(&child, UNMOUNT_LOOK_MS)) {
        if (csi_device_find(claim, &device, &ignored) && device.is_waiting &&
            csi_mounts_look(path, &place, &ignored) && place.state != CSI_PLACE_MOUNTED) {
            child_detach(&child);
            return true;
        }
    }
    return false;
}

bool csi_node_unstage(const struct csi_call *call)
{
    const UnstageRequest *request = call->request;
    struct csi_claim claim;
    if (!csi_mounts_check_path(request->staging_target_path, "staging path", call->why) ||
        !begin(&claim, request->volume_id, call->why))
        return false;
    if (!csi_device_may_exist(&claim))
        return true;
    // Without the volume, the unmount would hang in the kernel.
    if (!csi_volume_check(claim.volume, call->why) ||
        !csi_shutdown_prepare_unmount(&claim, call->why))
        return false;
    if (leaves_waiting_writes(&claim, request->staging_target_path)) {
        csi_log("%s stays on this host until its last writes have found space", claim.path);
        return csi_device_set_mark(&claim, CSI_UNSTAGED, true, call->why);
    }
    if (!csi_mounts_remove_everywhere(request->staging_target_path, call->why) ||
        !csi_device_detach(&claim, call->why))
        return false;
    csi_log("unstaged %s", claim.path);
    return true;
}

// --- publishing ----------------------------------------------------------------------------------

// An administrator has kept the claim after all. Its writes may still fail for a while (rule 162).
static bool cancel_deletion(const struct csi_claim *claim, struct text *why)
{
    if (!csi_claim_is_deleting(claim))
        return true;
    if (!csi_claim_set_deleting(claim, false, why))
        return false;
    sleep(CSI_GIVE_UP_S + 1);
    return true;
}

// An XFS that has shut down does not show its device, so it counts as not mounted.
static bool check_staged(const struct csi_claim *claim, const struct csi_device *device,
                         const char *staging, struct text *why)
{
    return check_mounted(claim, device, staging, GRPC_STATUS_FAILED_PRECONDITION, why) &&
           (!csi_device_has_aborted_ext4(device) ||
            csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                     "the ext4 of %s has stopped after an error: remove its pods from this node, "
                     "so that it is checked and mounted again",
                     claim->path));
}

// Relative to the claim's directory, or absolute. NULL after a failure.
static const char *find_source(const struct csi_claim *claim, const PublishRequest *request,
                               struct text *why)
{
    const char *staging = request->staging_target_path;
    struct csi_device device;
    if (claim->record.kind == CSI_DIRECTORY)
        return CSI_DATA;
    if (!cancel_deletion(claim, why) || !csi_device_require(claim, &device, why))
        return NULL;
    if (csi_kind_is_formatted(claim->record.kind))
        return csi_shutdown_end(claim, &device, request->volume_capability->mount, staging, why) &&
                       check_staged(claim, &device, staging, why)
                   ? staging
                   : NULL;
    return csi_device_clear_cache(device.path, why) ? device.path : NULL;
}

bool csi_node_publish(const struct csi_call *call)
{
    const PublishRequest *request = call->request;
    struct csi_claim claim;
    if (!csi_mounts_check_path(request->target_path, "target path", call->why) ||
        !begin_use(&claim, request->volume_id, request->volume_capability, call->why))
        return false;
    if (*request->staging_target_path != '/')
        return csi_fail(call->why, GRPC_STATUS_FAILED_PRECONDITION,
                        "the request has no absolute staging path");
    const char *path = find_source(&claim, request, call->why);
    if (path == NULL)
        return false;
    int source = openat(claim.directory, path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (source < 0)
        return csi_fail_errno(call->why, "cannot open the content of %s", claim.path);
    return csi_mounts_bind(source, claim.record.kind, request->volume_capability->mount,
                           request->readonly || csi_wish_is_read_only(request->volume_capability),
                           request->target_path, call->why);
}

// Only what publishing has made: an empty directory, or an empty file.
static bool remove_target(const char *path, struct text *why)
{
    struct stat status;
    if (lstat(path, &status) == 0 && !S_ISDIR(status.st_mode) &&
        (!S_ISREG(status.st_mode) || status.st_size > 0))
        return csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                        "%s is a file that the driver has not made", path);
    return remove(path) == 0 || errno == ENOENT || csi_fail_errno(why, "cannot remove %s", path);
}

bool csi_node_unpublish(const struct csi_call *call)
{
    const UnpublishRequest *request = call->request;
    const char *path = request->target_path;
    struct csi_claim claim;
    struct csi_place place;
    if (!csi_mounts_check_path(path, "target path", call->why) ||
        !begin(&claim, request->volume_id, call->why) || !csi_mounts_look(path, &place, call->why))
        return false;
    if (place.state == CSI_PLACE_MOUNTED && place.is_device && !csi_mounts_is_dead(&place) &&
        (!csi_volume_check(claim.volume, call->why) || !csi_device_clear_cache(path, call->why)))
        return false;
    return csi_mounts_remove(path, call->why) && remove_target(path, call->why);
}

// --- growing -------------------------------------------------------------------------------------

bool csi_node_grow(const struct csi_call *call)
{
    const NodeGrowRequest *request = call->request;
    struct csi_claim claim;
    struct csi_device device;
    if (*request->volume_path == '\0')
        return csi_fail(call->why, GRPC_STATUS_INVALID_ARGUMENT, "the request has no volume path");
    if (!begin(&claim, request->volume_id, call->why) ||
        !csi_claim_open(&claim, F_RDLCK, call->why))
        return false;
    int64_t size_bytes = (int64_t)claim.record.size_bytes;
    ((Growth *)call->reply)->capacity_bytes = size_bytes;
    if (request->capacity_range != NULL && request->capacity_range->required_bytes > size_bytes)
        return csi_fail(call->why, GRPC_STATUS_OUT_OF_RANGE,
                        "the controller has granted %s only %" PRId64 " bytes", claim.path,
                        size_bytes);
    if (claim.record.kind == CSI_DIRECTORY)
        return true;
    // A pod's mount may be read-only.
    const char *path =
        *request->staging_target_path != '\0' ? request->staging_target_path : request->volume_path;
    return csi_mounts_check_path(path, "volume path", call->why) &&
           csi_device_require(&claim, &device, call->why) &&
           (!csi_kind_is_formatted(claim.record.kind) ||
            check_mounted(&claim, &device, path, GRPC_STATUS_NOT_FOUND, call->why)) &&
           csi_device_grow(&claim, &device, path, call->why);
}
