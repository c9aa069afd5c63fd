// SPDX-License-Identifier: Apache-2.0
// Whether this host's block exports are on the direct path, and what exports have left behind.
#include <glob.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/doctor/check.h"
#include "fs/doctor/export_owners.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/protocol/control_client.h"

enum { NAMED_MAX = 5, SEARCH_MS = 3000 };

static void report(struct json_object *list)
{
    unsigned count = 0;
    for (unsigned i = 0; i < json_count(list, "exports"); i++) {
        struct json_object *row = json_element(list, "exports", i);
        const char *reason = json_text(row, "not_direct_reason");
        if (reason[0] != '\0' && count++ < NAMED_MAX)
            check_finding(CHECK_NOTE, "%s is not on the direct path: %s", json_text(row, "file"),
                          reason);
    }
    if (count > NAMED_MAX)
        check_finding(CHECK_NOTE, "nor are %u more disks", count - NAMED_MAX);
    check_remedy(
        "The daemon moves the data of such a disk, which is slower. If the module is missing, "
        "install the package lunfs-dkms, and export the disk again.");
}

static void check_direct(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *list;
    TEXT(why, 512);
    (void)host;
    if (control_client_call(json_text(volume->answers, "socket"), "export-list", NULL, &list,
                            &why) != 0) {
        check_finding(CHECK_SKIPPED, "%s", why.bytes);
        return;
    }
    report(list);
    json_object_put(list);
}

static void check_orphans(const struct host_facts *host, const struct volume_facts *volume)
{
    glob_t devices = {.gl_pathc = 0};
    (void)host, (void)volume;
    glob("/dev/lunfs[0-9]*", 0, NULL, &devices);
    for (size_t i = 0; i < devices.gl_pathc; i++) {
        if (direct_driver_is_orphan(devices.gl_pathv[i]))
            check_finding(CHECK_WARNING, "no daemon serves %s, so every program that uses it waits",
                          devices.gl_pathv[i]);
    }
    globfree(&devices);
    check_remedy(
        "Mount its volume. If that will not return, run `lunfs export delete --block DEVICE`.");
}

static void check_owners(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (geteuid() != 0) {
        check_denied();
        return;
    }
    struct json_object *found =
        tool_export_owners_find(volume->directory, json_text(volume->answers, "socket"), SEARCH_MS);
    unsigned count = json_count(found, "disks");
    for (unsigned i = 0; i < count && i < NAMED_MAX; i++) {
        struct json_object *disk = json_element(found, "disks", i);
        TEXT(line, PATH_MAX + 300);
        tool_export_owners_describe(disk, &line);
        check_finding(strcmp(json_text(disk, "state"), "ended") == 0 ? CHECK_NOTE : CHECK_WARNING,
                      "%s", line.bytes);
    }
    if (count > NAMED_MAX)
        check_finding(CHECK_NOTE, "`lunfs export list` shows %u more", count - NAMED_MAX);
    check_remedy(
        "If such a host runs, mount the volume there. If it is off, a new export gets the disk, "
        "and `lunfs export release FILE` frees it. Otherwise make sure that the VM is off, and "
        "take the disk with `lunfs export create FILE --force`.");
    if (!json_flag(found, "complete"))
        check_finding(CHECK_SKIPPED, "not all files were searched within %d s", SEARCH_MS / 1000);
    json_object_put(found);
}

const struct check exports_checks[] = {
    {"exports.direct", "Block exports are on the direct path", FOR_MOUNT | NEEDS_INFO,
     check_direct},
    {"exports.orphans", "Each device on the direct path has a daemon", 0, check_orphans},
    {"exports.owners", "Each disk that a node owns has an export",
     FOR_MOUNT | NEEDS_INFO | WALKS_FILES, check_owners},
    {0},
};
