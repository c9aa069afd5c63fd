// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/binds/bind_mounts.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/pidfd.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/run_lock.h"

#define CLEANUP_GLOB __attribute__((cleanup(globfree)))

enum { NAME_BYTES = 64, DECIMAL = 10 };

// --- finding -------------------------------------------------------------------------------------

struct wanted {
    unsigned connection;
    const char *device, *directory; // in its place, unless they are NULL
};

static bool is_wanted(const struct wanted *wanted, const struct mount_entry *mount)
{
    char origin[PATH_MAX];
    if (wanted->device == NULL)
        return minor(mount->device) == wanted->connection;
    return strcmp(mount->source, wanted->device) == 0 &&
           mount_type_read_origin(minor(mount->device), origin) &&
           strcmp(origin, wanted->directory) == 0;
}

// `process` is its directory in /proc. `seen` collects the namespaces, so that each is read once.
static bool search_namespace(const char *process, const struct wanted *wanted, struct paths *seen,
                             struct text *where)
{
    char identity[NAME_BYTES] = "";
    MOUNT_TABLE(mounts);
    TEXT(link, NAME_BYTES);
    TEXT(path, NAME_BYTES);
    text_add(&link, "%s/ns/mnt", process);
    text_add(&path, "%s/mountinfo", process);
    if (readlink(link.bytes, identity, sizeof(identity) - 1) < 0 || paths_have(seen, identity))
        return false;
    if (!mount_table_open(&mounts, path.bytes))
        return false;
    paths_add(seen, identity);
    for (const struct mount_entry *mount; (mount = mount_table_next(&mounts)) != NULL;) {
        if (mount_entry_is_lunfs(mount) && is_wanted(wanted, mount)) {
            text_add(where, "%s", mount->place);
            return true;
        }
    }
    return false;
}

static bool search(const struct wanted *wanted, struct text *where)
{
    CLEANUP_PATHS struct paths seen = {.count = 0};
    CLEANUP_GLOB glob_t processes = {.gl_pathc = 0};
    if (search_namespace("/proc/self", wanted, &seen, where))
        return true;
    glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &processes);
    for (size_t i = 0; i < processes.gl_pathc; i++) {
        if (search_namespace(processes.gl_pathv[i], wanted, &seen, where)) {
            text_add(where, " of process %s", strrchr(processes.gl_pathv[i], '/') + 1);
            return true;
        }
    }
    return false;
}

bool bind_mount_find_of_connection(unsigned connection, struct text *where)
{
    return search(&(struct wanted){.connection = connection}, where);
}

bool bind_mount_find_of_origin(const char *device, const char *directory, struct text *where)
{
    return search(&(struct wanted){.device = device, .directory = directory}, where);
}

// --- mounting again ------------------------------------------------------------------------------

// The process that listens on the control socket, or -errno.
static pid_t find_daemon(const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    struct ucred peer;
    socklen_t length = sizeof(peer);
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, path);
    CLEANUP_CLOSE int link = local_socket_connect_at_once(path);
    if (link < 0)
        return link;
    return getsockopt(link, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 ? peer.pid : -errno;
}

// A copy of one of its descriptors of /dev/fuse, or -errno.
static int copy_channel(pid_t daemon)
{
    CLEANUP_CLOSE int process = pidfd_open(daemon, 0);
    CLEANUP_GLOB glob_t files = {.gl_pathc = 0};
    TEXT(pattern, NAME_BYTES);
    if (process < 0)
        return -errno;
    text_add(&pattern, "/proc/%d/fd/*", (int)daemon);
    glob(pattern.bytes, GLOB_NOSORT, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        char target[NAME_BYTES] = "";
        const char *link = files.gl_pathv[i];
        if (readlink(link, target, sizeof(target) - 1) < 0 || strcmp(target, "/dev/fuse") != 0)
            continue;
        int copy = pidfd_getfd(process, (int)strtol(strrchr(link, '/') + 1, NULL, DECIMAL), 0);
        return copy >= 0 ? copy : -errno;
    }
    return -ENOTCONN;
}

// For a channel that has a connection, fuse_get_tree() returns that one's superblock. It cannot
// make a new one, because rootmode= is missing.
int bind_mount_restore_origin(const uint8_t volume_id[16], const char *device,
                              const char *directory, unsigned long flags)
{
    TEXT(options, NAME_BYTES);
    pid_t daemon = find_daemon(volume_id);
    CLEANUP_CLOSE int channel = daemon < 0 ? daemon : copy_channel(daemon);
    if (channel < 0)
        return channel;
    text_add(&options, "fd=%d", channel);
    return mount(device, directory, FUSE_MOUNT_TYPE, flags, options.bytes) == 0 ? 0 : -errno;
}
