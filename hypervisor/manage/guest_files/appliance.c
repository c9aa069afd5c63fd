// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/appliance.h"

#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/restic/private_mount.h"
#include "hypervisor/vm/jail.h"

#define CACHES          "/var/cache/lunvm"
#define CACHE           CACHES "/appliance"
#define LOCK            CACHE "/lock"
#define BUILT           CACHE "/built"
#define FIXED           "/appliance"        // in the jail
#define SCRATCH         "/tmp"              // there too; libguestfs puts its sockets into it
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

static bool set_umask(const void *context)
{
    (void)context;
    umask(022);
    return true;
}

static bool make_folder(const char *path)
{
    return mkdir(path, S_IRWXU) == 0 || errno == EEXIST;
}

// As libguestfs would, but the jail sees no package and no kernel of the host. supermin does
// nothing while those are unchanged.
static bool build(const struct appliance *appliance, struct text *why)
{
    CLEANUP_CHILD struct child child = {.pid = 0};
    const struct child_options options = {
        .output = CHILD_NOTHING, .errors = CHILD_CAPTURED, .prepare = set_umask};
    TEXT(inputs, PATH_MAX);
    text_add(&inputs, "%s/supermin.d", appliance->calls.get_path(appliance->handle));
    const char *lock = LOCK, *built = BUILT;
    const char *const *arguments =
        CHILD_ARGUMENTS("supermin", "--build", "--if-newer", "--lock", lock, "--copy-kernel",
                        "--format", "ext2", inputs.bytes, "-o", built);
    if (!make_folder(CACHES) || !make_folder(CACHE) ||
        child_start(&child, arguments, &options) != 0)
        return fail_to_prepare(why);
    child_wait(&child, CHILD_NO_LIMIT);
    if (child.status == 0)
        return true;
    text_fail(why, CODE_PROGRAM_FAILED,
              "supermin cannot build the appliance of libguestfs in " CACHE ": ");
    child_add_errors(&child, "supermin: ", why);
    return false;
}

bool appliance_prepare(struct appliance *appliance, const char *place, const char *backup,
                       struct text *why)
{
    const struct libguestfs *calls = &appliance->calls;
    if (!libguestfs_load(&appliance->calls, why) || !serve_disks(appliance, place, backup, why))
        return false;
    appliance->user = jail_user_of(getpid());
    appliance->handle = calls->create();
    if (appliance->handle == NULL)
        return fail_to_prepare(why);
    calls->set_error_handler(appliance->handle, NULL, NULL);
    return build(appliance, why);
}

// --- in the jail ---------------------------------------------------------------------------------

// The copy of the kernel keeps the mode of the one in /boot, which can be private.
static bool add_built_file(const char *name)
{
    TEXT(from, PATH_MAX);
    TEXT(to, PATH_MAX);
    text_add(&from, BUILT "/%s", name);
    text_add(&to, "." FIXED "/%s", name);
    return chmod(from.bytes, 0644) == 0 && mknod(to.bytes, S_IFREG, 0) == 0 &&
           mount(from.bytes, to.bytes, NULL, MS_BIND, NULL) == 0;
}

// The lock is supermin's, so all three are of one build.
static bool add_built_files(void)
{
    CLEANUP_CLOSE int lock = open(LOCK, O_WRONLY | O_CLOEXEC);
    return lock >= 0 && lockf(lock, F_LOCK, 0) == 0 && add_built_file("kernel") &&
           add_built_file("initrd") && add_built_file("root");
}

static bool add_scratch(const struct appliance *appliance)
{
    for (unsigned i = 0; i < appliance->disks->count; i++) {
        TEXT(path, NAME_MAX);
        text_add(&path, DISK_SERVER_SOCKET, SCRATCH, i);
        if (chown(path.bytes, appliance->user, appliance->user) != 0)
            return false;
    }
    return chown(SCRATCH, appliance->user, appliance->user) == 0 && mkdir("." SCRATCH, 0755) == 0 &&
           mount(SCRATCH, "." SCRATCH, NULL, MS_BIND, NULL) == 0;
}

// QEMU uses /var/tmp in place of /tmp. README.fixed tells libguestfs that there is nothing to
// build.
static bool furnish(const struct jail *jail)
{
    return symlink("usr/bin", "bin") == 0 && symlink(".", "var") == 0 && jail_add_processes() &&
           mkdir("dev", 0755) == 0 && jail_add_device(jail, "/dev/null") &&
           jail_add_device(jail, "/dev/urandom") &&
           (jail_add_device(jail, "/dev/kvm") || errno == ENOENT) && add_scratch(jail->context) &&
           mkdir("." FIXED, 0755) == 0 && mknod("." FIXED "/README.fixed", S_IFREG, 0) == 0 &&
           add_built_files();
}

bool appliance_start(struct appliance *appliance, struct text *why)
{
    const struct libguestfs *calls = &appliance->calls;
    struct guestfs_h *handle = appliance->handle;
    const struct jail jail = {
        .usr = "/usr", .user = appliance->user, .furnish = furnish, .context = appliance};
    errno = jail_enter(&jail);
    if (errno != 0 || clearenv() != 0 || setenv("PATH", "/usr/bin", 1) != 0)
        return fail_to_prepare(why);
    bool is_ready =
        calls->set_backend(handle, "direct") == 0 && calls->set_path(handle, FIXED) == 0 &&
        calls->set_tmpdir(handle, SCRATCH) == 0 && calls->set_cachedir(handle, SCRATCH) == 0;
    for (unsigned i = 0; is_ready && i < appliance->disks->count; i++)
        is_ready = add_disk(appliance, i);
    if (is_ready && calls->launch(handle) == 0)
        return true;
    appliance_fail(appliance, "libguestfs cannot start its appliance", why);
    text_add(why, " (`libguestfs-test-tool` shows more)");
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
