// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/trash/under_quota.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/store/json_folder.h"
#include "hypervisor/vm/vm.h"

static bool has_limit(struct json_object *report, const char *kind, uint64_t id)
{
    for (unsigned i = 0; i < json_count(report, kind); i++) {
        struct json_object *quota = json_element(report, kind, i);
        if (json_number(quota, "id") == id)
            return json_number(quota, "bytes_soft") != 0 || json_number(quota, "bytes_hard") != 0;
    }
    return false;
}

static bool is_limited(const struct vm *vm, const char *name, struct json_object *report)
{
    struct fsxattr flags;
    struct stat status;
    CLEANUP_CLOSE int file = vm_open(vm, name, O_RDONLY, 0);
    return file >= 0 && fstat(file, &status) == 0 && ioctl(file, FS_IOC_FSGETXATTR, &flags) == 0 &&
           (has_limit(report, "projects", flags.fsx_projid) ||
            has_limit(report, "users", status.st_uid) ||
            has_limit(report, "groups", status.st_gid));
}

// NULL while quotas are off.
static struct json_object *ask_quotas(const char *volume)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_CAPTURED, .errors = CHILD_NOTHING};
    CLEANUP_CHILD struct child child;
    size_t length;
    if (child_start(&child, CHILD_ARGUMENTS("lunfs", "quota", "report", "--json", volume),
                    &options) != 0 ||
        !child_wait(&child, CHILD_NO_LIMIT) || child.status != 0)
        return NULL;
    CLEANUP_FREE char *output = child_read(child.output, SIZE_MAX, &length);
    return json_record_decode(output, length);
}

bool vm_is_under_quota(const struct vm *vm, const char *volume)
{
    CLEANUP_JSON struct json_object *report = ask_quotas(volume);
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(folder);
    bool is_under = false;
    TEXT(ignored, 1); // in doubt the VM is kept
    if (report == NULL)
        return false;
    folder.descriptor = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    json_folder_list(&folder, &names, &ignored);
    for (size_t i = 0; i < names.count && !is_under; i++)
        is_under = is_limited(vm, names.each[i], report);
    return is_under;
}
