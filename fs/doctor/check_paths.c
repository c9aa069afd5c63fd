// SPDX-License-Identifier: Apache-2.0
// Whether the volume's LUNs are there, and survive the loss of a path.
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <unistd.h>

#include "base/block/device_stack.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/doctor/check.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/lun_paths.h"
#include "fs/doctor/task.h"
#include "fs/encryption/luks.h"

enum { DMSETUP_TIMEOUT_MS = 5000 };

static void check_device(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (volume->is_mounted || volume_facts_answer(volume, "info") != NULL)
        return;
    if (volume_facts_is_denied(volume)) {
        check_denied();
        return;
    }
    check_finding(CHECK_ERROR, "cannot use %s: %s", volume->source,
                  json_text(volume->answers, "error"));
    check_remedy("Check the name, and that the array presents the LUN to this host: lsblk, "
                 "multipath -ll, iscsiadm -m session or nvme list-subsys.");
}

// Another disk with the same WWID, or the map that has this one as a path.
static bool find_other_route(const struct lun_paths *lun, struct text *why)
{
    glob_t disks;
    if (lun->is_map)
        return false;
    size_t count = glob("/sys/block/*", 0, NULL, &disks) == 0 ? disks.gl_pathc : 0;
    for (size_t i = 0; i < count && why->length == 0; i++) {
        char hidden[HOST_ATTRIBUTE_BYTES];
        const char *other = strrchr(disks.gl_pathv[i], '/') + 1;
        // The paths of a native NVMe multipath disk are hidden disks with its WWID.
        host_file_attribute(disks.gl_pathv[i], "hidden", hidden);
        if (strcmp(hidden, "1") != 0 && strcmp(other, lun->name) != 0 &&
            lun_stack_is_same_lun(lun->name, other))
            text_add(why, "/dev/%s is another path to the same LUN", other);
    }
    globfree(&disks);
    if (why->length == 0 && lun_stack_is_multipath_path(lun->name))
        lun_stack_is_covered(lun->name, why);
    return why->length > 0;
}

static void report_bypassed(const struct volume_facts *volume, const struct lun_paths *lun)
{
    TEXT(why, 512);
    (void)volume;
    if (!find_other_route(lun, &why))
        return;
    check_finding(CHECK_WARNING, "%s is used without multipath, but %s", lun->device, why.bytes);
    check_remedy("Unmount the volume on this host, run multipath so that it creates the map, and "
                 "mount by LABEL= or by the map's name in /dev/mapper.");
}

static void report_single(const struct volume_facts *volume, const struct lun_paths *lun)
{
    TEXT(ignored, 512);
    (void)volume;
    if (lun->count != 1 || find_other_route(lun, &ignored))
        return;
    check_finding(CHECK_WARNING, "%s has only one path: I/O stops while it is down", lun->device);
    check_remedy("Connect a second path through another port and switch. For SCSI, also set up "
                 "multipath-tools.");
}

static void report_failed_paths(const struct lun_paths *lun, const char *map_status)
{
    unsigned count = 0;
    TEXT(names, 1024);
    for (unsigned i = 0; i < lun->count; i++) {
        const struct lun_path *path = &lun->paths[i];
        bool is_up = lun_path_works(path, "");
        if (!lun_path_works(path, map_status))
            text_add(&names, "%s %s (%s)", count++ > 0 ? "," : ":", path->name,
                     is_up ? "failed" : path->state);
    }
    if (count == 0 && lun->count > 0)
        return;
    if (count == lun->count)
        check_finding(CHECK_ERROR, "%s has no working path%s", lun->device, names.bytes);
    else
        check_finding(CHECK_WARNING, "%u of %u paths to %s failed%s", count, lun->count,
                      lun->device, names.bytes);
    check_remedy("Check the cable, the switch and the array's port; multipath -ll or nvme "
                 "list-subsys shows which. lunfs uses a path again when it returns.");
}

static void report_failed(const struct volume_facts *volume, const struct lun_paths *lun)
{
    struct task task;
    (void)volume;
    if (!lun->is_map) {
        report_failed_paths(lun, "");
        return;
    }
    task_start(&task, task_execute, (const char *const[]){"dmsetup", "status", lun->device, NULL});
    task_wait_all(&task, 1, DMSETUP_TIMEOUT_MS);
    report_failed_paths(lun, task.output);
    if (geteuid() != 0)
        check_denied();
    else if (task.end != TASK_EXITED || task.exit_code != 0)
        check_finding(CHECK_SKIPPED, "dmsetup status %s failed", lun->device);
    task_deinit(&task);
}

static bool sets_reservation_key(const char *path)
{
    static const char keyword[] = "reservation_key";
    CLEANUP_FREE char *content = host_file_read(path, NULL);
    for (const char *line = content; line != NULL; line = strchr(line, '\n')) {
        line += strspn(line, " \t\r\n");
        if (strncmp(line, keyword, strlen(keyword)) == 0)
            return true;
    }
    return false;
}

// The setting may be meant for other maps, so this is only a note.
static void report_reservation_key(const struct volume_facts *volume, const struct lun_paths *lun)
{
    glob_t files;
    (void)volume;
    if (!lun->is_map)
        return;
    if (glob("/etc/{multipath.conf,multipath/conf.d/*.conf}", GLOB_BRACE, NULL, &files) == 0) {
        for (size_t i = 0; i < files.gl_pathc; i++) {
            if (sets_reservation_key(files.gl_pathv[i]))
                check_finding(CHECK_NOTE, "%s sets reservation_key", files.gl_pathv[i]);
        }
    }
    globfree(&files);
    check_remedy("Make sure that it does not apply to %s: lunfs registers the paths itself.",
                 lun->device);
}

static void check_bypassed(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    lun_paths_visit(volume, report_bypassed);
}

static void check_single(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    lun_paths_visit(volume, report_single);
}

static void check_failed(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    lun_paths_visit(volume, report_failed);
}

static void check_reservation_key(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    lun_paths_visit(volume, report_reservation_key);
}

bool check_read_stack(const char *device, struct device_stack *stack)
{
    if (device[0] == '\0')
        return false;
    // Only root can read the tables of device-mapper.
    if (geteuid() != 0) {
        check_denied();
        return false;
    }
    CLEANUP_CLOSE int descriptor = open(device, O_PATH | O_CLOEXEC);
    if (descriptor < 0) {
        check_finding(CHECK_SKIPPED, "cannot open %s: %s", device, strerror(errno));
        return false;
    }
    *stack = device_stack_read(descriptor);
    return true;
}

static void report_stack(const char *device, const struct device_stack *stack, bool is_clustered)
{
    if (is_clustered && stack->sharing == STACK_UNSHARED) {
        check_finding(CHECK_ERROR,
                      "%s: %s keeps state on one host, so hosts that share it can corrupt the "
                      "volume, and the next mount will be refused",
                      device, stack->culprit);
        check_remedy("Move the data to a volume on a shared LUN. Until then, use it on one host "
                     "only, with the mount option local.");
    } else if (is_clustered && stack->sharing == STACK_UNKNOWN) {
        check_finding(CHECK_WARNING,
                      "%s: %s is an unknown layer, so it is not proven that all hosts see the "
                      "same data",
                      device, stack->culprit);
        check_remedy("Use a whole LUN or a multipath map, or make sure that this layer keeps "
                     "nothing on one host.");
    }
    if (stack->flushes == STACK_FLUSHES_DROPPED) {
        check_finding(CHECK_ERROR,
                      "%s: a layer drops flushes although a device below it has a volatile cache "
                      "(%s), so a power loss can corrupt the volume",
                      device, stack->layers);
        check_remedy("Compare queue/write_cache of these devices in /sys/class/block, and reload "
                     "the map that says write through.");
    }
}

static void check_stack(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    for (unsigned i = 0; i < volume_facts_device_count(volume); i++) {
        const char *device = volume_facts_device(volume, i);
        struct device_stack stack;
        if (check_read_stack(device, &stack))
            report_stack(device, &stack, volume_facts_is_clustered(volume));
    }
}

// An open map needs neither the header nor the key, so their loss would show only at the next boot.
static void report_encryption(const char *device)
{
    struct luks_lun lun;
    unsigned slots = 1;
    HOST_KEY(key);
    TEXT(why, 1024);
    int result = luks_lun_read(device, &lun);
    if (result == -ENODATA && strstr(lun.map, "/" LUKS_MAP_PREFIX) != NULL) {
        check_finding(CHECK_ERROR, "the LUKS header of %s is gone", lun.path);
        check_remedy("Restore its copy from " HOST_KEY_FOLDER
                     " with cryptsetup luksHeaderRestore.");
    } else if (result != 0 && result != -ENODATA) {
        check_finding(CHECK_SKIPPED, "cannot read the header of %s: %s", device, strerror(-result));
    } else if (result == 0 &&
               (!host_key_load(&key, lun.key_id, &why) || !luks_check_key(&lun, &key, &why))) {
        check_finding(CHECK_ERROR, "this host could not unlock %s again: %s", lun.path, why.bytes);
        check_remedy("Store the key with `lunfs encryption unlock LUN --unlock WAY`, or restore a "
                     "damaged header.");
    } else if (result == 0 && luks_lun_is_first(&lun) &&
               !luks_find_passphrases(&lun, &slots, &why)) {
        check_finding(CHECK_SKIPPED, "%s: %s", lun.path, why.bytes);
    } else if (slots == 0) {
        check_finding(CHECK_ERROR, "%s has no recovery key", lun.path);
        check_remedy("Run `lunfs encryption passphrase --generate %s`.", lun.path);
    }
}

static void check_encryption(const struct host_facts *, const struct volume_facts *volume)
{
    for (unsigned i = 0; i < volume_facts_device_count(volume); i++) {
        const char *device = volume_facts_device(volume, i);
        struct device_stack stack;
        if (!check_read_stack(device, &stack) || !stack.is_encrypted)
            continue;
        if (geteuid() != 0) {
            check_denied();
            return;
        }
        report_encryption(device);
    }
}

const struct check paths_checks[] = {
    {"paths.device", "The device of an unmounted volume can be read", FOR_VOLUME, check_device},
    {"paths.stack", "Hosts can share each layer above the LUNs, and flushes pass it",
     FOR_VOLUME | NEEDS_DEVICE, check_stack},
    {"paths.encryption", "Each encrypted LUN can be unlocked again", FOR_VOLUME | NEEDS_DEVICE,
     check_encryption},
    {"paths.single", "Each SAN LUN has more than one path", FOR_VOLUME | NEEDS_DEVICE,
     check_single},
    {"paths.failed", "All paths work", FOR_VOLUME | NEEDS_DEVICE, check_failed},
    {"paths.bypassed", "The volume is not on one path of a multipath LUN",
     FOR_VOLUME | NEEDS_DEVICE, check_bypassed},
    {"paths.reservation-key", "multipath.conf leaves reservation keys to lunfs",
     FOR_VOLUME | NEEDS_DEVICE, check_reservation_key},
    {0},
};
