// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/vm_changes.h"

#include <string.h>

#include "base/crc32c.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_drives.h"

static bool is_among(const char *name, const char *const *names)
{
    while (*names != NULL && strcmp(*names, name) != 0)
        names++;
    return *names != NULL;
}

// The others have commands of their own, or follow from the settings.
static bool is_setting(const char *member)
{
    static const char *const others[] = {"version", "disks",           "disk_slots",
                                         "cards",   "former_cards",    "cpu_features",
                                         "pending", "pending_problem", NULL};
    return !is_among(member, others);
}

bool vm_change_is_live(const char *member)
{
    static const char *const live[] = {
        "memory_added_bytes", "memory_reserved_bytes", "memory_limit_bytes", "memory_shares",
        "on_disk_loss",       "on_host_shutdown",      "disk_shares",        "cpu_limit",
        "disk_iops_limit",    "disk_rate_limit",       "nic_rate_limit",     NULL};
    return is_among(member, live);
}

void vm_changes_take_live(struct vm *vm, const struct vm *from)
{
    vm->memory = from->memory;
    vm->on_disk_loss = from->on_disk_loss;
    vm->on_host_shutdown = from->on_host_shutdown;
    vm->machine.hardware.disk_shares = from->machine.hardware.disk_shares;
    vm->machine.hardware.limits = from->machine.hardware.limits;
}

// Looks at the members that `named` has.
static void add_differences(struct json_object *changes, struct json_object *named,
                            struct json_object *before, struct json_object *after, bool are_live)
{
    json_object_object_foreach(named, name, ignored)
    {
        struct json_object *value = json_object_object_get(after, name);
        (void)ignored;
        if (is_setting(name) && vm_change_is_live(name) == are_live &&
            json_object_equal(value, json_object_object_get(before, name)) == 0)
            json_object_object_add(changes, name, json_object_get(value));
    }
}

struct json_object *vm_changes_between(const struct vm *before, const struct vm *after,
                                       bool are_live)
{
    CLEANUP_JSON struct json_object *was = vm_describe(before), *is = vm_describe(after);
    struct json_object *changes = json_object_new_object();
    add_differences(changes, is, was, is, are_live);
    add_differences(changes, was, was, is, are_live);
    return changes;
}

static bool merge(struct json_object *description, struct json_object *changes, struct text *why)
{
    json_object_object_foreach(changes, name, value)
    {
        if (!is_setting(name)) {
            text_fail(why, CODE_SETTING, "%.60s is not a setting", name);
            return false;
        }
        if (value != NULL)
            json_object_object_add(description, name, json_object_get(value));
        else
            json_object_object_del(description, name);
    }
    return true;
}

// What was derived from the former settings, as `lunvm set` drops it.
static void drop_derived(struct json_object *description, struct json_object *changes)
{
    uint64_t level = json_number(description, "hardware");
    if (level < 2 || json_object_object_get_ex(changes, "cpu", NULL))
        json_object_object_del(description, "cpu_features");
    if (level >= 3)
        return;
    json_object_object_del(description, "disk_slots");
    json_object_object_del(description, "former_cards");
    for (unsigned i = 0; i < json_count(description, "cards"); i++)
        json_object_object_del(json_element(description, "cards", i), "slot");
}

bool vm_changes_apply(struct vm *changed, const struct vm *vm, struct json_object *changes,
                      struct text *why)
{
    CLEANUP_JSON struct json_object *description = vm_describe(vm);
    if (!merge(description, changes, why))
        return false;
    drop_derived(description, changes);
    return vm_derive(changed, vm, json_object_get(description), why);
}

uint32_t vm_changes_basis(const struct vm *vm)
{
    CLEANUP_JSON struct json_object *description = vm_describe(vm);
    json_object_object_del(description, "cpu_features"); // a full volume may lack the latest
    const char *text = json_object_to_json_string_ext(description, JSON_C_TO_STRING_PLAIN);
    return crc32c(0, text, strlen(text));
}

static const char *find_file(const struct vm *vm, const char *member)
{
    const struct boot_options *boot = &vm->machine.boot;
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        const struct machine_cdrom *drive = &vm->machine.cdroms[i];
        if (strcmp(member, vm_cdrom_members[i]) == 0)
            return drive->is_present ? drive->file ?: "empty" : "none";
    }
    return strcmp(member, "kernel") == 0   ? boot->kernel
           : strcmp(member, "initrd") == 0 ? boot->initrd
                                           : boot->firmware;
}

const char *vm_file_setting(const struct vm *vm, const char *member)
{
    const char *path = find_file(vm, member);
    return path != NULL ? vm_inside(vm, path) ?: path : NULL;
}
