// SPDX-License-Identifier: Apache-2.0
// lunvm rename. A VM's name is that of its directory, so one rename(2) does it. Snapshots, the
// saved state, serial numbers and grants are in the directory, and do not contain its path.
#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/vm_names.h"

enum {
    NAME_BYTES_MAX = 240, // leaves room for .NAME.partial
    WHY_BYTES = 3 * PATH_MAX,
};

// Whether a string of the description begins with the directory's path, as JSON spells it.
static bool names_path_in(struct json_object *description, const char *directory)
{
    TEXT(prefix, 2 * PATH_MAX);
    struct json_object *path = json_object_new_string(directory);
    text_add(&prefix, "%s", json_object_to_json_string_ext(path, JSON_C_TO_STRING_NOSLASHESCAPE));
    prefix.bytes[prefix.length - 1] = '/'; // in place of the closing quote
    json_object_put(path);
    return strstr(json_object_to_json_string_ext(description, JSON_C_TO_STRING_NOSLASHESCAPE),
                  prefix.bytes) != NULL;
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

static bool move_directory(const struct vm *vm, const char *target, struct text *why)
{
    char from_name[NAME_MAX + 1], to_name[NAME_MAX + 1] = "";
    CLEANUP_CLOSE int from = path_named_parent(vm->directory, from_name);
    CLEANUP_CLOSE int to = from >= 0 ? path_named_parent(target, to_name) : from;
    const char *problem = NULL;
    if (to < 0)
        problem = explain(-to);
    else if (to_name[0] == '.' || strlen(to_name) > NAME_BYTES_MAX)
        problem = "a name has at most 240 bytes, and does not begin with a dot";
    else if (!is_same_directory(from, to) &&
             strstr(json_object_to_json_string(vm->json), "..\\/") != NULL)
        problem = "vm.json names a file with '..', which would be another file there";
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
    return vm_take(vm, why) && (vm_is_saved(vm) || disk_exports_prove_idle(vm, why)) &&
           vm_names_check_unshared(vm, why) &&
           (!names_path_in(vm->json, vm->directory) || vm_save(vm, vm->directory, why));
}

// The register of MAC addresses has the old path. If this fails, the next start repairs it.
static void claim_addresses(const char *directory)
{
    static struct vm renamed;
    TEXT(why, WHY_BYTES);
    if (!vm_load(&renamed, directory, &why) || !card_pool_claim(&renamed, &why))
        tool_say("The VM was renamed, but: %s", why.bytes);
    vm_unload(&renamed);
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

static int rename_vm(struct vm *vm, const struct tool_options *options)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    char renamed[PATH_MAX];
    struct name_lock lock;
    struct vm_runner runner;
    TEXT(target, 2 * PATH_MAX);
    TEXT(why, WHY_BYTES);
    if (*options->call->operands[1] == '\0')
        return tool_fail("%s: the new name is empty", vm->name);
    vm_find_runner(vm, &runner);
    if (runner.is_running && runner.error == 0)
        return tool_fail("%s: the VM is running on %s; stop or save it before you rename it",
                         vm->name, runner.node);
    if (!tool_is_given(options, "no-ha") && !protection_open(&protection, vm, &why))
        return tool_fail("%s", why.bytes);
    choose_target(vm, options, &target);
    if (!prepare(vm, &why) || !name_lock_acquire(&lock, target.bytes, &why))
        return tool_fail("%s", why.bytes);
    bool is_moved = move_directory(vm, target.bytes, &why);
    name_lock_release(&lock);
    if (!is_moved)
        return tool_fail("%s", why.bytes);
    claim_addresses(target.bytes);
    tool_protected_follow(&protection, vm->directory, realpath(target.bytes, renamed));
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
