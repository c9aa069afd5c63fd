// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/appliance.h"

#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/restic/private_mount.h"

// libguestfs puts root's sockets there, whatever it is told, and a kill would leave them.
#define SCRATCH         "/tmp"
#define SCRATCH_OPTIONS "mode=0700,size=4g" // bounds what a guest's journal can take

bool appliance_fail(const struct appliance *appliance, const char *what, struct text *why)
{
    const char *cause = appliance->calls.last_error(appliance->handle) ?: "invalid reply";
    int error = appliance->calls.last_errno(appliance->handle);
    if (error == ENOENT || error == ENOTDIR || error == ELOOP)
        text_fail(why, CODE_NO_FILE, "%s: %s", what, strerror(error));
    else
        text_fail(why, CODE_PROGRAM_FAILED, "%s: %.*s", what, (int)strcspn(cause, "\n"), cause);
    return false;
}

static bool fail_to_prepare(struct text *why)
{
    text_fail(why, code_of_errno(errno), "cannot prepare libguestfs: %s", strerror(errno));
    return false;
}

// The server keeps the host's /tmp, where a place may lie.
static bool serve_disks(struct appliance *appliance, const char *place, const char *backup,
                        struct text *why)
{
    struct private_mount scratch = {.path = ""};
    if (!private_mount_prepare(&scratch, "appliance", why))
        return false;
    if (mount("lunvm", scratch.path, "tmpfs", MS_NOSUID | MS_NODEV, SCRATCH_OPTIONS) != 0)
        return fail_to_prepare(why);
    appliance->disks = disk_server_start(place, backup, scratch.path, why);
    if (appliance->disks == NULL)
        return false;
    return (unshare(CLONE_NEWNS) == 0 && mount(scratch.path, SCRATCH, NULL, MS_BIND, NULL) == 0 &&
            chdir("/") == 0 && unsetenv("TMPDIR") == 0 && unsetenv("XDG_RUNTIME_DIR") == 0) ||
           fail_to_prepare(why);
}

static bool add_disk(const struct appliance *appliance, unsigned index)
{
    TEXT(address, NAME_MAX);
    text_add(&address, "unix:" DISK_SERVER_SOCKET, SCRATCH, index);
    char *const servers[] = {address.bytes, NULL};
    return appliance->calls.add_drive_opts(
               appliance->handle, "", LIBGUESTFS_DRIVE_READONLY, 1, LIBGUESTFS_DRIVE_FORMAT, "raw",
               LIBGUESTFS_DRIVE_PROTOCOL, "nbd", LIBGUESTFS_DRIVE_SERVER, servers,
               LIBGUESTFS_DRIVE_BLOCKSIZE, (int)appliance->disks->sector_bytes[index],
               LIBGUESTFS_END) == 0;
}

bool appliance_start(struct appliance *appliance, const char *place, const char *backup,
                     struct text *why)
{
    const struct libguestfs *calls = &appliance->calls;
    if (!libguestfs_load(&appliance->calls, why) || !serve_disks(appliance, place, backup, why))
        return false;
    struct guestfs_h *handle = appliance->handle = calls->create();
    if (handle == NULL)
        return fail_to_prepare(why);
    calls->set_error_handler(handle, NULL, NULL);
    // A QEMU of libvirt would not see our mounts.
    bool is_ready =
        calls->set_backend(handle, "direct") == 0 && calls->set_tmpdir(handle, SCRATCH) == 0;
    for (unsigned i = 0; is_ready && i < appliance->disks->count; i++)
        is_ready = add_disk(appliance, i);
    if (is_ready && calls->launch(handle) == 0)
        return true;
    appliance_fail(appliance, "libguestfs cannot start its appliance", why);
    text_add(why, " (it needs a kernel in /boot; `libguestfs-test-tool` shows more)");
    return false;
}

void appliance_stop(struct appliance *appliance)
{
    if (appliance->handle != NULL)
        appliance->calls.close(appliance->handle);
}

bool appliance_answers(const struct appliance *appliance)
{
    return appliance->calls.ping_daemon(appliance->handle) == 0;
}
