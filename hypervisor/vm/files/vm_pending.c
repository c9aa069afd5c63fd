// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/vm_pending.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/vm_parts.h"
#include "hypervisor/vm/vm_settings.h"
#include "hypervisor/vm/vm_uuid.h"

enum { NAME_BYTES = 64 };

static bool is_action(const char *member)
{
    static const char *const actions[] = {PENDING_RESET_UEFI, PENDING_RESET_TPM,
                                          PENDING_CERTIFICATES, PENDING_UEFI_CODE,
                                          PENDING_CLOUD_INIT};
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (strcmp(actions[i], member) == 0)
            return true;
    }
    return false;
}

bool vm_pending_is_due(const struct vm *vm)
{
    return vm->pending != NULL || vm->memory.added_bytes != 0;
}

struct json_object *vm_pending_select(const struct vm *vm, bool are_actions)
{
    struct json_object *selected = json_object_new_object();
    if (vm->pending == NULL)
        return selected;
    json_object_object_foreach(vm->pending, member, value)
    {
        if (is_action(member) == are_actions)
            json_object_object_add(selected, member, json_object_get(value));
    }
    return selected;
}

bool vm_pending_next(struct vm *next, const struct vm *vm, struct text *why)
{
    CLEANUP_JSON struct json_object *changes = vm_pending_select(vm, false);
    if (!json_object_object_get_ex(changes, "memory_bytes", NULL))
        json_add_number(changes, "memory_bytes", vm_memory_bytes(vm));
    json_object_object_add(changes, "memory_added_bytes", NULL);
    if (!vm_changes_apply(next, vm, changes, why))
        return false;
    vm_pending_replace(next, vm_pending_select(vm, true));
    *next->pending_problem = '\0';
    if (json_object_object_get_ex(changes, "hardware", NULL)) // a clone has dropped the original's
        vm_uuid_complete(&next->machine.hardware);
    return true;
}

bool vm_pending_aim_at(struct vm *vm, const struct vm *next, bool may_add_memory, struct text *why)
{
    static struct vm unchanged; // the next boot without any change
    CLEANUP_JSON struct json_object *former = json_object_get(vm->pending);
    uint64_t wanted = next->machine.memory_bytes, added = vm->memory.added_bytes;
    if (may_add_memory && wanted > vm_memory_bytes(vm) && wanted <= vm->machine.memory_max_bytes)
        added = wanted - vm->machine.memory_bytes;
    vm_changes_take_live(vm, next);
    vm->memory.added_bytes = added;
    vm_pending_replace(vm, NULL);
    if (!vm_pending_next(&unchanged, vm, why))
        return false;
    vm_pending_replace(vm, vm_changes_between(&unchanged, next, false));
    vm_unload(&unchanged);
    CLEANUP_JSON struct json_object *actions = vm_pending_select(next, true);
    json_object_object_foreach(actions, member, value)
    {
        vm_pending_set(vm, member, json_object_get(value));
    }
    if (json_object_equal(former, vm->pending) == 0)
        *vm->pending_problem = '\0';
    return true;
}

// --- names ---------------------------------------------------------------------------------------

static bool is_size(const char *member)
{
    return strcmp(member, "memory_bytes") == 0 || strcmp(member, "memory_max_bytes") == 0;
}

void vm_pending_add_name(struct text *text, const char *member)
{
    const char *name = strcmp(member, "command_line") == 0 ? "append" : member;
    size_t length = strlen(name) - (is_size(member) ? strlen("_bytes") : 0);
    for (size_t i = 0; i < length; i++)
        text_add(text, "%c", name[i] == '_' ? '-' : name[i]);
}

static const char *name_default(const char *member)
{
    static const struct {
        const char *member, *value;
    } defaults[] = {{"hardware", "1"},      {"pages", "thp"},
                    {"disk_bus", "virtio"}, {"physical_sector", "4096"},
                    {"boot", "disk,cdrom"}, {"sockets", "1"},
                    {"threads", "1"},       {"cores", "from the vCPUs"}};
    const struct vm_setting *setting = vm_setting_of_member(member);
    for (size_t i = 0; i < sizeof(defaults) / sizeof(defaults[0]); i++) {
        if (strcmp(defaults[i].member, member) == 0)
            return defaults[i].value;
    }
    if (setting != NULL && setting->kind == VM_SETTING_CHOICE)
        return setting->choices[0];
    return setting != NULL && setting->kind == VM_SETTING_SWITCH ? "off" : "none";
}

void vm_pending_add_change(struct text *text, const char *member, struct json_object *value)
{
    vm_pending_add_name(text, member);
    if (is_action(member))
        return;
    text_add(text, " ");
    if (value == NULL)
        text_add(text, "%s", name_default(member));
    else if (is_size(member) && json_object_is_type(value, json_type_int))
        text_add_size(text, json_object_get_uint64(value));
    else if (json_object_is_type(value, json_type_boolean))
        text_add(text, "%s", json_object_get_boolean(value) ? "on" : "off");
    else
        text_add(text, "%s",
                 *json_object_get_string(value) != '\0' ? json_object_get_string(value) : "empty");
}

struct json_object *vm_pending_list(const struct vm *vm)
{
    struct json_object *names = json_object_new_array();
    if (vm->pending == NULL)
        return names;
    json_object_object_foreach(vm->pending, member, value)
    {
        TEXT(name, NAME_BYTES);
        (void)value;
        vm_pending_add_name(&name, member);
        json_append_text(names, name.bytes);
    }
    return names;
}

bool vm_pending_withdraw(struct vm *vm, const char *name)
{
    CLEANUP_JSON struct json_object *pending = json_object_get(vm->pending);
    TEXT(typed, NAME_BYTES);
    TEXT(wanted, NAME_BYTES);
    if (pending == NULL)
        return false;
    for (name += strspn(name, " -"); *name != '\0'; name++) {
        if (*name != ' ')
            text_add(&typed, "%c", tolower((unsigned char)*name));
    }
    vm_pending_add_name(&wanted, typed.bytes);
    json_object_object_foreach(pending, member, value)
    {
        TEXT(own, NAME_BYTES);
        (void)value;
        vm_pending_add_name(&own, member);
        if (strcmp(own.bytes, wanted.bytes) != 0)
            continue;
        vm_pending_drop(vm, member);
        if (strcmp(member, "engine") == 0)
            vm_pending_drop(vm, "machine_type");
        return true;
    }
    return false;
}

// --- files ---------------------------------------------------------------------------------------

static const struct {
    const char *first, *second; // the first is also the member
} boot_files[] = {
    {"kernel", "lunvm-kernel"}, {"initrd", "lunvm-initrd"}, {"firmware", "lunvm-firmware"}};

static bool is_in_use(const struct vm *vm, const char *name)
{
    const struct boot_options *boot = &vm->machine.boot;
    const char *const paths[] = {boot->kernel, boot->initrd, boot->firmware,
                                 vm->machine.cdroms[0].file, vm->machine.cdroms[1].file};
    char own[VM_PATH_BYTES];
    vm_path(vm, name, own);
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        if (paths[i] != NULL && (strcmp(paths[i], own) == 0 || strcmp(paths[i], name) == 0))
            return true;
    }
    return vm_find_disk(vm, own) >= 0;
}

const char *vm_pending_name_file(const struct vm *vm, const char *member)
{
    size_t i = 0;
    while (i + 1 < sizeof(boot_files) / sizeof(boot_files[0]) &&
           strcmp(boot_files[i].first, member) != 0)
        i++;
    return is_in_use(vm, boot_files[i].second) ? boot_files[i].first : boot_files[i].second;
}

void vm_pending_remove_files(const struct vm *vm)
{
    for (size_t i = 0; i < sizeof(boot_files) / sizeof(boot_files[0]); i++) {
        const char *other = vm_pending_name_file(vm, boot_files[i].first);
        if (!is_in_use(vm, other) &&
            strcmp(json_text(vm->pending, boot_files[i].first), other) != 0)
            vm_remove_file(vm, other);
    }
    if (!json_flag(vm->pending, PENDING_UEFI_CODE))
        vm_remove_file(vm, VM_PENDING_UEFI_CODE);
    if (!json_flag(json_object_object_get(vm->pending, PENDING_CLOUD_INIT), "user_data"))
        vm_remove_file(vm, VM_PENDING_USER_DATA);
}

static void handle_copy(int folder, const char *name, enum pending_copies step)
{
    TEXT(copy, NAME_BYTES);
    text_add(&copy, ".%s.former", name);
    if (step == PENDING_COPIES_RESTORE)
        renameat(folder, copy.bytes, folder, name);
    unlinkat(folder, copy.bytes, 0);
    if (step == PENDING_COPIES_KEEP)
        (void)!linkat(folder, name, folder, copy.bytes, 0); // most are absent
}

void vm_pending_handle_copies(const struct vm *vm, enum pending_copies step)
{
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    for (size_t i = 0; i < sizeof(boot_files) / sizeof(boot_files[0]); i++)
        handle_copy(folder, vm_pending_name_file(vm, boot_files[i].first), step);
    handle_copy(folder, VM_PENDING_UEFI_CODE, step);
    handle_copy(folder, VM_PENDING_USER_DATA, step);
}
