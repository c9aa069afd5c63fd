// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/store/volume.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>
#include <uuid/uuid.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/csi_folder.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/persistent_id.h"

enum { PATIENCE_S = 100, REPEAT_US = 20000, FREE_BYTES_MIN = 4 << 20 };

static void init(struct csi_volume *volume, const uint8_t uuid[16])
{
    *volume = (struct csi_volume){.root = -1, .folder = -1, .locks = -1};
    memcpy(volume->uuid, uuid, sizeof(volume->uuid));
    uuid_unparse_lower(uuid, volume->name);
}

bool csi_volume_name(struct csi_volume *volume, const char *text)
{
    uuid_t uuid;
    if (uuid_parse_range(text, text + strnlen(text, CSI_UUID_LENGTH), uuid) != 0)
        return false;
    init(volume, uuid);
    return true;
}

size_t csi_volume_list(struct csi_volume **volumes)
{
    uint8_t(*uuids)[16];
    size_t held_count = run_lock_list(&uuids), count = 0;
    *volumes = memory_resize(NULL, held_count + 1, sizeof(**volumes));
    for (size_t i = 0; i < held_count; i++) {
        struct run_lock_holder holder;
        if (run_lock_read(uuids[i], &holder) && !fuse_mount_is_read_only(holder.directory))
            init(*volumes + count++, uuids[i]);
    }
    return count;
}

// The full list takes longer with each published claim. The driver makes it every few seconds, so
// the index also has the volumes of daemons without a supervisor.
static bool choose_only(struct csi_volume *volume, struct text *why)
{
    uint8_t(*uuids)[16];
    if (run_lock_list_indexed(&uuids) == 1) {
        init(volume, uuids[0]);
        return true;
    }
    struct csi_volume *volumes;
    size_t count = csi_volume_list(&volumes);
    if (count == 0)
        return csi_fail(why, GRPC_STATUS_UNAVAILABLE, CSI_NO_VOLUME);
    *volume = volumes[0];
    return count == 1 ||
           csi_fail(
               why, GRPC_STATUS_INVALID_ARGUMENT,
               "this host has %zu lunfs volumes, so the storage class needs the parameter 'volume'",
               count);
}

bool csi_volume_choose(struct csi_volume *volume, const char *wish, struct text *why)
{
    uint8_t uuid[16];
    if (wish == NULL)
        return choose_only(volume, why);
    if (*wish != '/') {
        const char *text = wish + (strncasecmp(wish, "UUID=", 5) == 0 ? 5 : 0);
        return (strlen(text) == CSI_UUID_LENGTH && csi_volume_name(volume, text)) ||
               csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                        "the parameter 'volume' must be a mount point or a UUID, not '%s'", wish);
    }
    char *mount = csi_text("%s", wish);
    for (size_t end = strlen(mount); end > 1 && mount[end - 1] == '/'; end--)
        mount[end - 1] = '\0';
    if (!run_lock_find(mount, uuid))
        return csi_fail(why, GRPC_STATUS_UNAVAILABLE,
                        "no lunfs volume is mounted at %s on this host", mount);
    init(volume, uuid);
    return true;
}

// --- opening -------------------------------------------------------------------------------------

bool csi_volume_check(struct csi_volume *volume, struct text *why)
{
    struct run_lock_holder holder;
    struct mount_health health;
    if (!run_lock_read(volume->uuid, &holder))
        return csi_fail(why, GRPC_STATUS_UNAVAILABLE,
                        "the lunfs volume %s is not mounted on this host, or its daemon has died",
                        volume->name);
    text_copy(volume->mount, sizeof(volume->mount), holder.directory);
    mount_health_read_daemon(volume->uuid, &health);
    volume->needs_fsck = health.needs_fsck;
    return health.state == MOUNT_RUNNING ||
           csi_fail(why, GRPC_STATUS_UNAVAILABLE, "the lunfs volume %s is %s on this host%s%s",
                    volume->mount, mount_state_name(health.state),
                    *health.reason != '\0' ? ": " : "", health.reason);
}

// The ID that a daemon reports for a file is keyed with the UUID of its volume.
static bool is_mounted(const struct csi_volume *volume)
{
    struct persistent_id reported, expected;
    return persistent_id_read(volume->root, &reported) == 0 &&
           persistent_id_read_original(volume->root, volume->uuid, &expected) == 0 &&
           strcmp(reported.text, expected.text) == 0;
}

static bool open_folder(struct csi_volume *volume, struct text *why)
{
    struct stat status;
    int folder = path_beneath_open(volume->root, CSI_FOLDER, O_RDONLY | O_DIRECTORY, 0);
    if (folder == -ENOENT)
        return true;
    if (folder < 0 || fstat(folder, &status) != 0)
        return csi_fail_errno(why, "cannot open %s/" CSI_FOLDER, volume->mount);
    volume->folder = folder;
    return path_is_root_only(&status) ||
           csi_fail(why, GRPC_STATUS_FAILED_PRECONDITION,
                    "%s/" CSI_FOLDER " must belong to root, and be writable only for root",
                    volume->mount);
}

bool csi_volume_open(struct csi_volume *volume, struct text *why)
{
    if (!csi_volume_check(volume, why))
        return false;
    volume->root = open(volume->mount, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (volume->root < 0)
        return csi_fail_errno(why, "cannot open %s", volume->mount);
    if (!is_mounted(volume))
        return csi_fail(why, GRPC_STATUS_UNAVAILABLE,
                        "the lunfs volume %s is not mounted at %s on this host", volume->name,
                        volume->mount);
    return open_folder(volume, why);
}

bool csi_volume_prepare(struct csi_volume *volume, struct text *why)
{
    if (volume->folder >= 0)
        return true;
    if (mkdirat(volume->root, CSI_FOLDER, 0700) != 0 && errno != EEXIST)
        return csi_fail_errno(why, "cannot create %s/" CSI_FOLDER, volume->mount);
    return open_folder(volume, why);
}

bool csi_volume_lock(struct csi_volume *volume, const char *name, short type, struct text *why)
{
    if (volume->locks < 0)
        volume->locks = openat(volume->folder, "locks", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    return volume->locks >= 0
               ? csi_lock(volume->locks, name, type, why)
               : csi_fail_errno(why, "cannot open %s/" CSI_FOLDER "/locks", volume->mount);
}

// --- asking --------------------------------------------------------------------------------------

struct json_object *csi_volume_ask(const struct csi_volume *volume, const char *verb,
                                   struct json_object *arguments, struct text *why)
{
    char socket[RUN_PATH_BYTES];
    run_path(volume->uuid, CONTROL_SOCKET_SUFFIX, socket);
    for (uint64_t deadline_s = clock_now_s(CLOCK_MONOTONIC) + PATIENCE_S;; usleep(REPEAT_US)) {
        struct json_object *result = NULL;
        bool is_unfinished = false;
        TEXT(cause, 768);
        int error = control_client_try(socket, verb, arguments, &result, &is_unfinished, &cause);
        if (error == 0)
            return result;
        is_unfinished = is_unfinished || error == -EALREADY;
        if (is_unfinished && clock_now_s(CLOCK_MONOTONIC) < deadline_s)
            continue;
        text_add(why, "lunfsd: %s", cause.bytes);
        errno = is_unfinished ? ETIMEDOUT : error_to_errno(error);
        csi_fail_as(why, errno);
        return NULL;
    }
}

struct json_object *csi_volume_ask_of(const struct csi_volume *volume, const char *verb,
                                      uint64_t inode, struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", inode);
    json_add_flag(arguments, "no_extents", true);
    return csi_volume_ask(volume, verb, arguments, why);
}

bool csi_volume_free_bytes(const struct csi_volume *volume, uint64_t *bytes, struct text *why)
{
    struct statvfs space = {.f_bavail = 0};
    bool is_read = fstatvfs(volume->root, &space) == 0;
    *bytes = space.f_bavail * space.f_frsize;
    if (*bytes < FREE_BYTES_MIN)
        *bytes = 0;
    if (is_read && (space.f_flag & ST_RDONLY) != 0)
        return csi_fail(why, GRPC_STATUS_UNAVAILABLE,
                        "the lunfs volume %s is mounted read-only on this host", volume->mount);
    return is_read || csi_fail_errno(why, "cannot read the free space of %s", volume->mount);
}

bool csi_volume_check_space(const struct csi_volume *volume, struct text *why)
{
    uint64_t bytes;
    return csi_volume_free_bytes(volume, &bytes, why) &&
           (bytes > 0 || csi_fail(why, GRPC_STATUS_RESOURCE_EXHAUSTED,
                                  "the lunfs volume %s is full", volume->mount));
}

void csi_volume_find_problem(const struct csi_volume *volume, struct text *problem)
{
    if (csi_volume_check_space(volume, problem) && volume->needs_fsck)
        text_add(problem, "the lunfs volume %s is damaged, and needs fsck.lunfs", volume->mount);
}

Pair *csi_volume_label(const struct csi_volume *volume)
{
    Pair *label = csi_new(&pair__descriptor);
    label->key = csi_text(CSI_DRIVER_NAME "/%s", volume->name);
    label->value = csi_text("true");
    return label;
}

bool csi_volume_is_in(const struct csi_volume *volume, const Topology *topology)
{
    const Pair *label = csi_volume_label(volume);
    for (size_t i = 0; i < topology->n_segments; i++) {
        if (strcmp(topology->segments[i]->key, label->key) == 0)
            return strcmp(topology->segments[i]->value, label->value) == 0;
    }
    return false;
}
