// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/target.h"

#include <errno.h>
#include <string.h>

#include "base/host/path_beneath.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/operations/declared.h"
#include "hypervisor/storage/backup_stage.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_remains.h"
#include "hypervisor/vm/machine_files.h"

enum { FOLLOWINGS_MAX = 3 };

// By the kind of the subcommand's event. The others only read, or have the lock of the VM's run.
static const struct change {
    const char *kind;
    enum job_class class;
    enum vm_job_kind listed_as; // for JOB_MIGRATION
} changes[] = {
    {"vm.attach", .class = JOB_EXCLUSIVE},
    {"vm.delete", .class = JOB_EXCLUSIVE},
    {"vm.detach", .class = JOB_EXCLUSIVE},
    {"vm.disk", .class = JOB_EXCLUSIVE},
    {"vm.rename", .class = JOB_EXCLUSIVE},
    {"vm.resize", .class = JOB_EXCLUSIVE},
    {"vm.snapshot.revert", .class = JOB_EXCLUSIVE},
    {"ha.set", .class = JOB_SETTINGS},
    {"vm.autostart", .class = JOB_SETTINGS},
    {"vm.cdrom", .class = JOB_SETTINGS},
    {"vm.label", .class = JOB_SETTINGS},
    {"vm.link", .class = JOB_SETTINGS},
    {"vm.nic", .class = JOB_SETTINGS},
    {"vm.notes", .class = JOB_SETTINGS},
    {"vm.protect", .class = JOB_SETTINGS},
    {"vm.set", .class = JOB_SETTINGS},
    {"vm.snapshot.describe", .class = JOB_SETTINGS},
    {"vm.template", .class = JOB_SETTINGS},
    {"vm.clone", .class = JOB_COPY},
    {"vm.snapshot.create", .class = JOB_COPY},
    {"vm.snapshot.delete", .class = JOB_COPY},
    {"vm.move-storage", .class = JOB_MOVE},
    {"vm.relocate", .class = JOB_MOVE},
    {"vm.migrate", JOB_MIGRATION, VM_JOB_MIGRATE},
    {"vm.save", JOB_MIGRATION, VM_JOB_SAVE},
};

// Between the search and the load, the VM that an ID has named may have left its path to another.
static bool note_id(struct vm *vm, const char *operand, struct text *why)
{
    char named[PERSISTENT_ID_BYTES];
    struct persistent_id id;
    bool is_by_id = persistent_id_parse(operand, named) && strcmp(operand, vm->name) != 0;
    if (!vm_id_read(vm, &id, why))
        return false;
    text_copy(vm->id, sizeof(vm->id), id.text);
    if (!is_by_id || strcmp(named, id.text) == 0)
        return true;
    text_fail(why, CODE_BUSY, "%s: another command has renamed this VM; try again", named);
    return false;
}

bool target_load(struct vm *vm, const char *directory, const char *operand, struct text *why)
{
    backup_stage_recover(directory);
    if (!vm_load(vm, directory, why)) {
        TEXT(reserved, PATH_MAX + 200);
        if (!machine_directory_check_unreserved(directory, &reserved))
            return failure(why, why->code, "%s", reserved.bytes);
        if (vm_remains_exist(directory))
            text_add(why, "; the VM is incomplete: if the command that was creating it was "
                          "interrupted, remove it with `lunvm delete`");
        return false;
    }
    command_event_note_vm(vm->directory);
    if (note_id(vm, operand, why))
        return true;
    vm_unload(vm);
    return false;
}

// 1; 0 without the lock if the VM has left `directory` meanwhile; or -1 with a sentence in `why`.
static int lock_at(struct job_lock *lock, const char *directory, const char *id,
                   enum job_class class, struct text *why)
{
    struct persistent_id found;
    if (!job_lock_take(lock, directory, id, class, true, why))
        return -1;
    if (lock->is_held)
        declared_catch_up(directory, id, class == JOB_EXCLUSIVE || class == JOB_SETTINGS);
    int result = persistent_id_read_path(directory, &found);
    if (result == 0 && strcmp(id, found.text) == 0)
        return 1;
    job_lock_release(lock);
    if (result == 0 || result == -ENOENT || result == -ESTALE)
        return 0;
    text_fail(why, code_of_errno(result), "%s: %s", directory, path_beneath_error_text(result));
    return -1;
}

static bool conclude(int result, const char *directory, struct text *why)
{
    return result != 0 ? result > 0
                       : failure(why, CODE_BUSY,
                                 "%s: another command has deleted or renamed this VM", directory);
}

bool target_lock(struct job_lock *lock, const char *directory, enum job_class class,
                 struct text *why)
{
    struct persistent_id id;
    return vm_id_read_directory(directory, &id, why) &&
           conclude(lock_at(lock, directory, id.text, class, why), directory, why);
}

bool target_lock_by_id(struct job_lock *lock, const char *id, char directory[PATH_MAX],
                       enum job_class class, struct text *why)
{
    int result = lock_at(lock, directory, id, class, why);
    for (int i = 0; result == 0 && i < FOLLOWINGS_MAX; i++)
        result =
            vm_id_find(id, NULL, directory, why) ? lock_at(lock, directory, id, class, why) : -1;
    return conclude(result, directory, why);
}

static const struct change *find_change(void)
{
    const char *kind = command_event_kind();
    for (size_t i = 0; kind != NULL && i < sizeof(changes) / sizeof(changes[0]); i++) {
        if (strcmp(changes[i].kind, kind) == 0)
            return &changes[i];
    }
    return NULL;
}

static bool lock_and_reload(struct vm *vm, struct job_lock *lock, const char *operand,
                            enum job_class class, struct text *why)
{
    char id[PERSISTENT_ID_BYTES], directory[PATH_MAX];
    if (!persistent_id_parse(operand, id) || strcmp(id, vm->id) != 0)
        return target_lock(lock, vm->directory, class, why) && vm_reload(vm, why);
    text_copy(directory, sizeof(directory), vm->directory);
    vm_unload(vm);
    return target_lock_by_id(lock, id, directory, class, why) &&
           target_load(vm, directory, operand, why);
}

// The first load explains best what is wrong with a directory. Only the second is under the lock.
bool target_take(struct vm *vm, struct vm_job *job, const char *directory, const char *operand,
                 struct text *why)
{
    const struct change *change = find_change();
    if (!target_load(vm, directory, operand, why))
        return false;
    if (change == NULL)
        return true;
    if (lock_and_reload(vm, &job->vm_lock, operand, change->class, why) &&
        (change->class != JOB_MIGRATION || vm_job_begin(job, change->listed_as, vm, why)))
        return true;
    vm_unload(vm);
    return false;
}

// Any other job that changes a stopped VM has the VM's own lock from its first step to its last.
bool target_await_declaration(struct vm *vm, struct text *why)
{
    JOB_LOCK(lock);
    char id[PERSISTENT_ID_BYTES];
    text_copy(id, sizeof(id), vm->id);
    return !declared_is_unfinished(vm->directory, id) ||
           lock_and_reload(vm, &lock, id, JOB_EXCLUSIVE, why);
}

void target_release(struct vm *vm, struct vm_job *job)
{
    vm_unload(vm);
    vm_job_end(job, vm_job_settle_nothing, NULL);
}

bool target_require(const struct vm *vm, enum engine_ability ability, struct text *why)
{
    return engine_can_with_vm(engine_of(&vm->machine), vm, ability, why) ||
           failure(why, CODE_UNSUPPORTED, "%s: %s", vm->name, why->bytes);
}
