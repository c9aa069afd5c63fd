// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/change.h"

#include <errno.h>
#include <poll.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/link/qmp.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/vm_record.h"

enum { PENDING_BYTES_MAX = QMP_REQUEST_BYTES_MAX - 1024 };
enum { WHY_BYTES = 2 * PATH_MAX, MEMORY_PATIENCE_MS = 5000, MEMORY_LOOK_MS = 100 };

bool change_is_running(const struct vm *vm)
{
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    return runner.is_running;
}

bool change_begin(struct vm *vm, struct text *why)
{
    return change_is_running(vm) || vm_presence_take_stopped(vm, why);
}

void change_end(struct vm *const *vm)
{
    cleanup_close_descriptor(&(*vm)->lock);
    (*vm)->lock = -1;
}

bool change_is_uncommitted(const struct vm *vm, struct json_object *before)
{
    struct vm stored;
    TEXT(ignored, 1); // then it is not known, and the change has its own failure
    if (!vm_load(&stored, vm->directory, &ignored))
        return false;
    CLEANUP_JSON struct json_object *now = vm_describe(&stored);
    vm_unload(&stored);
    return json_object_equal(before, now) != 0;
}

void change_name_path(const char *directory, const char *name, struct text *path)
{
    text_add(path, "%s%s%s", *name == '/' ? "" : directory, *name == '/' ? "" : "/", name);
}

static bool is_other_file(void *path, const struct vm_use *use)
{
    return strcmp(use->file, path) != 0;
}

// The VM is asked by itself, because no search finds one in a hidden directory.
static bool check_unused(const struct vm *vm, const char *path, struct text *why)
{
    struct disk_owner owner;
    if (vm_uses_list(vm, is_other_file, (void *)path) && !disk_owner_read(path, &owner))
        return vm_uses_check_none(&(struct vm_uses_query){.path = path}, why);
    text_fail(why, CODE_FILE_IN_USE, "%s is in use", path);
    return false;
}

// The VM is locked only if there is something to remove: that voids its entry in a resume list.
static bool discard_from(const struct vm_job *job, struct vm *vm, const char *path,
                         int (*is_untouched)(const struct vm_job *job, const char *path),
                         struct text *why)
{
    bool is_locked = job->vm != NULL && job->vm->lock >= 0;
    int result = is_untouched(job, path);
    if (result > 0 && !is_locked) {
        if (!check_unused(vm, path, why) || !vm_take_even_template(vm, why))
            return false;
        result = is_untouched(job, path);
    }
    if (result >= 0 || result == -ENOENT)
        return result <= 0 ||
               (check_unused(vm, path, why) && vm_id_unlink(vm, vm->directory, path, why));
    text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return false;
}

bool change_discard_file(const struct vm_job *job, const char *name,
                         int (*is_untouched)(const struct vm_job *job, const char *path),
                         struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    char directory[PATH_MAX];
    TEXT(path, 2 * PATH_MAX);
    TEXT(problem, WHY_BYTES);
    if (vm_job_find_vm(job, directory, &problem) && vm_load(vm, directory, &problem)) {
        text_copy(vm->id, sizeof(vm->id), job->record.vm_id);
        change_name_path(directory, name, &path);
        discard_from(job, vm, path.bytes, is_untouched, &problem);
        vm_unload(vm);
    }
    if (problem.length == 0 || problem.code == CODE_NO_VM || problem.code == CODE_FILE_IN_USE ||
        problem.code == CODE_VM_RUNNING)
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

bool change_refuse(struct text *why)
{
    why->code = CODE_USAGE;
    return false;
}

void change_warn_of_saved_state(const struct vm *vm, const struct remarks *remarks)
{
    TEXT(why, PATH_MAX + 400);
    if (!saved_state_fits(vm, &why))
        remark_warning(remarks,
                       "%s. The VM is saved and cannot be restored like this: undo the change, "
                       "or boot it with `lunvm start --force`",
                       why.bytes);
}

// --- the supervisor ------------------------------------------------------------------------------

bool change_ask(const struct vm *vm, const char *command, struct json_object *arguments,
                struct json_object **result, struct text *why)
{
    CLEANUP_JSON struct json_object *owned = arguments;
    int socket = vm_connect(vm, "control", why);
    return socket >= 0 && control_call(socket, command, owned, result, why);
}

bool change_tell(const struct vm *vm, const char *command, struct json_object *arguments,
                 struct text *why)
{
    TEXT(problem, WHY_BYTES);
    CLEANUP_JSON struct json_object *owned = arguments;
    int socket = vm_connect(vm, "control", why); // its sentence has the name already
    if (socket < 0)
        return false;
    if (control_call(socket, command, owned, NULL, &problem))
        return true;
    text_fail(why, code_or(&problem, CODE_CHANGE), "%s: %s", vm->name, problem.bytes);
    return false;
}

bool change_update_disks(const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    struct vm_runner runner;
    if (!change_is_live(vm))
        return vm_record_update(vm, why);
    if (change_ask(vm, "update-disks", NULL, NULL, &problem))
        return true;
    vm_find_runner(vm, &runner);
    if (problem.code == CODE_REQUEST) // it has no such command
        text_fail(why, CODE_UPGRADE_PENDING,
                  "%s: its supervisor on %s is still of release 0.4.0; migrate the VM, or stop and "
                  "start it, before you change its disks",
                  vm->name, runner.node);
    else
        text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

static bool tell_supervisor(const struct vm *vm, const struct vm *changed, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_object_object_add(arguments, "now", vm_changes_between(vm, changed, true));
    json_object_object_add(arguments, "pending",
                           json_object_get(changed->pending) ?: json_object_new_object());
    json_add_number(arguments, "basis", vm_changes_basis(vm));
    if (strlen(json_object_to_json_string(arguments)) > PENDING_BYTES_MAX) {
        text_fail(why, CODE_LIMIT,
                  "%s: the pending changes would take more than %d bytes; stop the VM to make them",
                  vm->name, PENDING_BYTES_MAX);
        return false;
    }
    return change_tell(vm, "set-settings", json_object_get(arguments), why);
}

// Waits a few seconds for the guest to take added memory. Returns what it lacks.
static uint64_t await_memory(const struct vm *vm)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + MEMORY_PATIENCE_MS;
    for (;; poll(NULL, 0, MEMORY_LOOK_MS)) {
        CLEANUP_JSON struct json_object *answer = NULL;
        TEXT(ignored, 1); // the memory counts as not taken
        change_ask(vm, "query-balloon", NULL, &answer, &ignored);
        uint64_t plugged = json_number(answer, "plugged_bytes");
        if (plugged >= vm->memory.added_bytes)
            return 0;
        if (clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms)
            return vm->memory.added_bytes - plugged;
    }
}

// --- high availability ---------------------------------------------------------------------------

static bool admit(struct inventory *inventory, const struct cib *cib, const struct vm *changed,
                  struct text *why)
{
    struct model_vm *entry =
        &inventory->model.vms[inventory_find_vm(inventory, changed->directory)];
    bool grows = vm_demand_bytes(changed) > entry->demand_bytes ||
                 vm_reserved_bytes(changed) > entry->reserved_bytes;
    int tolerance = resources_get_tolerance(cib);
    TEXT(problem, WHY_BYTES);
    entry->demand_bytes = vm_demand_bytes(changed);
    entry->pending_bytes = entry->demand_bytes - vm_present_demand_bytes(changed);
    entry->reserved_bytes = vm_reserved_bytes(changed);
    if (!grows || admission_check(&inventory->model, tolerance, &problem))
        return true;
    text_fail(why, CODE_ADMISSION,
              "%s: the cluster would no longer tolerate %d failed host%s: %s. Stop another VM, or "
              "lower `lunvm ha enable --tolerate`",
              changed->name, tolerance, plural_s((uint64_t)tolerance), problem.bytes);
    return false;
}

static bool change_with_plan(struct protection *protection, const struct vm *vm,
                             const struct vm *changed, const struct remarks *remarks,
                             struct text *why)
{
    if (!protection_reopen(protection, vm, why))
        return false;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&protection->cib, &(struct inventory_wish){.directory = vm->directory}, why);
    if (inventory == NULL || !admit(inventory, &protection->cib, changed, why) ||
        !tell_supervisor(vm, changed, why))
        return false;
    inventory_publish(inventory, &protection->cib);
    TEXT(untold, WHY_BYTES);
    protection_commit(&protection->cib, &untold);
    if (untold.length > 0)
        remark_problem(remarks, "%s: %s", vm->name, untold.bytes);
    return true;
}

// The lock makes this count the starts and changes of other VMs, as they count this one.
static bool tell_if_admitted(const struct vm *vm, const struct vm *changed,
                             const struct remarks *remarks, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct store_lock lock = {0};
    if (vm_demand_bytes(changed) == vm_demand_bytes(vm) &&
        vm_reserved_bytes(changed) == vm_reserved_bytes(vm))
        return tell_supervisor(vm, changed, why);
    if (!protection_open(&protection, vm, why))
        return false;
    if (protection.resource == NULL && !resources_are_enabled(&protection.cib))
        return tell_supervisor(vm, changed, why);
    store_lock_take_or_warn(&lock, remarks);
    bool is_done = change_with_plan(&protection, vm, changed, remarks, why);
    store_lock_release(&lock);
    return is_done;
}

bool change_running(const struct vm *vm, const struct vm *changed, const struct remarks *remarks,
                    struct text *why)
{
    if (!tell_if_admitted(vm, changed, remarks, why))
        return false;
    uint64_t lacking =
        changed->memory.added_bytes != vm->memory.added_bytes ? await_memory(changed) : 0;
    TEXT(size, 32);
    text_add_size(&size, lacking);
    if (lacking != 0)
        remark_problem(
            remarks,
            "the guest of %s has not taken %s of the added memory yet. It needs the "
            "driver for virtio-mem, and may leave up to 2 GiB below --memory-max unused. It "
            "gets all of the memory at its next boot",
            changed->name, size.bytes);
    return true;
}
