// SPDX-License-Identifier: Apache-2.0
// lunfs loop: a disk image as a loop device, for hosts whose kernel cannot serve a block export.
// QEMU locks only the local device node, so the device holds QEMU's image lock on the file. That
// lock belongs to the open file, which the kernel keeps until the device is detached.
#include <errno.h>
#include <fcntl.h>
#include <linux/loop.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/loop_device.h"
#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "vhd/host/file_locks.h"

#define REFERENCE "lunfs guest" // what the device says in the place of its file's name

enum {
    WRITES = VHD_LOCK_DOES + VHD_LOCK_WRITE,
    FORBIDS_WRITING = VHD_LOCK_FORBIDS + VHD_LOCK_WRITE,
    MARKS_LOOP = VHD_LOCK_END - 1, // QEMU has no permission with this number
    SECTOR_BYTES = 512,
    // The locks of a device that has just been detached are released a moment later.
    RELEASE_LOOKS = 30,
    RELEASE_LOOK_US = 100000,
};

// Returns the descriptor, or -1 after printing the reason.
static int open_image(const char *name, int flags, struct stat *found)
{
    int descriptor = path_named_open(name, flags | O_NONBLOCK, 0);
    if (descriptor < 0) {
        tool_fail(0, "%s: %s", name,
                  errno == EBUSY ? "an export owns the disk (`lunfs stat` shows the node)"
                                 : path_beneath_error_text(-errno));
        return -1;
    }
    TEXT(opened, 32);
    text_add(&opened, "/proc/self/fd/%d", descriptor);
    if (fstat(descriptor, found) == 0 && S_ISREG(found->st_mode) &&
        !mount_type_is_foreign(opened.bytes))
        return descriptor;
    tool_fail(0, "%s is not a regular file on a lunfs volume", name);
    close(descriptor);
    return -1;
}

static bool share_byte(int descriptor, off_t byte)
{
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
    return fcntl(descriptor, F_OFD_SETLK, &lock) == 0;
}

static bool is_ours_alone(int descriptor, off_t byte)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
    return fcntl(descriptor, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
}

// Locks first and looks for others afterwards, so that of two simultaneous callers at most one
// succeeds.
static bool try_lock(int descriptor, bool is_read_only, bool is_incoming)
{
    if (!share_byte(descriptor, MARKS_LOOP) || !share_byte(descriptor, FORBIDS_WRITING) ||
        (!is_read_only && !share_byte(descriptor, WRITES)))
        return false;
    if (is_read_only)
        return is_ours_alone(descriptor, WRITES);
    return is_incoming ||
           (is_ours_alone(descriptor, WRITES) && is_ours_alone(descriptor, FORBIDS_WRITING));
}

static bool lock_image(int descriptor, bool is_read_only, bool is_incoming)
{
    const struct flock unlock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    for (unsigned look = 0; look < RELEASE_LOOKS; look++) {
        if (try_lock(descriptor, is_read_only, is_incoming))
            return true;
        (void)fcntl(descriptor, F_OFD_SETLK, &unlock);
        usleep(RELEASE_LOOK_US);
    }
    return false;
}

static int attach(const struct cli_call *call, int descriptor, bool is_read_only)
{
    const struct loop_config config = {
        .fd = (unsigned)descriptor,
        .block_size = SECTOR_BYTES,
        .info.lo_file_name = REFERENCE,
        .info.lo_flags = LO_FLAGS_DIRECT_IO | (is_read_only ? LO_FLAGS_READ_ONLY : 0),
    };
    TEXT(path, 32);
    CLEANUP_CLOSE int device = loop_device_attach(&config, &path);
    if (device >= 0)
        return tool_report(call, tool_result_text("device", path.bytes), "%s", path.bytes);
    return tool_fail(TOOL_EXIT_FAILURE, "%s: cannot set up a loop device: %s", call->operands[0],
                     strerror(-device));
}

// An export locks all of the bytes exclusively.
static int run_is_attached(const struct cli_call *call)
{
    struct stat found;
    const char *name = call->operands[0];
    CLEANUP_CLOSE int descriptor = open_image(name, O_RDONLY, &found);
    if (descriptor < 0)
        return TOOL_EXIT_FAILURE;
    struct flock lock = {
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = MARKS_LOOP, .l_len = 1};
    if (fcntl(descriptor, F_OFD_GETLK, &lock) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", name, strerror(errno));
    bool is_attached = lock.l_type == F_RDLCK;
    tool_report(call, tool_result_flag("attached", is_attached), "%s", is_attached ? "yes" : "no");
    return is_attached ? TOOL_EXIT_OK : TOOL_EXIT_NOTHING;
}

// For 59-lunfs-block.rules. This reads nothing from the device.
static int run_udev(const char *path)
{
    struct loop_info64 info;
    CLEANUP_CLOSE int device = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (device >= 0 && ioctl(device, LOOP_GET_STATUS64, &info) == 0 &&
        memcmp(info.lo_file_name, REFERENCE, sizeof(REFERENCE)) == 0)
        puts("LUNFS_EXPORT=1");
    return TOOL_EXIT_OK;
}

static int run_loop(const struct cli_call *call)
{
    if (cli_has(call, "udev"))
        return run_udev(call->operands[0]);
    if (cli_has(call, "is-attached"))
        return run_is_attached(call);
    struct stat found;
    const char *name = call->operands[0];
    bool is_read_only = cli_has(call, "read-only");
    CLEANUP_CLOSE int descriptor =
        open_image(name, (is_read_only ? O_RDONLY : O_RDWR) | O_DIRECT, &found);
    if (descriptor < 0)
        return TOOL_EXIT_FAILURE;
    if (found.st_size == 0 || found.st_size % SECTOR_BYTES != 0)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: the size must be a positive multiple of 512 bytes, but is %lld", name,
                         (long long)found.st_size);
    if (!lock_image(descriptor, is_read_only, cli_has(call, "incoming")))
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: the file is in use on this node or another: stop that VM or "
                         "program first",
                         name);
    return attach(call, descriptor, is_read_only);
}

static const struct cli_option loop_options[] = {
    {.name = "read-only", .help = "Attach the file read-only; several nodes may do so"},
    {.name = "incoming",
     .help = "Attach the file although it is in use, as the destination of a live migration",
     .details = "A file that an export owns is refused, except after 'lunfs export await'."},
    {.name = "is-attached",
     .help = "Only tell whether the file is attached on any node; exit with 3 if it is not"},
    {.name = "udev", .is_hidden = true},
    {0},
};

const struct cli_command tool_loop_command = {
    .name = "loop",
    .operands = "FILE",
    .summary = "Attach a disk image to a loop device, with QEMU's image lock",
    .notes = "Prints the device. Detach it with losetup --detach. "
             "'lunfs export create --block' is faster.",
    .examples = "lunfs loop /vm/disk.raw\n",
    .options = {loop_options, cli_json_options},
    .run = run_loop,
};
