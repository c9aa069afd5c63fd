// SPDX-License-Identifier: Apache-2.0
// lunvm rename. A VM's name is that of its directory, so one rename(2) does it. Snapshots, the
// saved state, serial numbers and grants are in the directory, and do not contain its path.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/dependents/dependents.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/files/label_options.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/program.h"

enum {
    NAME_BYTES_MAX = 240, // leaves room for .NAME.partial
    WHY_BYTES = 3 * PATH_MAX,
};

// Whether a string of the description is a path that begins with the VM's directory.
static bool names_own_directory(const struct vm *vm, struct json_object *value)
{
    if (json_object_is_type(value, json_type_string))
        return vm_inside(vm, json_object_get_string(value)) != NULL;
    if (json_object_is_type(value, json_type_object)) {
        json_object_object_foreach(value, name, member)
        {
            (void)name;
            if (names_own_directory(vm, member))
                return true;
        }
    }
    size_t count = json_length(value);
    for (size_t i = 0; i < count; i++) {
        if (names_own_directory(vm, json_object_array_get_idx(value, i)))
            return true;
    }
    return false;
}

// Whether the file is found in the same way after the VM has moved to another folder.
static bool stays_reachable(void *context, const struct vm_use *use)
{
    const struct vm *vm = context;
    const char *name = vm_inside(vm, use->file);
    if (use->kind != VM_USE_PARENT)
        return name == NULL || (strncmp(name, "../", 3) != 0 && strstr(name, "/../") == NULL);
    bool has_own_image = false;
    for (unsigned i = 0; i < vm->disk_count; i++)
        has_own_image |= disk_is_image(vm->disks[i]) && vm_inside(vm, vm->disks[i]) != NULL;
    return name != NULL || !has_own_image;
}

static bool is_same_directory(int one, int other)
{
    struct stat a, b;
    return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

static bool sync_directory(int directory)
{
    CLEANUP_CLOSE int file = path_beneath_open(directory, ".", O_RDONLY | O_DIRECTORY, 0);
    return file >= 0 && fsync(file) == 0;
}

static const char *explain(int error)
{
    if (error == EXDEV)
        return "it is on another volume or in another quota project; use `lunvm move-storage`";
    if (error == EINVAL)
        return "it is inside the VM's own directory";
    return error == EEXIST ? "it already exists" : path_beneath_error_text(-error);
}

static bool move_directory(struct vm *vm, const char *target, struct text *why)
{
    char from_name[NAME_MAX + 1], to_name[NAME_MAX + 1] = "";
    CLEANUP_CLOSE int from = path_named_parent(vm->directory, from_name);
    CLEANUP_CLOSE int to = from >= 0 ? path_named_parent(target, to_name) : from;
    const char *problem = NULL;
    if (!machine_directory_check_unreserved(target, why))
        return false;
    if (to < 0)
        problem = explain(-to);
    else if (to_name[0] == '.' || strlen(to_name) > NAME_BYTES_MAX)
        problem = "a name has at most 240 bytes, and does not begin with a dot";
    else if (!is_same_directory(from, to) && !vm_uses_list(vm, stays_reachable, vm))
        problem = "vm.json names a file with '..', or a disk has its parent in another directory; "
                  "from there that would be another file";
    else if (renameat2(from, from_name, to, to_name, RENAME_NOREPLACE) != 0 ||
             !sync_directory(to) || !sync_directory(from))
        problem = explain(errno);
    if (problem != NULL)
        text_add(why, "cannot rename %s to %s: %s", vm->name, target, problem);
    return problem == NULL;
}

// A saved VM has no guest that could be waiting for its disks, and the proof would spoil its state.
// Saving the description makes the paths inside the directory relative.
static bool prepare(struct vm *vm, struct text *why)
{
    return vm_take_even_template(vm, why) &&
           (vm_is_saved(vm) || disk_exports_prove_idle(vm, why)) &&
           vm_uses_check_unshared(vm, why) &&
           (!names_own_directory(vm, vm->json) || vm_save(vm, vm->directory, why));
}

static void follow(const char *from, const char *to, bool skips_ha)
{
    static struct vm renamed;
    TEXT(why, WHY_BYTES);
    if (!dependents_follow(from, to, skips_ha, &why))
        tool_say_warning("The VM was renamed, but: %s", why.bytes);
    if (vm_find(&renamed, to, &why))
        tool_warn_if_hidden(&renamed);
}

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

// --- jobs that go by the directory's path --------------------------------------------------------

struct jobs {
    bool has_schedule, has_replication;
};

static bool has_job(const char *subcommand, const char *directory)
{
    CLEANUP_JSON struct json_object *rows =
        program_ask(CHILD_ARGUMENTS("lunfs", subcommand, "list", "--json"));
    if (rows == NULL)
        tool_say_warning(
            "warning: `lunfs %s list` has failed, so a job of the VM may stay with its "
            "old name",
            subcommand);
    for (size_t i = 0; i < json_length(rows); i++) {
        if (strcmp(json_text(json_at(rows, i), "directory"), directory) == 0)
            return true;
    }
    return false;
}

// Replication cannot follow during a transfer, or to a path that has its own.
static bool find_jobs(struct jobs *jobs, const struct vm *vm, const char *target, struct text *why)
{
    TEXT(said, WHY_BYTES);
    // A target that exists is refused later, for that reason.
    if (mount_type_is_foreign(vm->directory) || access(target, F_OK) == 0)
        return true;
    jobs->has_schedule = has_job("schedule", vm->directory);
    jobs->has_replication = has_job("replicate", vm->directory);
    if (!jobs->has_replication ||
        program_run_quietly(
            CHILD_ARGUMENTS("lunfs", "replicate", "move", "--dry-run", "--", vm->directory, target),
            &said))
        return true;
    text_add(why, "cannot rename %s, because its replication could not follow: %s", vm->name,
             said.bytes);
    return false;
}

static void move_job(const char *subcommand, const char *noun, const char *from, const char *to)
{
    TEXT(said, WHY_BYTES);
    if (!program_run_quietly(CHILD_ARGUMENTS("lunfs", subcommand, "move", "--", from, to), &said))
        tool_say_warning("warning: the VM's %s did not follow it (%s); run `lunfs %s move %s %s`",
                         noun, said.bytes, subcommand, from, to);
}

static void move_jobs(const struct jobs *jobs, const char *from, const char *to)
{
    if (jobs->has_schedule)
        move_job("schedule", "snapshot schedules", from, to);
    if (jobs->has_replication) {
        move_job("replicate", "replication", from, to);
        tool_say_warning(
            "The replica keeps the old name. If a recovery plan has the VM, define it again.");
    }
}

// --- all steps -----------------------------------------------------------------------------------

static int rename_vm(struct vm *vm, const struct tool_options *options)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct name_lock lock;
    struct vm_runner runner;
    struct jobs jobs = {false, false};
    TEXT(target, 2 * PATH_MAX);
    TEXT(why, WHY_BYTES);
    if (*options->call->operands[1] == '\0')
        return tool_fail(CODE_SETTING, "%s: the new name is empty", vm->name);
    vm_find_runner(vm, &runner);
    if (runner.is_running && runner.error == 0)
        return tool_fail(CODE_VM_RUNNING,
                         "%s: the VM is running on %s; stop or save it before you rename it",
                         vm->name, runner.node);
    if (!tool_is_given(options, "no-ha") && !protection_open(&protection, vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    choose_target(vm, options, &target);
    if (!find_jobs(&jobs, vm, target.bytes, &why) || !prepare(vm, &why) ||
        !name_lock_acquire(&lock, target.bytes, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    bool is_moved = vm_labels_note_rename(vm, &why) && move_directory(vm, target.bytes, &why);
    name_lock_release(&lock);
    if (!is_moved)
        return tool_fail_why(CODE_CHANGE, &why);
    move_jobs(&jobs, vm->directory, target.bytes); // first: a job that stays would send the next VM
    follow(vm->directory, target.bytes, tool_is_given(options, "no-ha"));
    return TOOL_EXIT_OK;
}

static int run_rename(const struct cli_call *call)
{
    return tool_on_vm(call, rename_vm);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_rename_command = {
    .name = "rename",
    .operands = "NAME NEW",
    .summary = "Rename a stopped or saved VM",
    .notes = "NEW is a name in the same directory, or a path on the same volume. The guest sees no "
             "change.",
    .examples = "lunvm rename web web-old\n",
    .options = {tool_no_ha_options, tool_outcome_options},
    .run = run_rename,
};
