// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/resource_owner.h"

#include <string.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_uuid.h"

static const char *id_of(const struct xml *resource)
{
    return cib_get(resource, CIB_META, RESOURCE_VM_ID);
}

// Empty if it cannot be read.
static void read_id(const struct vm *vm, struct persistent_id *id)
{
    TEXT(ignored, 1); // the caller gets an empty ID
    text_copy(id->text, sizeof(id->text), vm->id);
    if (id->text[0] == '\0')
        vm_id_read(vm, id, &ignored);
}

static bool has_uuid_of(const struct xml *resource, const struct vm *vm)
{
    const char *recorded = cib_get(resource, CIB_META, RESOURCE_UUID);
    TEXT(uuid, NAME_MAX);
    vm_uuid_format(&vm->machine.hardware, &uuid);
    return recorded != NULL && strcmp(recorded, uuid.bytes) == 0;
}

static bool is_gone(const struct xml *resource)
{
    char directory[PATH_MAX];
    TEXT(why, 1);
    return !vm_id_find(id_of(resource), NULL, directory, &why) && why.code == CODE_NO_VM;
}

// Among the resources without an ID. The VM's mark stays with its directory, and no copy gets it.
static struct xml *find_unconverted(const struct cib *cib, const struct vm *vm, struct xml *named)
{
    if (has_uuid_of(named, vm))
        return named;
    if (!run_record_is_protected(vm))
        return cib_get(named, CIB_META, RESOURCE_UUID) == NULL ? named : NULL;
    struct xml *moved = resources_next_vm(cib, NULL);
    while (moved != NULL && (id_of(moved) != NULL || !has_uuid_of(moved, vm)))
        moved = resources_next_vm(cib, moved);
    return moved != NULL ? moved : named;
}

struct xml *resource_owner_find(const struct cib *cib, const struct vm *vm)
{
    struct persistent_id id;
    read_id(vm, &id);
    struct xml *own = resources_find_vm(cib, id.text[0] != '\0' ? id.text : vm->directory);
    if (own != NULL)
        return own;
    struct xml *named = resources_find_vm(cib, vm->directory);
    if (id_of(named) == NULL)
        return find_unconverted(cib, vm, named);
    return has_uuid_of(named, vm) && is_gone(named) ? named : find_unconverted(cib, vm, NULL);
}

static void set_directory(struct cib *cib, struct xml *resource, const char *directory)
{
    if (!xml_can_hold(directory) ||
        strcmp(cib_get(resource, CIB_PARAMETERS, "directory"), directory) == 0)
        return;
    cib_set(cib, resource, CIB_PARAMETERS, "directory", directory);
    resources_set_number(cib, resource, RESOURCE_MOVED, clock_now_s(CLOCK_REALTIME));
}

void resource_owner_record(struct cib *cib, struct xml *resource, const struct vm *vm)
{
    struct persistent_id id;
    read_id(vm, &id);
    if (id.text[0] != '\0')
        resources_set_vm_id(cib, resource, id.text);
    set_directory(cib, resource, vm->directory);
}

static bool convert(struct cib *cib, struct xml *resource, const char *directory)
{
    static struct vm vm;
    TEXT(ignored, 1); // the next look tries again
    if (!vm_load_briefly(&vm, directory, &ignored))
        return false;
    bool is_own = resource_owner_find(cib, &vm) == resource;
    if (is_own)
        resource_owner_record(cib, resource, &vm);
    vm_unload(&vm);
    return is_own;
}

bool resource_owner_follow(struct cib *cib, struct xml *resource)
{
    const char *last = cib_get(resource, CIB_PARAMETERS, "directory");
    char directory[PATH_MAX];
    TEXT(why, 1);
    if (id_of(resource) == NULL)
        return convert(cib, resource, last);
    if (!vm_id_find(id_of(resource), last, directory, &why))
        return why.code != CODE_NO_VM;
    set_directory(cib, resource, directory);
    return true;
}
