// SPDX-License-Identifier: Apache-2.0
// lunvm rename and lunvm relocate.
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/operations/relocate.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/tool/tool_power.h"

enum { WHY_BYTES = 3 * PATH_MAX };

// Its folder has no links afterwards.
static bool resolve_folder(const char *path, char resolved[PATH_MAX], struct text *why)
{
    char name[NAME_MAX + 1], folder[PATH_MAX];
    struct text text;
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    int result = parent >= 0 ? path_of_found(parent, folder) : parent;
    text_init(&text, resolved, PATH_MAX);
    if (result == 0)
        text_add(&text, "%s/%s", strcmp(folder, "/") != 0 ? folder : "", name);
    if (text.truncated)
        result = -ENAMETOOLONG;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return result == 0;
}

// --- rename --------------------------------------------------------------------------------------

// A plain name stays beside the old one, unless it already is the name of a VM elsewhere.
static void choose_target(const struct vm *vm, const struct tool_options *options,
                          struct text *target)
{
    const char *name = options->call->operands[1];
    if (strchr(name, '/') != NULL || access(options->second, F_OK) == 0)
        text_add(target, "%s", options->second);
    else
        text_add(target, "%.*s%s", (int)(vm->name - vm->directory), vm->directory, name);
}

static int rename_vm(struct vm *vm, const struct tool_options *options)
{
    char target[PATH_MAX];
    TEXT(wish, 2 * PATH_MAX);
    TEXT(why, WHY_BYTES);
    if (*options->call->operands[1] == '\0')
        return tool_fail(CODE_SETTING, "%s: the new name is empty", vm->name);
    choose_target(vm, options, &wish);
    bool is_done = resolve_folder(wish.bytes, target, &why) &&
                   rename_run(vm, target, tool_is_given(options, "no-ha"), &tool_remarks, &why);
    return tool_conclude(is_done, CODE_CHANGE, &why);
}

// --- relocate ------------------------------------------------------------------------------------

// A volume, a folder, or the VM's new directory.
static bool find_target(const struct vm *vm, const char *given, char target[PATH_MAX],
                        struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    char real[PATH_MAX];
    struct stat status;
    TEXT(inside, 2 * PATH_MAX);
    if (path_named_resolve(given, R_OK | W_OK, real) != 0)
        return resolve_folder(given, target, why);
    mount_type_list_volumes(&volumes);
    if (paths_have(&volumes, real))
        return relocate_place_on(vm, real, true, target, why);
    text_add(&inside, "%s/" VM_DESCRIPTION, real);
    if (stat(real, &status) != 0 || !S_ISDIR(status.st_mode) || access(inside.bytes, F_OK) == 0)
        return resolve_folder(real, target, why);
    text_init(&inside, inside.bytes, inside.capacity);
    text_add(&inside, "%s/%s", real, vm->name);
    return resolve_folder(inside.bytes, target, why);
}

static void report(const char *from, const char *to, const struct relocate_result *result)
{
    TEXT(size, 32);
    text_add_size(&size, result->copied_bytes);
    tool_outcome_add("directory", json_object_new_string(to));
    tool_outcome_add("copied_bytes", json_object_new_uint64(result->copied_bytes));
    tool_outcome_add("held_ms", json_object_new_uint64(result->held_ms));
    if (result->held_ms > 0)
        tool_say("%s moved to %s: copied %s; the guest's disks waited for %llu ms", from, to,
                 size.bytes, (unsigned long long)result->held_ms);
    else
        tool_say("%s moved to %s: copied %s", from, to, size.bytes);
}

static int relocate_vm(struct vm *vm, const struct tool_options *options)
{
    char from[PATH_MAX], target[PATH_MAX];
    struct stop_request stop;
    struct relocate_result result = {.copied_bytes = 0};
    const struct relocate_wish wish = {target, options->is_forced, &stop};
    VM_JOB(job);
    TEXT(why, WHY_BYTES);
    text_copy(from, sizeof(from), vm->directory);
    if (!find_target(vm, options->second, target, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    if (tool_is_given(options, "abandon"))
        return relocate_abandon(vm, target, &why) ? TOOL_EXIT_OK
                                                  : tool_fail_why(CODE_STORAGE, &why);
    stop_request_init(&stop);
    bool skips_ha = tool_is_given(options, "no-ha");
    if (!(skips_ha || jobs_check_protection(vm, target, &why)) ||
        !rename_begin(&job, VM_JOB_RELOCATE, vm, target, skips_ha, &why) ||
        !relocate_run(vm, &wish, &result, &why)) {
        rename_end(&job, false, &tool_remarks);
        return tool_fail(code_or(&why, CODE_STORAGE), "%s%s", why.bytes,
                         result.has_stage ? "; repeat the command to continue, or add --abandon to "
                                            "discard the partial copy"
                                          : "");
    }
    report(from, target, &result);
    if (why.length > 0)
        tool_say_warning("warning: its old files are not removed yet: %s", why.bytes);
    vm_unload(vm); // Pacemaker may start it now
    rename_end(&job, true, &tool_remarks);
    return TOOL_EXIT_OK;
}

// --- command line --------------------------------------------------------------------------------

static int run_rename(const struct cli_call *call)
{
    return tool_on_vm(call, rename_vm);
}

static int run_relocate(const struct cli_call *call)
{
    return tool_on_vm(call, relocate_vm);
}

const struct cli_command tool_rename_command = {
    .name = "rename",
    .operands = "NAME NEW",
    .summary = "Rename a VM, also while it runs",
    .notes = "NEW is a name in the same directory, or a path on the same volume. The guest sees no "
             "change.",
    .examples = "lunvm rename web web-old\n",
    .options = {tool_no_ha_options, tool_outcome_options},
    .run = run_rename,
};

const struct cli_command tool_relocate_command = {
    .name = "relocate",
    .operands = "NAME TARGET",
    .summary = "Move a whole VM to another volume, also while it runs",
    .notes = "TARGET is a volume, a folder, or the VM's new directory. All of its disks and "
             "snapshots come along, and it keeps its ID, its jobs and its protection.",
    .examples = "lunvm relocate web /fast\n",
    .options = {CLI_OPTIONS(
                    {.name = "force",
                     .help = "Finish even if a busy guest must wait for more than 256 MiB "
                             "to be copied, or if a stopped VM's next backup may be a full one"},
                    {.name = "abandon",
                     .help = "Remove what an interrupted run of the same command left behind"}),
                tool_no_ha_options, tool_outcome_options},
    .run = run_relocate,
};
