// SPDX-License-Identifier: Apache-2.0
// Whether a failed host can be fenced, and whether one is waiting for it.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/reservation_device.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/doctor/check.h"
#include "fs/doctor/lun_paths.h"
#include "fs/doctor/task.h"

enum { PERSISTENCE_UNKNOWN = 2, PERSISTENCE_TIMEOUT_MS = 3000 };

static bool has_method(const struct volume_facts *volume)
{
    return volume_facts_fences_by(volume, "reservation") ||
           volume_facts_fences_by(volume, "command") || volume_facts_fences_by(volume, "lease");
}

static bool has_only_lease(const struct volume_facts *volume)
{
    return volume_facts_fences_by(volume, "lease") && !volume_facts_fences_by(volume, "command");
}

static void check_method(const struct host_facts *host, const struct volume_facts *volume)
{
    const char *methods = json_text(volume_facts_answer(volume, "nodes"), "fenced_by");
    (void)host;
    if (methods[0] == '\0') {
        check_finding(CHECK_SKIPPED, "this host has not joined the volume yet");
    } else if (has_method(volume)) {
        check_finding(CHECK_OK, "a failed host is fenced by %s", methods);
    } else {
        check_finding(CHECK_ERROR, "no fence method is available: the files of a failed host stay "
                                   "locked until you run lunfs fence confirm");
        check_remedy("Use a whole LUN with persistent reservations, or mount with fence=COMMAND.");
    }
}

static int print_persistence(const void *device)
{
    CLEANUP_CLOSE int descriptor = open(device, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int result = descriptor < 0 ? -errno : reservation_device_persists(descriptor);
    if (result < 0)
        dprintf(STDOUT_FILENO, "%s", strerror(-result));
    return result < 0 ? PERSISTENCE_UNKNOWN : result;
}

// In a child, because the LUN may be stalled.
static void report_persistence(const char *device)
{
    struct task task;
    task_start(&task, print_persistence, device);
    task_wait_all(&task, 1, PERSISTENCE_TIMEOUT_MS);
    if (task.end == TASK_EXITED && task.exit_code == 0) {
        check_finding(CHECK_WARNING,
                      "%s loses its reservation keys when the array loses power: until the hosts "
                      "have restored them, a fenced host can write",
                      device);
        check_remedy("Enable persistence through power loss (APTPL or PTPL) on the array.");
    } else if (task.end != TASK_EXITED || task.exit_code != 1) {
        check_finding(CHECK_NOTE,
                      "it is not known whether %s keeps its keys through a power loss: %s", device,
                      task.end == TASK_EXITED ? task.output : "it does not answer");
        check_remedy("Look for persistence through power loss (APTPL or PTPL) in the array's "
                     "settings.");
    }
    task_deinit(&task);
}

// Their absence is only a note beside a fence command, or on a trial device such as a loop device.
static void check_reservations(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    bool are_used = volume_facts_fences_by(volume, "reservation");
    bool is_san = lun_paths_visit(volume, NULL) > 0;
    enum check_level level = are_used || (is_san && !volume_facts_fences_by(volume, "command"))
                                 ? CHECK_WARNING
                                 : CHECK_NOTE;
    (void)host;
    unsigned count = 0;
    for (unsigned i = 0; i < json_count(nodes, "warnings"); i++) {
        const char *warning = json_object_get_string(json_element(nodes, "warnings", i));
        if (strcmp(warning, FENCE_NONE_IS_SAFE) == 0) // fencing.method says that
            continue;
        check_finding(level, "%s", warning);
        count++;
    }
    if (count == 0 && !are_used && is_san && volume->options.reservations != RESERVATIONS_OFF)
        check_finding(level, "persistent reservations are not in use");
    if (are_used) {
        check_remedy("Check that every host has a working path to the LUN. The hosts restore the "
                     "reservation by themselves.");
        for (unsigned i = 0; geteuid() == 0 && i < volume_facts_device_count(volume); i++) {
            if (volume_facts_device(volume, i)[0] != '\0')
                report_persistence(volume_facts_device(volume, i));
        }
        return;
    }
    check_remedy("Use a whole LUN, and enable persistent reservations for all hosts on the array. "
                 "The first host that mounts decides for all, so unmount everywhere to switch.");
}

static void check_command(const struct host_facts *host, const struct volume_facts *volume)
{
    const char *command = volume->options.fence;
    struct stat status;
    (void)host;
    if (command[0] == '\0')
        return;
    int error = stat(command, &status) == 0 ? 0 : errno;
    if (error == 0 && S_ISREG(status.st_mode) && (status.st_mode & 0111) != 0)
        return;
    if (error == EACCES) {
        check_denied();
        return;
    }
    // What follows a blank may be a password.
    int length = (int)strcspn(command, " \t");
    check_finding(CHECK_ERROR, "the fence command %.*s %s", length, command,
                  command[length] != '\0' ? "is given with arguments"
                  : error == 0            ? "is not an executable file"
                                          : "does not exist");
    check_remedy("fence= takes the path of one program, such as a script that calls your fence "
                 "agent. Install it on every host, and try it with lunfs fence test.");
}

static void check_pending(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    (void)host;
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        struct json_object *node = json_element(nodes, "nodes", i);
        if (json_flag(node, "member") || !json_flag(node, "fencing"))
            continue;
        uint64_t usual_ms = json_number(nodes, "fence_ms");
        if (usual_ms > 0 && json_number(node, "heartbeat_age_ms") <= usual_ms) {
            check_finding(CHECK_NOTE, "%s has failed and is being fenced, which takes up to %llu s",
                          json_text(node, "name"), (unsigned long long)(usual_ms + 999) / 1000);
            continue;
        }
        check_finding(CHECK_ERROR, "%s has failed and is not fenced yet: its files are locked",
                      json_text(node, "name"));
        check_remedy("lunfs nodes %s shows the progress. To end the wait, power the host off, and "
                     "only then run lunfs fence confirm %s %s.",
                     volume->directory, json_text(node, "name"), volume->directory);
    }
}

// The device is never opened: that would arm it.
static void check_watchdog(const struct host_facts *host, const struct volume_facts *volume)
{
    const char *device = volume->options.watchdog;
    (void)host;
    if (device[0] != '\0' && access(device, F_OK) != 0 && errno == ENOENT) {
        check_finding(CHECK_ERROR, "the watchdog %s does not exist, so the next mount will fail",
                      device);
        check_remedy("Load the host's watchdog driver, or softdog, at boot, or remove watchdog=.");
    } else if (device[0] == '\0' && has_only_lease(volume) && lun_paths_visit(volume, NULL) > 0) {
        check_finding(CHECK_NOTE, "fencing is by lease alone, and no watchdog resets this host if "
                                  "its daemon cannot be stopped");
        check_remedy("Mount with watchdog=/dev/watchdog.");
    }
}

const struct check fencing_checks[] = {
    {"fencing.method", "A failed host is fenced without an administrator",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_method},
    {"fencing.reservations", "A SAN LUN is protected by persistent reservations",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_reservations},
    {"fencing.command", "The fence command can be run", FOR_VOLUME | IF_CLUSTERED | NEEDS_INFO,
     check_command},
    {"fencing.pending", "No failed host is waiting to be fenced",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_pending},
    {"fencing.watchdog", "The watchdog exists, and backs up fencing by lease",
     FOR_VOLUME | IF_CLUSTERED | NEEDS_INFO, check_watchdog},
    {0},
};
