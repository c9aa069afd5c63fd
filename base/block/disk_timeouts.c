// SPDX-License-Identifier: Apache-2.0
// The layers of one path add up, for each try of a command.
#include "base/block/disk_timeouts.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/sysfs.h"
#include "base/text.h"

enum {
    RETRIES = 5, // the kernel's default, for SCSI and NVMe
    NVME_TIMEOUT_S = 30,
    SCSI_UNMAP_S = 30, // sd's own timeouts, whatever sysfs says
    SCSI_WRITE_SAME_S = 120,
    SCSI_ERROR_HANDLING_S = 10,
    UNKNOWN_S = 30,
    MISSING = -2,
};

static void say(struct timeout_tally *tally, const char *what, long seconds)
{
    const char *comma = tally->limits->length > 0 ? ", " : "";
    if (seconds < 0)
        text_add(tally->limits, "%s%s unlimited", comma, what);
    else
        text_add(tally->limits, "%s%s %ld s", comma, what, seconds);
}

long timeout_tally_add(struct timeout_tally *tally, const char *what, long seconds)
{
    bool is_endless = seconds < 0 || seconds >= TIMEOUT_FOR_EVER_S;
    say(tally, what, is_endless ? TIMEOUT_FOR_EVER : seconds);
    tally->is_bounded = tally->is_bounded && !is_endless;
    return is_endless ? 0 : seconds;
}

static long longer(long a, long b)
{
    return a > b ? a : b;
}

long timeout_tally_add_command(struct timeout_tally *tally, const char *what, long seconds)
{
    seconds = timeout_tally_add(tally, what, seconds);
    tally->command_s = longer(tally->command_s, seconds);
    return seconds;
}

long timeout_tally_add_unknown(struct timeout_tally *tally)
{
    timeout_tally_add(tally, "unknown device", TIMEOUT_FOR_EVER);
    tally->command_s = longer(tally->command_s, UNKNOWN_S);
    return UNKNOWN_S;
}

// What `retries` more tries make of the `seconds` of one.
static long retried(struct timeout_tally *tally, long retries, long seconds)
{
    if (retries < 0)
        return seconds + timeout_tally_add(tally, "retries", TIMEOUT_FOR_EVER);
    text_add(tally->limits, ", %ld attempts", retries + 1);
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
static long transport_seconds(struct timeout_tally *tally, const char *device)
{
    char name[128], path[PATH_MAX], directory[PATH_MAX];
    if (path_component(device, "session", name, sizeof(name))) {
        sysfs_join(path, tally->sys, "class/iscsi_session");
        sysfs_join(directory, path, name);
        return timeout_tally_add(tally, "iSCSI recovery",
                                 sysfs_read_number(directory, "recovery_tmo", TIMEOUT_FOR_EVER));
    }
    if (path_component(device, "rport-", name, sizeof(name))) {
        sysfs_join(path, tally->sys, "class/fc_remote_ports");
        sysfs_join(directory, path, name);
        long fast = sysfs_read_number(directory, "fast_io_fail_tmo", -1);
        if (fast >= 0)
            return timeout_tally_add(tally, "FC fast_io_fail", fast);
        return timeout_tally_add(tally, "FC dev_loss",
                                 sysfs_read_number(directory, "dev_loss_tmo", TIMEOUT_FOR_EVER));
    }
    return 0;
}

// What a controller adds while it reconnects.
static long nvme_controller_seconds(struct timeout_tally *tally, const char *controller)
{
    char transport[32];
    if (!sysfs_read(controller, "transport", transport, sizeof(transport)))
        return timeout_tally_add_unknown(tally);
    if (strncmp(transport, "pcie", 4) == 0)
        return 0;
    long fast = sysfs_read_number(controller, "fast_io_fail_tmo", TIMEOUT_FOR_EVER);
    if (fast >= 0)
        return timeout_tally_add(tally, "NVMe fast_io_fail", fast);
    return timeout_tally_add(tally, "NVMe controller loss",
                             sysfs_read_number(controller, "ctrl_loss_tmo", TIMEOUT_FOR_EVER));
}

// With native multipath a namespace belongs to the subsystem, which links to its controllers. I/O
// waits for as long as any of them reconnects.
static long nvme_subsystem_seconds(struct timeout_tally *tally, const char *subsystem, long command)
{
    char controller[PATH_MAX];
    long seconds = 0, count = 0;
    DIR *entries = opendir(subsystem);
    const struct dirent *entry;
    while (entries != NULL && (entry = readdir(entries)) != NULL) {
        const char *name = entry->d_name;
        if (strncmp(name, "nvme", 4) != 0 || name[4 + strspn(name + 4, "0123456789")] != '\0')
            continue;
        sysfs_join(controller, subsystem, name);
        seconds += command + nvme_controller_seconds(tally, controller);
        count++;
    }
    if (entries != NULL)
        closedir(entries);
    return count > 0 ? seconds : timeout_tally_add_unknown(tally);
}

static long nvme_seconds(struct timeout_tally *tally, const char *directory, const char *device)
{
    char parameters[PATH_MAX];
    sysfs_join(parameters, tally->sys, "module/nvme_core/parameters");
    long timeout = longer(sysfs_read_number(parameters, "io_timeout", NVME_TIMEOUT_S),
                          sysfs_read_number(directory, "queue/io_timeout", 0) / 1000);
    long command = timeout_tally_add_command(tally, "NVMe command", timeout);
    long seconds = strstr(device, "/nvme-subsys") != NULL
                       ? nvme_subsystem_seconds(tally, device, command)
                       : command + nvme_controller_seconds(tally, device);
    return retried(tally, sysfs_read_number(parameters, "max_retries", RETRIES), seconds);
}

// A command that has timed out may still land until error handling has ended it.
static long error_handling_seconds(struct timeout_tally *tally, const char *device)
{
    char name[128], path[PATH_MAX], session[PATH_MAX];
    if (!path_component(device, "session", name, sizeof(name)))
        return timeout_tally_add(tally, "error handling",
                                 sysfs_read_number(device, "eh_timeout", SCSI_ERROR_HANDLING_S));
    sysfs_join(path, tally->sys, "class/iscsi_session");
    sysfs_join(session, path, name);
    return timeout_tally_add(tally, "error handling",
                             sysfs_read_number(session, "abort_tmo", 15) +
                                 sysfs_read_number(session, "lu_reset_tmo", 30) +
                                 sysfs_read_number(session, "tgt_reset_tmo", 30));
}

// libiscsi restarts a command's timer once to ping the target.
static long scsi_seconds(struct timeout_tally *tally, const char *directory, const char *device,
                         long timeout)
{
    char name[PATH_MAX];
    long seconds = timeout_tally_add_command(tally, "SCSI command", timeout);
    if (sysfs_read_number(directory, "queue/discard_max_bytes", 0) > 0)
        seconds = longer(seconds, SCSI_UNMAP_S);
    if (sysfs_read_number(directory, "queue/write_zeroes_max_bytes", 0) > 0)
        seconds = longer(seconds, timeout_tally_add(tally, "WRITE SAME", SCSI_WRITE_SAME_S));
    if (path_component(device, "session", name, sizeof(name)))
        seconds *= 2;
    seconds += error_handling_seconds(tally, device);
    long transport = transport_seconds(tally, device);
    seconds += transport;
    tally->transport_s = longer(tally->transport_s, transport);
    snprintf(name, sizeof(name), "scsi_disk/%.64s/max_retries", strrchr(device, '/') + 1);
    return retried(tally, sysfs_read_number(device, name, RETRIES), seconds);
}

long timeout_tally_add_disk(struct timeout_tally *tally, const char *directory)
{
    char path[PATH_MAX], device[PATH_MAX];
    sysfs_join(path, directory, "device");
    if (realpath(path, device) == NULL)
        return timeout_tally_add_unknown(tally);
    if (strstr(device, "/nvme") != NULL)
        return nvme_seconds(tally, directory, device);
    long timeout = sysfs_read_number(device, "timeout", MISSING);
    if (timeout == MISSING)
        return timeout_tally_add_unknown(tally);
    return scsi_seconds(tally, directory, device, timeout);
}
