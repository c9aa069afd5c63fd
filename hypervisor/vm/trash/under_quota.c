// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/trash/under_quota.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/failure.h"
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

// A link, or a file that has just gone, has no blocks.
static int is_limited(const struct vm *vm, const char *name, struct json_object *report)
{
    struct fsxattr flags;
    struct stat status;
    CLEANUP_CLOSE int file = vm_open(vm, name, O_RDONLY, 0);
    if (file < 0)
        return file == -EIO || code_of_errno(file) == CODE_HOST_RESOURCES ? -1 : 0;
    if (fstat(file, &status) != 0 || ioctl(file, FS_IOC_FSGETXATTR, &flags) != 0)
        return -1;
    return has_limit(report, "projects", flags.fsx_projid) ||
           has_limit(report, "users", status.st_uid) || has_limit(report, "groups", status.st_gid);
}

// NULL with a sentence in `why`.
static struct json_object *ask(const char *subcommand, const char *volume, struct text *why)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_CAPTURED, .errors = CHILD_CAPTURED};
    CLEANUP_CHILD struct child child;
    struct json_object *answer = NULL;
    if (child_start(&child, CHILD_ARGUMENTS("lunfs", "quota", subcommand, "--json", volume),
                    &options) == 0 &&
        child_wait(&child, CHILD_NO_LIMIT) && child.status == 0)
        answer = child_read_json(child.output);
    if (answer == NULL && !child_add_errors(&child, "lunfs: ", why))
        text_add(why, "`lunfs quota %s` has failed", subcommand);
    return answer;
}

int vm_is_under_quota(const struct vm *vm, const char *volume, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_JSON struct json_object *state = ask("show", volume, why);
    if (state != NULL && strcmp(json_text(state, "phase"), "on") != 0)
        return 0;
    CLEANUP_JSON struct json_object *report = state != NULL ? ask("report", volume, why) : NULL;
    if (report == NULL)
        return -1;
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result = paths_add_entries(&names, folder, ".") == 0 ? 0 : -1;
    for (size_t i = 0; i < names.count && result == 0; i++)
        result = is_limited(vm, names.each[i], report);
    if (result < 0)
        failure_of_errno(why, vm->directory);
    return result;
}
