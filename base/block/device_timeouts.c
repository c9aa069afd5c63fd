// SPDX-License-Identifier: Apache-2.0
// Walks down from the device that was opened: a partition to its disk, a device-mapper device to
// its slaves, a SCSI disk to its transport. The layers of one path add up, for each try of a
// command. The paths of a multipath device add up too, because they are tried one after the other.
// Of the parts of a logical volume or a RAID the slowest counts.
#include "base/block/device_timeouts.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/block/device_multipath.h"

enum {
    FILE_IO_MS = 1000, // a regular file: its own disk's retries are short
    RETRIES = 5,       // the kernel's default, for SCSI and NVMe
    NVME_TIMEOUT_S = 30,
    SCSI_UNMAP_S = 30, // sd's own timeouts, whatever sysfs says
    SCSI_WRITE_SAME_S = 120,
    SCSI_ERROR_HANDLING_S = 10,
    UNKNOWN_S = 30,
    FOR_EVER_S = 86400, // multipathd writes 2^31 - 1 for "infinity"
    FOR_EVER = -1,
    MISSING = -2,
    DEPTH_MAX = 8,
};

struct walk {
    const char *sys;
    struct text *layers;
    bool is_bounded, is_multipath;
    long command_s, transport_s; // the longest so far
    device_queues *queues;
};

// A path that does not fit is cut, and then does not exist.
static void join(char path[PATH_MAX], const char *directory, const char *name)
{
    struct text text;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s/%s", directory, name);
}

// The number in a sysfs attribute; `otherwise` if there is none. -1 stands for "for ever".
static long read_number(const char *directory, const char *name, long otherwise)
{
    char path[PATH_MAX], line[64];
    join(path, directory, name);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return otherwise;
    long value = otherwise;
    if (fgets(line, sizeof(line), file) != NULL) {
        if (strncmp(line, "off", 3) == 0)
            value = -1;
        else
            value = strtol(line, NULL, 10);
    }
    fclose(file);
    return value;
}

static bool read_line(const char *directory, const char *name, char *line, size_t size)
{
    char path[PATH_MAX];
    join(path, directory, name);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    bool found = fgets(line, (int)size, file) != NULL;
    fclose(file);
    return found;
}

static void say(struct walk *walk, const char *what, long seconds)
{
    const char *comma = walk->layers->length > 0 ? ", " : "";
    if (seconds < 0)
        text_add(walk->layers, "%s%s unlimited", comma, what);
    else
        text_add(walk->layers, "%s%s %ld s", comma, what, seconds);
}

// Adds a layer that gives up after `seconds`, or never.
static long layer(struct walk *walk, const char *what, long seconds)
{
    bool is_endless = seconds < 0 || seconds >= FOR_EVER_S;
    say(walk, what, is_endless ? FOR_EVER : seconds);
    walk->is_bounded = walk->is_bounded && !is_endless;
    return is_endless ? 0 : seconds;
}

static long longer(long a, long b)
{
    return a > b ? a : b;
}

static long command_layer(struct walk *walk, const char *what, long seconds)
{
    seconds = layer(walk, what, seconds);
    walk->command_s = longer(walk->command_s, seconds);
    return seconds;
}

static long unknown_layer(struct walk *walk)
{
    layer(walk, "unknown device", FOR_EVER);
    walk->command_s = longer(walk->command_s, UNKNOWN_S);
    return UNKNOWN_S;
}

// What `retries` more tries make of the `seconds` of one.
static long retried(struct walk *walk, long retries, long seconds)
{
    if (retries < 0)
        return seconds + layer(walk, "retries", FOR_EVER);
    text_add(walk->layers, ", %ld attempts", retries + 1);
    return (retries + 1) * seconds;
}

// The component of a sysfs path that begins with `prefix` ("session1", "rport-2:0-1").
static bool path_component(const char *path, const char *prefix, char *component, size_t size)
{
    const char *at = path;
    while ((at = strchr(at, '/')) != NULL) {
        at++;
        if (strncmp(at, prefix, strlen(prefix)) == 0) {
            size_t length = strcspn(at, "/");
            snprintf(component, size, "%.*s", (int)length, at);
            return true;
        }
    }
    return false;
}

// What the transport adds when a path is lost, seen from the SCSI disk's place in the tree.
static long transport_seconds(struct walk *walk, const char *device)
{
    char name[128], path[PATH_MAX], directory[PATH_MAX];
    if (path_component(device, "session", name, sizeof(name))) {
        join(path, walk->sys, "class/iscsi_session");
        join(directory, path, name);
        return layer(walk, "iSCSI recovery", read_number(directory, "recovery_tmo", FOR_EVER));
    }
    if (path_component(device, "rport-", name, sizeof(name))) {
        join(path, walk->sys, "class/fc_remote_ports");
        join(directory, path, name);
        long fast = read_number(directory, "fast_io_fail_tmo", -1);
        if (fast >= 0)
            return layer(walk, "FC fast_io_fail", fast);
        return layer(walk, "FC dev_loss", read_number(directory, "dev_loss_tmo", FOR_EVER));
    }
    return 0;
}

// What a controller adds while it reconnects.
static long nvme_controller_seconds(struct walk *walk, const char *controller)
{
    char transport[32];
    if (!read_line(controller, "transport", transport, sizeof(transport)))
        return unknown_layer(walk);
    if (strncmp(transport, "pcie", 4) == 0)
        return 0;
    long fast = read_number(controller, "fast_io_fail_tmo", FOR_EVER);
    if (fast >= 0)
        return layer(walk, "NVMe fast_io_fail", fast);
    return layer(walk, "NVMe controller loss", read_number(controller, "ctrl_loss_tmo", FOR_EVER));
}

// With native multipath a namespace belongs to the subsystem, which links to its controllers. I/O
// waits for as long as any of them reconnects.
static long nvme_subsystem_seconds(struct walk *walk, const char *subsystem, long command)
{
    char controller[PATH_MAX];
    long seconds = 0, count = 0;
    DIR *entries = opendir(subsystem);
    const struct dirent *entry;
    while (entries != NULL && (entry = readdir(entries)) != NULL) {
        const char *name = entry->d_name;
        if (strncmp(name, "nvme", 4) != 0 || name[4 + strspn(name + 4, "0123456789")] != '\0')
            continue;
        join(controller, subsystem, name);
        seconds += command + nvme_controller_seconds(walk, controller);
        count++;
    }
    if (entries != NULL)
        closedir(entries);
    return count > 0 ? seconds : unknown_layer(walk);
}

static long nvme_seconds(struct walk *walk, const char *directory, const char *device)
{
    char parameters[PATH_MAX];
    join(parameters, walk->sys, "module/nvme_core/parameters");
    long timeout = longer(read_number(parameters, "io_timeout", NVME_TIMEOUT_S),
                          read_number(directory, "queue/io_timeout", 0) / 1000);
    long command = command_layer(walk, "NVMe command", timeout);
    long seconds = strstr(device, "/nvme-subsys") != NULL
                       ? nvme_subsystem_seconds(walk, device, command)
                       : command + nvme_controller_seconds(walk, device);
    return retried(walk, read_number(parameters, "max_retries", RETRIES), seconds);
}

// A command that has timed out may still land until error handling has ended it.
static long error_handling_seconds(struct walk *walk, const char *device)
{
    char name[128], path[PATH_MAX], session[PATH_MAX];
    if (!path_component(device, "session", name, sizeof(name)))
        return layer(walk, "error handling",
                     read_number(device, "eh_timeout", SCSI_ERROR_HANDLING_S));
    join(path, walk->sys, "class/iscsi_session");
    join(session, path, name);
    return layer(walk, "error handling",
                 read_number(session, "abort_tmo", 15) + read_number(session, "lu_reset_tmo", 30) +
                     read_number(session, "tgt_reset_tmo", 30));
}

// libiscsi restarts a command's timer once to ping the target.
static long scsi_seconds(struct walk *walk, const char *directory, const char *device, long timeout)
{
    char name[PATH_MAX];
    long seconds = command_layer(walk, "SCSI command", timeout);
    if (read_number(directory, "queue/discard_max_bytes", 0) > 0)
        seconds = longer(seconds, SCSI_UNMAP_S);
    if (read_number(directory, "queue/write_zeroes_max_bytes", 0) > 0)
        seconds = longer(seconds, layer(walk, "WRITE SAME", SCSI_WRITE_SAME_S));
    if (path_component(device, "session", name, sizeof(name)))
        seconds *= 2;
    seconds += error_handling_seconds(walk, device);
    long transport = transport_seconds(walk, device);
    seconds += transport;
    walk->transport_s = longer(walk->transport_s, transport);
    snprintf(name, sizeof(name), "scsi_disk/%.64s/max_retries", strrchr(device, '/') + 1);
    return retried(walk, read_number(device, name, RETRIES), seconds);
}

static long block_seconds(struct walk *walk, const char *directory, int depth);

static bool is_multipath(const char *directory)
{
    char uuid[160];
    return read_line(directory, "dm/uuid", uuid, sizeof(uuid)) && strncmp(uuid, "mpath-", 6) == 0;
}

// A device-mapper device or RAID. -1 if it has no parts.
static long slaves_seconds(struct walk *walk, const char *directory, int depth)
{
    char path[PATH_MAX];
    join(path, directory, "slaves");
    DIR *slaves = opendir(path);
    bool adds_up = is_multipath(directory);
    struct text *layers = walk->layers;
    long total = -1, count = 0;
    const struct dirent *entry;
    while (slaves != NULL && (entry = readdir(slaves)) != NULL) {
        char slave[PATH_MAX];
        if (entry->d_name[0] == '.')
            continue;
        join(path, walk->sys, "class/block");
        join(slave, path, entry->d_name);
        TEXT(part, 300);
        walk->layers = &part;
        long seconds = block_seconds(walk, slave, depth + 1);
        walk->layers = layers;
        if (strstr(layers->bytes, part.bytes) == NULL) // paths are usually alike
            text_add(layers, "%s%s", layers->length > 0 ? ", " : "", part.bytes);
        count++;
        total = adds_up ? longer(total, 0) + seconds : longer(total, seconds);
    }
    if (slaves != NULL)
        closedir(slaves);
    if (adds_up)
        text_add(layers, ", paths: %ld", count);
    return total;
}

// What queueing adds when all paths are lost (device_multipath.h).
static long multipath_seconds(struct walk *walk, const char *directory)
{
    char number[32], path[PATH_MAX];
    unsigned major, minor;
    if (!is_multipath(directory))
        return 0;
    walk->is_multipath = true;
    bool has_number = read_line(directory, "dev", number, sizeof(number)) &&
                      sscanf(number, "%u:%u", &major, &minor) == 2;
    if (has_number && !walk->queues(makedev(major, minor)))
        return 0;
    join(path, walk->sys, "module/dm_multipath/parameters");
    long timeout = read_number(path, "queue_if_no_path_timeout_secs", 0);
    return layer(walk, "multipath queue", timeout > 0 ? timeout : -1);
}

static long disk_seconds(struct walk *walk, const char *directory)
{
    char path[PATH_MAX], device[PATH_MAX];
    join(path, directory, "device");
    if (realpath(path, device) == NULL)
        return unknown_layer(walk);
    if (strstr(device, "/nvme") != NULL)
        return nvme_seconds(walk, directory, device);
    long timeout = read_number(device, "timeout", MISSING);
    if (timeout == MISSING)
        return unknown_layer(walk);
    return scsi_seconds(walk, directory, device, timeout);
}

static long block_seconds(struct walk *walk, const char *directory, int depth)
{
    char path[PATH_MAX], real[PATH_MAX];
    if (depth > DEPTH_MAX || realpath(directory, real) == NULL)
        return unknown_layer(walk);
    join(path, real, "partition");
    if (access(path, F_OK) == 0) {
        char *slash = strrchr(real, '/');
        *slash = '\0';
        return block_seconds(walk, real, depth + 1);
    }
    join(path, real, "loop");
    if (access(path, F_OK) == 0)
        return command_layer(walk, "loop device", FILE_IO_MS / 1000);
    long queue = multipath_seconds(walk, real);
    long below = slaves_seconds(walk, real, depth);
    return queue + (below >= 0 ? below : disk_seconds(walk, real));
}

void device_timeouts_read_in(const char *sys, dev_t device, device_queues *queues,
                             struct device_timeouts *timeouts, struct text *layers)
{
    struct walk walk = {.sys = sys, .layers = layers, .is_bounded = true, .queues = queues};
    char directory[PATH_MAX];
    snprintf(directory, sizeof(directory), "%s/dev/block/%u:%u", sys, major(device), minor(device));
    long seconds = block_seconds(&walk, directory, 0);
    timeouts->io_max_ms = (uint64_t)(seconds > 0 ? seconds : 1) * 1000;
    timeouts->command_ms = (uint64_t)longer(walk.command_s, 1) * 1000;
    timeouts->try_ms = timeouts->command_ms + (uint64_t)walk.transport_s * 1000;
    timeouts->is_multipath = walk.is_multipath;
    timeouts->is_bounded = walk.is_bounded && seconds < FOR_EVER_S;
}

// A client of a file server retries a write until the server answers.
static bool is_remote(uint32_t file_system_type)
{
    return file_system_type == NFS_SUPER_MAGIC || file_system_type == CIFS_SUPER_MAGIC ||
           file_system_type == SMB2_SUPER_MAGIC || file_system_type == CEPH_SUPER_MAGIC;
}

void device_timeouts_of_file(uint32_t file_system_type, struct device_timeouts *timeouts,
                             struct text *layers)
{
    text_add(layers, "a file%s", is_remote(file_system_type) ? " on a network file system" : "");
    *timeouts = (struct device_timeouts){.is_bounded = !is_remote(file_system_type),
                                         .io_max_ms = FILE_IO_MS,
                                         .command_ms = FILE_IO_MS,
                                         .try_ms = FILE_IO_MS};
}

void device_timeouts_read(int descriptor, struct device_timeouts *timeouts, struct text *layers)
{
    struct stat found;
    struct statfs file_system;
    if (fstat(descriptor, &found) == 0 && S_ISBLK(found.st_mode)) {
        device_timeouts_read_in("/sys", found.st_rdev, device_multipath_queues, timeouts, layers);
        return;
    }
    bool is_known = fstatfs(descriptor, &file_system) == 0;
    device_timeouts_of_file(is_known ? (uint32_t)file_system.f_type : 0, timeouts, layers);
}
