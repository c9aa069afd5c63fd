// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/target.h"

#include <string.h>

#include "fs/protocol/command_event.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/storage/backup_stage.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_remains.h"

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

bool target_require(const struct vm *vm, enum engine_ability ability, struct text *why)
{
    return engine_can_with_vm(engine_of(&vm->machine), vm, ability, why) ||
           failure(why, CODE_UNSUPPORTED, "%s: %s", vm->name, why->bytes);
}
