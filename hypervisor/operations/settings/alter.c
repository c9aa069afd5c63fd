// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/settings/alter.h"

#include <string.h>

#include "base/check.h"
#include "base/cli/value.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_uuid.h"

enum { WHY_BYTES = PATH_MAX + 300 };

// --- the wish ------------------------------------------------------------------------------------

const char *const settings_field_names[SETTINGS_FIELDS] = {
    [SETTINGS_MEMORY] = "memory",
    [SETTINGS_MEMORY_MAX] = "memory-max",
    [SETTINGS_PAGES] = "pages",
    [SETTINGS_RESERVE] = "reserve",
    [SETTINGS_LIMIT] = "limit",
    [SETTINGS_SHARES] = "shares",
    [SETTINGS_VCPUS] = "vcpus",
    [SETTINGS_VSOCK] = "vsock",
    [SETTINGS_KERNEL] = "kernel",
    [SETTINGS_INITRD] = "initrd",
    [SETTINGS_FIRMWARE] = "firmware",
    [SETTINGS_APPEND] = "append",
    [SETTINGS_CDROM] = "cdrom",
    [SETTINGS_SECOND_CDROM] = "second-cdrom",
    [SETTINGS_ON_DISK_LOSS] = "on-disk-loss",
    [SETTINGS_ON_HOST_SHUTDOWN] = "on-host-shutdown",
};

void settings_wish_release(struct settings_wish *wish)
{
    cloud_init_release(&wish->cloud_init);
    paths_deinit(&wish->withdrawn);
}

static unsigned find_value(const struct settings_wish *wish, const struct vm_setting *setting)
{
    unsigned index = 0;
    CHECK(setting != NULL);
    while (index < wish->value_count && wish->values[index].setting != setting)
        index++;
    return index;
}

void settings_wish_add(struct settings_wish *wish, const struct vm_setting *setting,
                       const char *text)
{
    unsigned index = find_value(wish, setting);
    CHECK(index < SETTINGS_VALUES_MAX);
    struct hardware scratch = {.level = 0};
    TEXT(ignored, 1); // an invalid value stays, so that settings_alter_hardware reports it
    if (index < wish->value_count &&
        !vm_setting_parse(setting, &scratch, wish->values[index].text, &ignored))
        return;
    wish->values[index] = (struct settings_value){setting, text};
    wish->value_count += index == wish->value_count;
}

bool settings_wish_has(const struct settings_wish *wish, const char *member)
{
    return find_value(wish, vm_setting_of_member(member)) < wish->value_count;
}

// --- vCPUs and the board -------------------------------------------------------------------------

static bool agrees(const struct machine_options *machine)
{
    TEXT(ignored, 1); // vm_check_hardware reports it if that remains so
    return topology_check(&machine->hardware, machine->vcpu_count, &ignored);
}

// What the settings leave open stays as it was.
static bool count_vcpus(struct machine_options *machine, struct topology before, struct text *why)
{
    struct hardware *hardware = &machine->hardware;
    unsigned count =
        (hardware->sockets ?: 1) * (hardware->cores ?: before.cores) * (hardware->threads ?: 1);
    if (count > MACHINE_VCPUS_MAX) {
        text_fail(why, CODE_SETTING,
                  "sockets x cores x threads is %u, but a VM can have at most %d vCPUs", count,
                  MACHINE_VCPUS_MAX);
        return false;
    }
    if (hardware->vcpus_max != 0)
        hardware->vcpus_max = count;
    if (hardware->vcpus_max < machine->vcpu_count)
        machine->vcpu_count = count;
    return true;
}

bool settings_alter_hardware(struct machine_options *machine, const struct settings_wish *wish,
                             struct topology before, struct text *why)
{
    struct hardware *hardware = &machine->hardware;
    for (const struct settings_value *value = wish->values;
         value < wish->values + wish->value_count; value++) {
        TEXT(expected, VALUE_WHY_BYTES);
        if (vm_setting_parse(value->setting, hardware, value->text, &expected))
            continue;
        text_fail(why, CODE_SETTING, "invalid --%s '%.60s': %s", value->setting->option,
                  value->text, expected.bytes);
        return false;
    }
    if (settings_wish_has(wish, "cpu") || !hardware_has_level(hardware, 2))
        hardware->cpu_features = (struct cpu_features){0};
    if (agrees(machine))
        return true;
    bool has_count = wish->has[SETTINGS_VCPUS] || settings_wish_has(wish, "vcpus_max");
    if (has_count && !settings_wish_has(wish, "cores"))
        hardware->cores = 0;
    bool has_topology = settings_wish_has(wish, "sockets") || settings_wish_has(wish, "cores") ||
                        settings_wish_has(wish, "threads");
    return has_count || !has_topology || count_vcpus(machine, before, why);
}

static bool has_new_board(const struct hardware *now, const struct hardware *before)
{
    TEXT(type, 20);
    TEXT(old_type, 20);
    vm_format_machine_type(now, &type);
    vm_format_machine_type(before, &old_type);
    return now->engine != before->engine || strcmp(type.bytes, old_type.bytes) != 0;
}

static bool change_board(struct vm *vm, const struct settings_wish *wish,
                         const struct hardware *before, struct text *why)
{
    struct hardware *hardware = &vm->machine.hardware;
    if (hardware->engine != before->engine && !settings_wish_has(wish, "machine_type"))
        hardware->machine_type = 0;
    if (!has_new_board(hardware, before) || !vm_is_saved(vm))
        return true;
    text_fail(why, CODE_VM_SAVED,
              "%s: the VM is saved, and its state fits no other engine or machine type; restore "
              "it and shut it down first",
              vm->name);
    return false;
}

void settings_warn_of_board(const struct vm *vm, const struct hardware *before, bool is_pending,
                            const struct remarks *remarks)
{
    const struct machine_options *machine = &vm->machine;
    TEXT(obstacle, WHY_BYTES);
    if (!has_new_board(&machine->hardware, before))
        return;
    if (machine->hardware.engine != before->engine)
        remark_notice(remarks,
                      "%s %s the engine %s. The guest gets a new board: its NICs may get other "
                      "names, Windows may ask to be activated, and keys sealed in a TPM need their "
                      "recovery key.",
                      vm->name, is_pending ? "will boot with" : "now has",
                      engine_of(machine)->name);
    if (machine->hardware.engine == HARDWARE_ENGINE_QEMU &&
        !engine_of(machine)->check_host(machine, &obstacle))
        remark_problem(remarks, "%s cannot start on this host: %s", vm->name, obstacle.bytes);
}

bool settings_check_engine(const struct machine_options *machine, struct text *why)
{
    return machine->pages != GUEST_PAGES_KSM ||
           engine_can(engine_of(machine), machine, ENGINE_MERGED_PAGES, why);
}

// --- the description -----------------------------------------------------------------------------

static bool alter_memory(struct vm *vm, const struct settings_wish *wish, struct text *why)
{
    const struct machine_options *wanted = &wish->machine;
    struct machine_options *machine = &vm->machine;
    struct vm_memory_sizes before = vm_memory_sizes_of(machine, &vm->memory);
    if (wish->has[SETTINGS_MEMORY]) {
        machine->memory_bytes = wanted->memory_bytes;
        vm->memory.added_bytes = 0;
    }
    if (wish->has[SETTINGS_MEMORY_MAX])
        machine->memory_max_bytes = wanted->memory_max_bytes;
    if (wish->has[SETTINGS_PAGES])
        machine->pages = wanted->pages;
    if (wish->has[SETTINGS_RESERVE])
        vm->memory.reserved_bytes = wish->memory.reserved_bytes;
    if (wish->has[SETTINGS_LIMIT])
        vm->memory.limit_bytes = wish->memory.limit_bytes;
    if (wish->has[SETTINGS_SHARES])
        vm->memory.shares = wish->memory.shares;
    return vm_check_memory(vm_memory_sizes_of(machine, &vm->memory), before, why);
}

static bool alter_hardware(struct vm *vm, const struct settings_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    struct machine_options *machine = &vm->machine;
    struct topology before = topology_of(&machine->hardware, machine->vcpu_count);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (wish->has[SETTINGS_CDROM + i])
            machine->cdroms[i].is_present = wish->machine.cdroms[i].is_present;
    }
    if (wish->has[SETTINGS_VCPUS])
        machine->vcpu_count = wish->machine.vcpu_count;
    if (wish->has[SETTINGS_KERNEL]) // for the check; take_boot_files copies it
        machine->boot.kernel = wish->machine.boot.kernel;
    if (!settings_alter_hardware(machine, wish, before, why))
        return false;
    if (!hardware_has_level(&machine->hardware, 2) && !settings_wish_has(wish, "uuid"))
        vm_uuid_renew(&machine->hardware); // to none
    vm_uuid_complete(&machine->hardware);
    if (!pci_places_are_kept(machine) && pci_places_forget(machine, vm->disk_count))
        remark_warning(remarks, "below hardware level 3, devices of %s move to other PCI slots",
                       vm->name);
    return true;
}

bool settings_alter(struct vm *vm, const struct settings_wish *wish, const struct remarks *remarks,
                    struct text *why)
{
    const struct hardware before = vm->machine.hardware;
    struct machine_options *machine = &vm->machine;
    if (!alter_memory(vm, wish, why) || !alter_hardware(vm, wish, remarks, why))
        return change_refuse(why);
    if (!change_board(vm, wish, &before, why))
        return false;
    if (!vm_check_hardware(machine, why) || !settings_check_engine(machine, why))
        return change_refuse(why);
    if (wish->has[SETTINGS_VSOCK])
        machine->vsock_cid = wish->machine.vsock_cid;
    if (wish->has[SETTINGS_APPEND])
        machine->boot.command_line = wish->machine.boot.command_line;
    if (wish->has[SETTINGS_ON_DISK_LOSS])
        vm->on_disk_loss = wish->on_disk_loss;
    if (wish->has[SETTINGS_ON_HOST_SHUTDOWN])
        vm->on_host_shutdown = wish->on_host_shutdown;
    if (wish->has[SETTINGS_INITRD] && machine->boot.kernel == NULL) {
        text_fail(why, CODE_SETTING, "%s: an initrd needs a kernel, and this VM has none",
                  vm->name);
        return false;
    }
    return true;
}
