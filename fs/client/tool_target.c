// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_target.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/error.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/probe/volume_file.h"
#include "fs/probe/volume_probe.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/detailed_status.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/run_lock.h"

static bool is_served(const uint8_t volume_id[16])
{
    char socket[RUN_PATH_BYTES];
    struct json_object *answer = NULL;
    TEXT(ignored, 1);
    int result = run_lock_wait(volume_id, 0);
    if (result != -EACCES)
        return result == -ETIMEDOUT;
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, socket);
    result = control_client_call(socket, "mount-point", NULL, &answer, &ignored);
    json_object_put(answer);
    return result == 0;
}

static void set_mounted(struct tool_target *target, const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, path);
    snprintf(target->socket, sizeof(target->socket), "%s", path);
    target->is_mounted = true;
    command_event_note_socket(path);
}

// The path from the root on, without looking at what it names.
static void make_absolute(const char *what, char path[PATH_MAX])
{
    char here[PATH_MAX] = "";
    bool is_relative = what[0] != '/' && getcwd(here, sizeof(here)) != NULL;
    int length =
        snprintf(path, PATH_MAX, "%.*s%s%s", PATH_MAX / 2, here, is_relative ? "/" : "", what);
    for (length = length < PATH_MAX ? length : PATH_MAX - 1; length > 1 && path[length - 1] == '/';
         length--)
        path[length - 1] = '\0';
}

// Only root may open the lock files, because whoever holds one keeps the volume from being mounted.
// Other users ask each daemon for its mount point.
static bool ask_for_mount(const char *directory, struct tool_target *target)
{
    glob_t sockets = {0};
    glob(RUN_DIRECTORY "/*" CONTROL_SOCKET_SUFFIX CONTROL_READERS_SUFFIX, 0, NULL, &sockets);
    bool is_found = false;
    for (size_t i = 0; i < sockets.gl_pathc && !is_found; i++) {
        struct json_object *answer = NULL;
        char *socket = sockets.gl_pathv[i];
        TEXT(ignored, 1);
        socket[strlen(socket) - strlen(CONTROL_READERS_SUFFIX)] = '\0';
        int result = control_client_call(socket, "mount-point", NULL, &answer, &ignored);
        target->is_denied = target->is_denied || result == -EACCES;
        is_found = result == 0 && strcmp(json_text(answer, "mount"), directory) == 0;
        if (is_found)
            text_copy(target->socket, sizeof(target->socket), socket);
        json_object_put(answer);
    }
    globfree(&sockets);
    target->is_mounted = target->is_mounted || is_found;
    return is_found;
}

static bool find_mount(const char *directory, struct tool_target *target)
{
    uint8_t volume_id[16];
    if (geteuid() != 0)
        return ask_for_mount(directory, target);
    if (!run_lock_find(directory, volume_id))
        return false;
    set_mounted(target, volume_id);
    return true;
}

// After a search that failed at the mount point in `target->name`. False if that is no lunfs mount.
static bool explain_unreachable(const struct tool_target *target, struct text *why)
{
    if (!fuse_mount_is_lunfs(target->name, NULL, 0))
        return false;
    text_init(why, why->bytes, why->capacity);
    if (target->is_denied)
        text_add(why, "%s: " CONTROL_NOT_A_MEMBER, target->name);
    else if (geteuid() != 0)
        text_add(why, "%s: its daemon is rejoining or has stopped; run the command as root",
                 target->name);
    else
        text_add(why, "%s: its daemon is not running; unmount the volume and mount it again",
                 target->name);
    return true;
}

static bool find_device(const char *what, struct tool_target *target, struct text *why)
{
    if (!volume_find(what, target->name, why)) {
        if (geteuid() != 0)
            text_add(why, " (searching devices needs root permission; or name the mount point)");
        return false;
    }
    int result = volume_probe(target->name, &target->geometry);
    if (result == -ENOTBLK) {
        text_add(why, "%s is neither a lunfs mount on this host nor a device", what);
        return false;
    }
    if (result != 0) {
        text_add(why, "%s: %s%s", target->name, error_text(result),
                 result == -EACCES ? " (run as root, or name the mount point)" : "");
        return false;
    }
    if (is_served(target->geometry.uuid))
        set_mounted(target, target->geometry.uuid);
    return true;
}

// As the kernel knows it: no daemon is asked. 0: it does not say.
static uint64_t device_of(const char *directory)
{
    struct statx found;
    return statx(AT_FDCWD, directory, AT_STATX_DONT_SYNC, 0, &found) == 0
               ? (uint64_t)found.stx_dev_major << 32 | found.stx_dev_minor
               : 0;
}

// Of a bind mount: the one that its daemon made.
static bool find_original(uint64_t device, struct tool_target *target)
{
    char origin[PATH_MAX];
    if (device == 0)
        return false;
    MOUNT_TABLE(mounts);
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    for (const struct mount_entry *entry; (entry = mount_table_next(&mounts)) != NULL;) {
        if (!mount_entry_is_lunfs(entry) || device_of(entry->place) != device ||
            !find_mount(entry->place, target))
            continue;
        text_copy(target->name, sizeof(target->name), entry->place);
        return true;
    }
    // That may have been unmounted.
    return mount_type_read_origin((uint32_t)device, origin) &&
           !fuse_mount_is_lunfs(origin, NULL, 0) && find_mount(origin, target);
}

// The lunfs mount that holds the path; the longest mount point is the one that is seen.
static bool find_enclosing(const char *path, struct tool_target *target)
{
    char found[PATH_MAX] = "";
    MOUNT_TABLE(mounts);
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    for (const struct mount_entry *entry; (entry = mount_table_next(&mounts)) != NULL;) {
        if (mount_entry_is_lunfs(entry) && path_is_within(path, entry->place) &&
            strlen(entry->place) > strlen(found))
            text_copy(found, sizeof(found), entry->place);
    }
    text_copy(target->name, sizeof(target->name), found);
    return found[0] != '\0' &&
           (find_mount(found, target) || find_original(device_of(found), target));
}

bool tool_target_find(const char *what, struct tool_target *target, struct text *why)
{
    char path[PATH_MAX], resolved[PATH_MAX];
    *target = (struct tool_target){0};
    make_absolute(what, path);
    snprintf(target->name, sizeof(target->name), "%s", path);
    if (find_mount(path, target) || find_enclosing(path, target))
        return true;
    const struct tool_target enclosing = *target;
    if (find_device(what, target, why))
        return true;
    if (explain_unreachable(&enclosing, why) || realpath(what, resolved) == NULL)
        return false;
    if (find_enclosing(resolved, target))
        return true;
    explain_unreachable(target, why);
    return false;
}

bool tool_target_of_file(const char *file, struct tool_target *target, struct text *why)
{
    char path[PATH_MAX], resolved[PATH_MAX];
    *target = (struct tool_target){0};
    make_absolute(file, path);
    text_copy(target->name, sizeof(target->name), path);
    if (find_mount(path, target) || find_enclosing(path, target) ||
        (realpath(file, resolved) != NULL && find_enclosing(resolved, target)))
        return true;
    if (!explain_unreachable(target, why))
        text_add(why, "%s is not on a lunfs mount of this host", file);
    return false;
}

bool tool_target_only(struct tool_target *target, struct text *why)
{
    unsigned count = 0;
    MOUNT_TABLE(mounts);
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    *target = (struct tool_target){0};
    for (const struct mount_entry *entry; (entry = mount_table_next(&mounts)) != NULL;) {
        if (!mount_entry_is_lunfs(entry))
            continue;
        snprintf(target->name, sizeof(target->name), "%s", entry->place);
        count += find_mount(entry->place, target);
    }
    if (count == 0 && !explain_unreachable(target, why))
        text_add(why, "no lunfs volume is mounted on this host");
    else if (count > 1)
        text_add(why, "several lunfs volumes are mounted on this host; name the mount point");
    return count == 1;
}

static int failure_status = TOOL_EXIT_FAILURE; // by the last answer

static void note_status(int error, bool is_unfinished)
{
    failure_status = is_unfinished     ? DETAILED_STATUS_UNFINISHED
                     : error == -EBUSY ? DETAILED_STATUS_BUSY
                                       : TOOL_EXIT_FAILURE;
}

// Monitors ask for `info` and `nodes`, and must not take an old daemon's volume for failed.
static int check_release(const struct tool_target *target, const char *verb, struct text *why)
{
    static char accepted[sizeof(target->socket)];
    if (strcmp(verb, "info") == 0 || strcmp(verb, "nodes") == 0 ||
        strcmp(accepted, target->socket) == 0)
        return 0;
    int error = control_client_check_release(target->socket, why);
    if (error == 0)
        text_copy(accepted, sizeof(accepted), target->socket);
    return error;
}

int tool_target_try(const struct tool_target *target, const char *verb,
                    struct json_object *arguments, struct json_object **result, bool *is_unfinished,
                    struct text *why)
{
    *is_unfinished = false;
    int error = check_release(target, verb, why);
    if (error == 0)
        error = control_client_try(target->socket, verb, arguments, result, is_unfinished, why);
    note_status(error, *is_unfinished);
    return error;
}

int tool_target_failure_status(void)
{
    return getenv(DETAILED_STATUS_VARIABLE) != NULL ? failure_status : TOOL_EXIT_FAILURE;
}

static struct json_object *ask(const struct tool_target *target, const char *verb,
                               struct json_object *arguments, unsigned tries)
{
    struct json_object *result = NULL;
    TEXT(why, 512);
    bool is_unfinished = false;
    int error = check_release(target, verb, &why);
    if (error == 0)
        error = control_client_repeat(target->socket, verb, arguments, tries, &result,
                                      &is_unfinished, &why);
    note_status(error, is_unfinished);
    if (error == 0)
        return result;
    if (error_is_check(error))
        tool_fail(0, "%s: LUNFS-%04d: %s", target->name, -error, why.bytes);
    else
        tool_fail(0, "%s: %s%s", target->name, why.bytes,
                  error == -ECONNREFUSED || access(target->socket, F_OK) != 0
                      ? " (the daemon has stopped or is rejoining the cluster; see 'lunfs nodes' "
                        "and the log)"
                      : "");
    return NULL;
}

struct json_object *tool_target_ask(const struct tool_target *target, const char *verb,
                                    struct json_object *arguments)
{
    return ask(target, verb, arguments, 1);
}

struct json_object *tool_target_follow(const struct tool_target *target, const char *verb,
                                       struct json_object *arguments)
{
    enum { PATIENCE_MS = 30000 };
    return ask(target, verb, arguments, PATIENCE_MS / CONTROL_PATIENCE_MS);
}

struct block_device *tool_open_volume(const char *path)
{
    struct block_device *device;
    TEXT(why, 512);
    int result =
        volume_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device, &why);
    if (result == 0)
        return device;
    tool_fail(0, "%s: %s", path, why.length > 0 ? why.bytes : error_text(result));
    return NULL;
}

struct block_device *tool_target_open(const struct tool_target *target)
{
    struct block_device *device;
    int result = block_device_file_open(
        target->name, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result == 0)
        return device;
    tool_fail(0, "%s: %s", target->name, error_text(result));
    return NULL;
}

bool tool_target_device(const char *what, char path[PATH_MAX])
{
    struct stat status;
    struct tool_target target;
    TEXT(why, 512);
    if (stat(what, &status) == 0 && (S_ISBLK(status.st_mode) || S_ISREG(status.st_mode))) {
        snprintf(path, PATH_MAX, "%s", what);
        return true;
    }
    bool is_found = tool_target_find(what, &target, &why) && !target.is_mounted;
    if (is_found)
        snprintf(path, PATH_MAX, "%s", target.name);
    else
        tool_fail(0, "%s", why.length > 0 ? why.bytes : "name the device, not its mount");
    return is_found;
}
