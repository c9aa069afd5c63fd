// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_remount.h"

#include <errno.h>
#include <sys/mount.h>

#include "base/json.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/control/status.h"
#include "fs/control/status_volume.h"
#include "fs/export/export.h"
#include "fs/fuse/fuse_state.h"
#include "fs/operations/operation.h"
#include "fs/protocol/mount_options.h"
#include "fs/volume/volume.h"

static int refuse_change(const struct status_source *source, const struct mount_options *wanted,
                         const char **why)
{
    if (!wanted->is_read_only && source->volume->journal == NULL) {
        *why = "the volume was mounted read-only and cannot be remounted read-write: unmount it "
               "and mount it again";
        return -EROFS;
    }
    if (wanted->is_read_only && source->exports != NULL && exports_may_write(source->exports)) {
        *why = "a disk is exported for writing: see `lunfs export list`";
        return -ETXTBSY;
    }
    return 0;
}

int status_remount(struct status_source *source, struct json_object *arguments,
                   struct json_object *result, const char **why)
{
    struct volume *volume = source->volume;
    struct mount_options wanted = source->options;
    const char *list = json_text_or(arguments, "options", NULL);
    TEXT(sentence, 600);
    if (!mount_options_change(&wanted, list != NULL ? list : "", &sentence)) {
        *why = status_keep_sentence(result, sentence.bytes);
        return -EINVAL;
    }
    int error = refuse_change(source, &wanted, why);
    json_add_number(result, "kernel_flags", mount_options_kernel_flags(&wanted));
    if (error != 0 || json_flag(arguments, "dry_run"))
        return error;
    source->options = wanted;
    if (source->mount_state != NULL) {
        source->mount_state->atime = wanted.atime;
        source->mount_state->mount_flags = wanted.mount_flags;
        source->mount_state->has_remounted = 1;
    }
    volume->options.read_only = wanted.is_read_only;
    volume->options.no_atime = wanted.atime == MOUNT_NOATIME;
    volume->options.no_directory_atime = (wanted.mount_flags & MS_NODIRATIME) != 0;
    volume->options.strict_atime = wanted.atime == MOUNT_STRICTATIME;
    return wanted.is_read_only ? operation_sync_volume(volume) : 0;
}

// The changes that a failed worker has acknowledged are repeated by the next, before it has `fuse`.
int status_sync(struct status_source *source, struct json_object *arguments,
                struct json_object *result, const char **why)
{
    (void)result;
    const uint64_t since_ns = json_number(arguments, "since_ns");
    const uint64_t now_ns = environment_boot_ns(source->volume->environment);
    const bool has_predecessor =
        source->mount_state != NULL && source->mount_state->init_bytes != 0;
    if (source->synced_ns > since_ns || (source->fuse == NULL && !has_predecessor))
        return 0;
    *why = "the volume is not synced yet";
    if (source->fuse == NULL || source->is_syncing)
        return -EAGAIN;
    source->is_syncing = true;
    operation_sync_volume(source->volume); // sync(2) has no result
    source->is_syncing = false;
    if (volume_check(source->volume) != 0 && source->mount_state != NULL)
        return -EAGAIN;
    source->synced_ns = now_ns;
    return 0;
}
