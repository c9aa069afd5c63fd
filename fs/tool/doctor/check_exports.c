// SPDX-License-Identifier: Apache-2.0
// Whether this host's block exports are on the direct path.
#include <glob.h>
#include <json-c/json.h>

#include "base/text.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/protocol/control_client.h"
#include "fs/tool/client/tool.h"
#include "fs/tool/doctor/check.h"

enum { NAMED_MAX = 5 };

static void report(struct json_object *list)
{
    unsigned count = 0;
    for (unsigned i = 0; i < tool_count(list, "exports"); i++) {
        struct json_object *row = tool_element(list, "exports", i);
        const char *reason = tool_text(row, "not_direct_reason");
        if (reason[0] != '\0' && count++ < NAMED_MAX)
            check_finding(CHECK_NOTE, "%s is not on the direct path: %s", tool_text(row, "file"),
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
    if (control_client_call(tool_text(volume->answers, "socket"), "export-list", NULL, &list,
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

const struct check exports_checks[] = {
    {"exports.direct", "Block exports are on the direct path", FOR_MOUNT | NEEDS_INFO,
     check_direct},
    {"exports.orphans", "Each device on the direct path has a daemon", 0, check_orphans},
    {0},
};
