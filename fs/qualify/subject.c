// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/subject.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/nvme_ioctl.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include "base/cleanup.h"
#include "base/host/device_users.h"
#include "fs/qualify/layout.h"

// --- transfers -----------------------------------------------------------------------------------

// The kernel refuses this with EINVAL if the controller has several namespaces, or another one.
static int pass_through(const struct subject_path *path, bool is_write, void *buffer, size_t length,
                        uint64_t offset)
{
    enum { WRITE = 1, READ = 2, STATUS_MASK = 0x7ff, STATUS_CONFLICT = 0x83 };
    uint64_t sector = offset / path->device.sector_bytes;
    struct nvme_passthru_cmd command = {
        .opcode = is_write ? WRITE : READ,
        .nsid = path->namespace_id,
        .addr = (uintptr_t)buffer,
        .data_len = (uint32_t)length,
        .cdw10 = (uint32_t)sector,
        .cdw11 = (uint32_t)(sector >> 32),
        .cdw12 = (uint32_t)(length / path->device.sector_bytes - 1),
    };
    int status = ioctl(path->device.fd, NVME_IOCTL_IO_CMD, &command);
    if (status <= 0)
        return status == 0 ? 0 : -errno;
    return (status & STATUS_MASK) == STATUS_CONFLICT ? -EBADE : -EIO;
}

static int write_fua(int fd, void *buffer, size_t length, uint64_t offset)
{
    ssize_t done = pwritev2(fd, &(struct iovec){buffer, length}, 1, (off_t)offset, RWF_DSYNC);
    return done == (ssize_t)length ? 0 : done < 0 ? -errno : -EIO;
}

int subject_transfer(const struct subject_path *path, enum transfer kind, void *buffer,
                     size_t length, uint64_t offset)
{
    if (path->namespace_id != 0)
        return kind > TRANSFER_WRITE
                   ? -EINVAL
                   : pass_through(path, kind == TRANSFER_WRITE, buffer, length, offset);
    switch (kind) {
    case TRANSFER_READ:
        return block_device_pread(path->device.fd, buffer, length, offset);
    case TRANSFER_WRITE:
        return block_device_pwrite(path->device.fd, buffer, length, offset);
    case TRANSFER_WRITE_FUA:
        return write_fua(path->device.fd, buffer, length, offset);
    case TRANSFER_FLUSH:
        return block_device_sync(path->device.fd);
    case TRANSFER_DISCARD:
        return block_device_discard(&path->device, offset, length);
    case TRANSFER_ZERO:
        return block_device_zero(&path->device, offset, length);
    }
    return -EINVAL;
}

const struct subject_path *subject_disk(const struct subject *lun, unsigned turn)
{
    const struct subject_path *path = &lun->paths[turn % lun->path_count];
    return path->namespace_id == 0 ? path : &lun->whole;
}

// --- what sysfs says -----------------------------------------------------------------------------

static bool read_attribute(const char *disk, const char *name, char value[HOST_ATTRIBUTE_BYTES])
{
    TEXT(directory, PATH_MAX);
    text_add(&directory, "/sys/class/block/%s", disk);
    host_file_attribute(directory.bytes, name, value);
    for (size_t end = strlen(value); end > 0 && value[end - 1] == ' '; end--)
        value[end - 1] = '\0';
    return value[0] != '\0';
}

static bool read_wwid(const char *disk, char wwid[HOST_ATTRIBUTE_BYTES])
{
    return read_attribute(disk, "wwid", wwid) || read_attribute(disk, "device/wwid", wwid);
}

// These targets give the administrator's name for the LUN as their model.
static bool has_private_model(const char *vendor)
{
    return strcmp(vendor, "LIO-ORG") == 0 || strncmp(vendor, "SCST_", strlen("SCST_")) == 0;
}

static void describe(struct subject *lun, const struct lun_paths *found)
{
    static const char *const parts[] = {"device/vendor", "device/model", "device/rev",
                                        "device/firmware_rev"};
    static const char *const transports[] = {[TRANSPORT_OTHER] = "other",
                                             [TRANSPORT_ISCSI] = "iSCSI",
                                             [TRANSPORT_FC] = "Fibre Channel",
                                             [TRANSPORT_NVME_FABRICS] = "NVMe over Fabrics"};
    const char *disk = found->is_map ? found->paths[0].name : found->name;
    char value[HOST_ATTRIBUTE_BYTES];
    struct text product;
    text_init(&product, lun->product, sizeof(lun->product));
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (strcmp(parts[i], "device/model") == 0 && has_private_model(lun->product))
            continue;
        if (read_attribute(disk, parts[i], value))
            text_add(&product, "%s%s", product.length > 0 ? " " : "", value);
    }
    if (product.length == 0)
        text_add(&product, "unknown");
    read_wwid(disk, lun->wwid);
    lun->is_nvme = strncmp(disk, "nvme", strlen("nvme")) == 0;
    lun->transport = transports[found->paths[0].transport];
    struct device_stack stack = device_stack_read(lun->whole.device.fd);
    lun->timeouts = stack.timeouts;
    lun->page_bytes = stack.passes_discards ? stack.discard_page_bytes : 0;
    lun->page_area =
        page_area_of(lun->whole.device.size_bytes, lun->page_bytes, stack.discard_page_offset);
}

static bool has_one_wwid(const struct subject *lun, const struct lun_paths *found, struct text *why)
{
    char wwid[HOST_ATTRIBUTE_BYTES];
    for (unsigned i = 1; found->is_map && lun->wwid[0] != '\0' && i < found->count; i++) {
        if (read_wwid(found->paths[i].name, wwid) && strcmp(wwid, lun->wwid) != 0) {
            text_add(why, "its paths %s and %s lead to different LUNs (see 'multipath -ll')",
                     found->paths[0].name, found->paths[i].name);
            return false;
        }
    }
    return true;
}

// --- opening -------------------------------------------------------------------------------------

static bool open_path(const struct subject *lun, const struct lun_path *found,
                      struct subject_path *path)
{
    TEXT(node, PATH_MAX);
    text_add(&node, "/dev/%s", found->name);
    *path = (struct subject_path){.device = lun->whole.device};
    if (!lun_path_works(found, ""))
        return false;
    if (found->number[0] != '\0')
        return block_device_open_path(node.bytes, 0, &path->device) == 0;
    int namespace_id = ioctl(lun->whole.device.fd, NVME_IOCTL_ID);
    path->namespace_id = (uint32_t)namespace_id;
    path->device.fd = namespace_id > 0 ? open(node.bytes, O_RDWR | O_CLOEXEC) : -1;
    return path->device.fd >= 0;
}

static void open_paths(struct subject *lun, const struct lun_paths *found)
{
    for (unsigned i = 0; found->count > 1 && i < found->count; i++) {
        struct subject_path *path = &lun->paths[lun->path_count];
        if (open_path(lun, &found->paths[i], path))
            lun->path_count++;
        else
            lun->unusable_count++;
        snprintf(path->label, sizeof(path->label), "path %u", i + 1);
    }
}

void subject_drop_unusable_paths(struct subject *lun)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    unsigned kept = 0;
    for (unsigned i = 0; i < lun->path_count; i++) {
        if (subject_transfer(&lun->paths[i], TRANSFER_READ, block, BLOCK_BYTES, 0) == 0)
            lun->paths[kept++] = lun->paths[i];
        else if (lun->paths[i].namespace_id == 0)
            lun->standbys[lun->standby_count++] = lun->paths[i];
        else
            close(lun->paths[i].device.fd);
    }
    lun->unusable_count += lun->path_count - kept;
    if (kept == 0)
        lun->paths[kept++] = lun->whole;
    lun->path_count = kept;
}

static void note_writer(void *context, const struct device_user *user)
{
    if (user->is_writable && user->process.pid != getpid())
        *(pid_t *)context = user->process.pid;
}

// QEMU opens a guest's disk without O_EXCL.
static bool has_no_writer(dev_t device, struct text *why)
{
    pid_t writer = 0;
    int result = device_users_visit(&(struct device_query){.type = S_IFBLK, .device = device},
                                    note_writer, &writer);
    if (result != 0)
        text_add(why, "cannot list the processes in /proc: %s", strerror(-result));
    else if (writer != 0)
        text_add(why, "it is in use: process %d has it open for writing", (int)writer);
    return result == 0 && writer == 0;
}

// The checks write to single paths, past any layer above the LUN, so there must be none.
static bool is_whole_lun(int fd, struct stat *status, struct lun_paths *found, struct text *why)
{
    struct device_stack stack = device_stack_read(fd);
    if (stack.sharing == STACK_UNSHARED) {
        text_add(why, "%s keeps state on one host, so hosts cannot share it", stack.culprit);
        return false;
    }
    if (stack.lun == 0 || fstat(fd, status) != 0 || stack.lun != status->st_rdev) {
        text_add(why, "it is not a whole LUN, but %s. Name a disk or a multipath map",
                 stack.layers);
        return false;
    }
    lun_paths_read(stack.lun_name, found);
    return true;
}

static bool open_whole(struct block_device_opened *device, const char *name,
                       struct lun_paths *found, struct text *why)
{
    struct stat status;
    int is_read_only = 0,
        result = block_device_open_patiently(name, BLOCK_DEVICE_EXCLUSIVE, device);
    if (result == -EBUSY)
        text_add(why,
                 "it is in use on this host. If it is a path of a multipath map, name the map");
    else if (result != 0)
        text_add(why, "%s", strerror(-result));
    else if (!is_whole_lun(device->fd, &status, found, why))
        return false;
    else if (ioctl(device->fd, BLKROGET, &is_read_only) == 0 && is_read_only)
        text_add(why, "it is read-only");
    else if (device->size_bytes < LUN_BYTES_MIN)
        text_add(why, "it is smaller than %d MiB", LUN_BYTES_MIN / MIB);
    else
        return has_no_writer(status.st_rdev, why);
    return false;
}

bool subject_open(struct subject *lun, const char *name, struct text *why)
{
    struct lun_paths found;
    *lun = (struct subject){.whole.label = "the device"};
    if (!open_whole(&lun->whole.device, name, &found, why))
        return false;
    describe(lun, &found);
    open_paths(lun, &found);
    return has_one_wwid(lun, &found, why);
}

void subject_close(struct subject *lun)
{
    for (unsigned i = 0; i < lun->path_count; i++) {
        if (lun->paths[i].device.fd != lun->whole.device.fd)
            close(lun->paths[i].device.fd);
    }
    for (unsigned i = 0; i < lun->standby_count; i++)
        close(lun->standbys[i].device.fd);
    cleanup_close_descriptor(&lun->whole.device.fd);
}
