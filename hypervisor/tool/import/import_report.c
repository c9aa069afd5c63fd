// SPDX-License-Identifier: Apache-2.0
// Shows the plan of an import.
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/tool/import/import_run.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_uuid.h"

enum { LINE_BYTES = 2 * PATH_MAX };

static const char *firmware_name(const struct import_plan *plan)
{
    const struct hardware *hardware = &plan->create.machine.hardware;
    if (plan->has_uefi_file)
        return "uefi";
    return hardware->uefi == HARDWARE_UEFI_SECURE ? "uefi-secure"
           : hardware->uefi == HARDWARE_UEFI_ON   ? "uefi"
                                                  : "bios";
}

static const char *disk_source(const struct source *source, unsigned index)
{
    const char *path = source->places[index].path;
    return path != NULL ? path : source->vm.disks[index].file;
}

static const char *or_null(const char *text)
{
    return *text != '\0' ? text : NULL;
}

// --- JSON ----------------------------------------------------------------------------------------

static void describe_devices(const struct import_plan *plan, struct json_object *object)
{
    const struct source_vm *vm = &plan->source->vm;
    struct json_object *disks = json_add_array(object, "disks"),
                       *nics = json_add_array(object, "nics");
    for (unsigned i = 0; i < vm->disk_count; i++) {
        struct json_object *disk = json_object_new_object();
        json_add_text(disk, "label", vm->disks[i].label);
        json_add_text(disk, "source", or_null(disk_source(plan->source, i)));
        json_add_text(disk, "bus", import_plan_bus_name(plan, i));
        json_add_number(disk, "bytes", plan->disks[i].file.bytes);
        json_add_number(disk, "images", plan->disks[i].file.image_count);
        json_object_array_add(disks, disk);
    }
    for (const struct import_nic *nic = plan->nics; nic < plan->nics + plan->nic_count; nic++) {
        struct json_object *entry = vm_nic_describe(&nic->card);
        json_add_text(entry, "model", card_model_names[nic->card.model]);
        json_add_text(entry, "label", nic->source != NULL ? nic->source->label : NULL);
        json_add_text(entry, "network", nic->source != NULL ? nic->source->network : NULL);
        json_object_array_add(nics, entry);
    }
}

static struct json_object *describe(const struct import_plan *plan)
{
    const struct source_vm *vm = &plan->source->vm;
    const struct machine_options *machine = &plan->create.machine;
    const struct hardware *hardware = &machine->hardware;
    struct topology topology = topology_of(hardware, machine->vcpu_count);
    struct json_object *object = json_object_new_object();
    TEXT(uuid, 40);
    vm_uuid_format(hardware, &uuid);
    json_add_text(object, "name", plan->name);
    json_add_text(object, "guest", or_null(vm->guest));
    json_add_text(object, "description", or_null(vm->notes));
    json_add_text(object, "engine",
                  plan->wish->is_for_libvirt ? NULL : vm_engine_names[hardware->engine]);
    json_add_number(object, "memory_bytes", machine->memory_bytes);
    json_add_number(object, "vcpus", machine->vcpu_count);
    json_add_number(object, "sockets", topology.sockets);
    json_add_number(object, "cores", topology.cores);
    json_add_number(object, "threads", topology.threads);
    json_add_text(object, "firmware", firmware_name(plan));
    json_add_flag(object, "tpm", hardware->has_tpm);
    json_add_text(object, "clock", hardware->clock == HARDWARE_CLOCK_LOCAL ? "local" : "utc");
    json_add_flag(object, "hyperv", hardware->has_hyperv);
    json_add_text(object, "uuid", or_null(uuid.bytes));
    describe_devices(plan, object);
    struct json_object *omissions = json_add_array(object, "not_carried_over");
    for (unsigned i = 0; i < vm->omission_count; i++)
        json_append_text(omissions, vm->omissions[i]);
    return object;
}

// --- lines ---------------------------------------------------------------------------------------

static void show_line(const char *title, const char *value)
{
    if (*value != '\0')
        tool_say("%-9s %s", title, value);
}

static void show_settings(const struct import_plan *plan)
{
    const struct machine_options *machine = &plan->create.machine;
    const struct hardware *hardware = &machine->hardware;
    struct topology topology = topology_of(hardware, machine->vcpu_count);
    TEXT(memory, 32);
    TEXT(vcpus, 80);
    TEXT(firmware, 80);
    TEXT(uuid, 40);
    text_add_size(&memory, machine->memory_bytes);
    text_add(&vcpus, "%u (sockets %u, cores %u, threads %u)", machine->vcpu_count, topology.sockets,
             topology.cores, topology.threads);
    text_add(&firmware, "%s%s", firmware_name(plan), hardware->has_tpm ? ", with a TPM" : "");
    vm_uuid_format(hardware, &uuid);
    show_line("name", plan->name);
    show_line("guest", plan->source->vm.guest);
    show_line("engine", plan->wish->is_for_libvirt ? "" : vm_engine_names[hardware->engine]);
    show_line("memory", memory.bytes);
    show_line("vCPUs", vcpus.bytes);
    show_line("firmware", firmware.bytes);
    show_line("clock", hardware->clock == HARDWARE_CLOCK_LOCAL ? "local" : "utc");
    show_line("Hyper-V", hardware->has_hyperv ? "enlightenments on" : "");
    show_line("UUID", uuid.length > 0 ? uuid.bytes : "a new one");
}

static void show_disk(const struct import_plan *plan, unsigned index)
{
    const struct disk_imported *file = &plan->disks[index].file;
    const char *source = disk_source(plan->source, index);
    TEXT(line, LINE_BYTES);
    text_add(&line, "%s: %s", plan->source->vm.disks[index].label,
             import_plan_bus_name(plan, index));
    if (file->bytes > 0) {
        text_add(&line, ", ");
        text_add_size(&line, file->bytes);
    }
    if (*source != '\0')
        text_add(&line, ", from %s", source);
    if (file->image_count > 1)
        text_add(&line, " (%u images merged)", file->image_count);
    show_line("disk", line.bytes);
}

static void show_nic(const struct import_nic *nic)
{
    TEXT(line, LINE_BYTES);
    if (nic->source != NULL)
        text_add(&line, "%s on '%s': ", nic->source->label, nic->source->network);
    card_add_mac(&line, nic->card.mac);
    text_add(&line, ", ");
    card_add_network(&line, &nic->card);
    vm_nic_add_settings(&line, &nic->card);
    show_line("NIC", line.bytes);
}

void import_plan_show(void *plans, const struct import_plan *plan)
{
    const struct source_vm *vm = &plan->source->vm;
    if (plans != NULL)
        json_object_array_add(plans, describe(plan));
    if (plans != NULL ? tool_outcome_add("plans", json_object_get(plans))
                      : tool_outcome_add("plan", describe(plan)))
        return;
    if (plans != NULL)
        tool_say("%sVM %u of %u:", plan->batch->member > 0 ? "\n" : "", plan->batch->member + 1,
                 plan->batch->count);
    show_settings(plan);
    for (unsigned i = 0; i < vm->disk_count; i++)
        show_disk(plan, i);
    for (unsigned i = 0; i < plan->nic_count; i++)
        show_nic(&plan->nics[i]);
    if (vm->omission_count > 0)
        tool_say("Not carried over:");
    for (unsigned i = 0; i < vm->omission_count; i++)
        tool_say("  - %s", vm->omissions[i]);
    fflush(stdout);
}
