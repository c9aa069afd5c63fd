// SPDX-License-Identifier: Apache-2.0
// Finds the paths of a LUN in sysfs and sends each command to one of them, past device-mapper.
#include "base/block/reservation_device.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <scsi/sg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/device_mapper.h"
#include "base/block/device_stack.h"
#include "base/block/reservation_path.h"
#include "base/block/sysfs.h"

// A path is named by its device number.
enum { PATH_SELF = 0, LINE_BYTES = 160, ISCSI_NAME_BYTES = 224 };

static int descriptor_of(void *context)
{
    return (int)(intptr_t)context;
}

// 0 for anything but a block device.
static dev_t number_of(int descriptor)
{
    struct stat found;
    return fstat(descriptor, &found) == 0 && S_ISBLK(found.st_mode) ? found.st_rdev : 0;
}

static bool read_attribute(dev_t device, const char *name, char line[LINE_BYTES])
{
    char directory[PATH_MAX];
    sysfs_block_directory(directory, "/sys", device);
    return sysfs_read(directory, name, line, LINE_BYTES);
}

static void sysfs_path(dev_t device, const char *name, char path[PATH_MAX])
{
    char directory[PATH_MAX];
    sysfs_block_directory(directory, "/sys", device);
    sysfs_join(path, directory, name);
}

// The disk or multipath map that takes the keys; 0 if there is none.
static dev_t lun_of(void *context, bool *is_multipath)
{
    return device_stack_find_lun(number_of(descriptor_of(context)), is_multipath);
}

// --- paths ---------------------------------------------------------------------------------------

// A command to a path that the transport is recovering would wait for that.
static bool is_usable(dev_t path)
{
    char state[LINE_BYTES];
    return !read_attribute(path, "device/state", state) || strcmp(state, "running") == 0 ||
           strcmp(state, "live") == 0;
}

static unsigned long writes_in_flight(dev_t path)
{
    char line[LINE_BYTES];
    const char *last = read_attribute(path, "inflight", line) ? strrchr(line, ' ') : NULL;
    return last != NULL ? strtoul(last, NULL, 10) : 0;
}

static dev_t slave_number(dev_t map, const char *slave)
{
    char slaves[PATH_MAX], directory[PATH_MAX];
    sysfs_path(map, "slaves", slaves);
    sysfs_join(directory, slaves, slave);
    return sysfs_read_device(directory);
}

// The path with the fewest writes in flight comes first. It is the least likely to have gone
// silent, and a reset sent over it interrupts the fewest transfers.
static int list_paths(void *context, uint64_t paths[RESERVATION_PATHS_MAX])
{
    char directory[PATH_MAX];
    unsigned long loads[RESERVATION_PATHS_MAX];
    bool is_multipath;
    dev_t own = number_of(descriptor_of(context)), map = lun_of(context, &is_multipath);
    // The kernel would pass a command from a partition or a logical volume on to the whole disk.
    if (own != 0 && map == 0)
        return -EOPNOTSUPP;
    paths[0] = map == own ? PATH_SELF : map;
    if (!is_multipath)
        return 1;
    sysfs_path(map, "slaves", directory);
    DIR *slaves = opendir(directory);
    if (slaves == NULL)
        return -errno;
    int count = 0;
    const struct dirent *entry;
    while (count < RESERVATION_PATHS_MAX && (entry = readdir(slaves)) != NULL) {
        dev_t path = entry->d_name[0] != '.' ? slave_number(map, entry->d_name) : 0;
        if (path == 0 || !is_usable(path))
            continue;
        unsigned long load = writes_in_flight(path);
        int at = count++;
        for (; at > 0 && loads[at - 1] > load; at--) {
            loads[at] = loads[at - 1];
            paths[at] = paths[at - 1];
        }
        loads[at] = load;
        paths[at] = path;
    }
    closedir(slaves);
    return count;
}

// A descriptor or a negative errno. The number of a path that was deleted may be another LUN's by
// now, so the path must still belong to the device once it is open.
static int open_path(void *context, dev_t path)
{
    char link[PATH_MAX], target[PATH_MAX], node[PATH_MAX + 8];
    if (path == PATH_SELF)
        return descriptor_of(context);
    sysfs_path(path, "", link);
    if (realpath(link, target) == NULL)
        return -ENOLINK;
    const char *name = strrchr(target, '/') + 1;
    snprintf(node, sizeof(node), "/dev/%s", name);
    int descriptor = open(node, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (descriptor < 0) // a container may be given the map without its paths
        return errno == ENXIO || errno == ENODEV ? -ENOLINK : -EACCES;
    bool is_multipath;
    dev_t lun = lun_of(context, &is_multipath);
    if (number_of(descriptor) == path && (is_multipath ? slave_number(lun, name) : lun) == path)
        return descriptor;
    close(descriptor);
    return -ENOLINK;
}

// One path, open for one command.
struct open_path {
    int descriptor; // or a negative errno
    bool is_borrowed;
    const struct reservation_protocol *protocol; // NULL: the path could not be opened
};

static struct open_path path_open(void *context, uint64_t path)
{
    struct open_path opened = {open_path(context, path), path == PATH_SELF, NULL};
    int version;
    if (opened.descriptor < 0 && !opened.is_borrowed)
        return opened;
    bool is_scsi = ioctl(opened.descriptor, SG_GET_VERSION_NUM, &version) == 0;
    opened.protocol = is_scsi ? reservation_protocol_scsi() : reservation_protocol_nvme();
    return opened;
}

static void path_close(const struct open_path *opened)
{
    if (!opened->is_borrowed && opened->descriptor >= 0)
        close(opened->descriptor);
}
#define CLEANUP_PATH __attribute__((cleanup(path_close)))

// --- commands ------------------------------------------------------------------------------------

static int register_key(void *context, uint64_t path, uint64_t old_key, uint64_t key, bool replaces)
{
    CLEANUP_PATH struct open_path on = path_open(context, path);
    return on.protocol != NULL ? on.protocol->register_key(on.descriptor, old_key, key, replaces)
                               : on.descriptor;
}

static int reserve(void *context, uint64_t path, uint64_t key)
{
    CLEANUP_PATH struct open_path on = path_open(context, path);
    return on.protocol != NULL ? on.protocol->reserve(on.descriptor, key) : on.descriptor;
}

static int preempt(void *context, uint64_t path, uint64_t key, uint64_t victim)
{
    CLEANUP_PATH struct open_path on = path_open(context, path);
    return on.protocol != NULL ? on.protocol->preempt(on.descriptor, key, victim) : on.descriptor;
}

static int report(void *context, uint64_t path, struct reservation_report *found)
{
    CLEANUP_PATH struct open_path on = path_open(context, path);
    return on.protocol != NULL ? on.protocol->report(on.descriptor, found) : on.descriptor;
}

static int drain(void *context, uint64_t path, bool follows_preempt)
{
    CLEANUP_PATH struct open_path on = path_open(context, path);
    return on.protocol != NULL ? on.protocol->drain(on.descriptor, follows_preempt) : on.descriptor;
}

// The disk lies below its session in sysfs.
static bool read_iscsi_name(dev_t disk, char name[ISCSI_NAME_BYTES])
{
    char link[PATH_MAX], place[PATH_MAX];
    unsigned session;
    sysfs_path(disk, "device", link);
    const char *below = realpath(link, place) != NULL ? strstr(place, "/session") : NULL;
    if (below == NULL || sscanf(below, "/session%u", &session) != 1)
        return false;
    snprintf(link, sizeof(link), "/sys/class/iscsi_session/session%u/initiatorname", session);
    FILE *file = fopen(link, "re");
    if (file == NULL)
        return false;
    bool is_read = fscanf(file, "%223s", name) == 1;
    fclose(file);
    return is_read;
}

static bool has_name_of(void *context, uint64_t path, uint64_t key)
{
    char name[ISCSI_NAME_BYTES];
    CLEANUP_PATH struct open_path on = path_open(context, path);
    return on.protocol != NULL && on.protocol->is_of_name != NULL &&
           read_iscsi_name(number_of(on.descriptor), name) &&
           on.protocol->is_of_name(on.descriptor, key, name);
}

// A LUN's only path gets here after a new login. Its I/O has been refused until now and cannot be
// held back.
static int set_path_idle(void *context, uint64_t path, bool is_idle)
{
    bool is_multipath;
    dev_t lun = lun_of(context, &is_multipath);
    return is_multipath ? device_multipath_set_failed(lun, path, is_idle) : 0;
}

struct reservation_commands reservation_device_commands(int descriptor)
{
    return (struct reservation_commands){
        .list_paths = list_paths,
        .register_key = register_key,
        .reserve = reserve,
        .preempt = preempt,
        .report = report,
        .drain = drain,
        .has_name_of = has_name_of,
        .set_path_idle = set_path_idle,
        .context = (void *)(intptr_t)descriptor, // NOLINT(performance-no-int-to-ptr)
    };
}

int reservation_device_persists(int descriptor)
{
    void *context = reservation_device_commands(descriptor).context;
    uint64_t paths[RESERVATION_PATHS_MAX];
    int count = list_paths(context, paths), result = count < 0 ? count : -ENOLINK;
    for (int i = 0; i < count && result < 0; i++) {
        CLEANUP_PATH struct open_path on = path_open(context, paths[i]);
        result = on.protocol != NULL ? on.protocol->persists(on.descriptor) : on.descriptor;
    }
    return result;
}

const char *reservation_device_fence_method(int path)
{
    return path_open(reservation_device_commands(path).context, PATH_SELF)
        .protocol->fence_method(path);
}

int reservation_device_erase(int path, uint64_t key)
{
    struct open_path on = path_open(reservation_device_commands(path).context, PATH_SELF);
    return on.protocol->erase != NULL ? on.protocol->erase(path, key) : -EOPNOTSUPP;
}
