// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/private_mount.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "hypervisor/errors/codes.h"

#define MOUNTS "/run/lunvm-backup"

static bool make_directory(const char *path)
{
    return mkdir(path, 0700) == 0 || errno == EEXIST;
}

// As the slave of a namespace that ends, ours follows that one's master. The directories stay,
// because their removal would unmount them in other processes.
bool private_mount_prepare(struct private_mount *own, const char *name, struct text *why)
{
    TEXT(path, PRIVATE_MOUNT_BYTES);
    text_add(&path, MOUNTS "/%s", name);
    if (!make_directory(MOUNTS) || !make_directory(path.bytes) || unshare(CLONE_NEWNS) != 0 ||
        mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0) {
        text_fail(why, code_of_errno(errno), "cannot make a private mount at %s: %s", path.bytes,
                  strerror(errno));
        return false;
    }
    text_copy(own->path, sizeof(own->path), path.bytes);
    return true;
}

int private_mount_fuse(const struct private_mount *own, struct text *why)
{
    TEXT(options, 2 * PRIVATE_MOUNT_BYTES);
    int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    text_add(&options, "fd=%d,rootmode=%o,user_id=%u,group_id=%u", device, S_IFDIR, getuid(),
             getgid());
    if (device >= 0 &&
        mount("lunvm", own->path, "fuse", MS_RDONLY | MS_NOSUID | MS_NODEV, options.bytes) == 0)
        return device;
    text_fail(why, code_of_errno(errno), "cannot mount FUSE at %s: %s", own->path, strerror(errno));
    cleanup_close_descriptor(&device);
    return -1;
}

void private_mount_close(struct private_mount *own)
{
    child_signal(&own->server, SIGKILL);
    child_release(&own->server);
    if (own->path[0] != '\0')
        umount2(own->path, MNT_DETACH);
}
