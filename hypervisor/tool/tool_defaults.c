// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_defaults.h"

#include <unistd.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_settings.h"

// A disk that exists may have been installed with a BIOS.
static bool has_only_new_disks(const struct tool_options *options)
{
    uint64_t bytes;
    for (unsigned i = 0; i < options->disk_count; i++) {
        if (!value_parse_size(options->disks[i], NULL, &bytes, NULL))
            return false;
    }
    return options->image == NULL;
}

// The least that Windows 11 accepts.
static void choose_size(struct tool_options *options)
{
    static const char *const processors[] = {"vcpus", "vcpus-max", "sockets", "cores", "threads"};
    bool is_open = true;
    for (size_t i = 0; i < sizeof(processors) / sizeof(processors[0]); i++)
        is_open = is_open && !tool_is_given(options, processors[i]);
    if (is_open)
        options->machine.vcpu_count = 2;
    if (!tool_is_given(options, "memory") && !tool_is_given(options, "memory-max"))
        options->machine.memory_bytes = UINT64_C(4) << 30;
}

void tool_defaults_suit_windows(struct tool_options *options)
{
    struct machine_options *machine = &options->machine;
    struct hardware *hardware = &machine->hardware;
    if (!tool_is_given(options, "disk-bus"))
        vm_set_disk_bus(hardware, 0, HARDWARE_BUS_AHCI);
    for (unsigned i = 0; i < machine->card_count; i++)
        nic_suit_windows(hardware, &machine->cards[i]);
    // An unattended installation that worked with an earlier release may expect a BIOS.
    if (!tool_is_given(options, "os"))
        return;
    choose_size(options);
    if (!tool_is_given(options, "uefi") && machine->boot.firmware == NULL &&
        machine->boot.kernel == NULL && has_only_new_disks(options) &&
        access(UEFI_HOST_VARIABLES, F_OK) == 0)
        hardware->uefi = HARDWARE_UEFI_ON;
}

static const char *choice_of(const char *member, unsigned index)
{
    return vm_setting_of_member(member)->choices[index];
}

static struct json_object *describe(const struct tool_options *options)
{
    const struct machine_options *machine = &options->machine;
    const struct hardware *hardware = &machine->hardware;
    struct json_object *settings = json_object_new_object();
    bool image_decides = options->image != NULL && !tool_is_given(options, "uefi") &&
                         machine->boot.firmware == NULL && machine->boot.kernel == NULL;
    json_add_text(settings, "engine", engine_of(machine)->name);
    json_add_number(settings, "vcpus", machine->vcpu_count);
    json_add_number(settings, "memory_bytes", machine->memory_bytes);
    json_add_text(settings, "uefi", image_decides ? NULL : choice_of("uefi", hardware->uefi));
    json_add_text(settings, "display", choice_of("display", hardware->display));
    json_add_text(settings, "disk_bus", vm_bus_names[hardware->disk_buses[0]]);
    json_add_text(settings, "nic_model",
                  machine->card_count > 0 ? card_model_names[machine->cards[0].model] : NULL);
    return settings;
}

void tool_defaults_show(const struct tool_options *options)
{
    CLEANUP_JSON struct json_object *settings = describe(options);
    TEXT(memory, 32);
    if (tool_outcome_add("settings", json_object_get(settings)))
        return;
    text_add_size(&memory, options->machine.memory_bytes);
    tool_say("engine   %s", json_text(settings, "engine"));
    tool_say("vcpus    %u", options->machine.vcpu_count);
    tool_say("memory   %s", memory.bytes);
    tool_say("uefi     %s", json_text_or(settings, "uefi", "as the image needs it"));
    tool_say("display  %s", json_text(settings, "display"));
    tool_say("disk-bus %s", json_text(settings, "disk_bus"));
    tool_say("nic      %s", json_text_or(settings, "nic_model", "none"));
}
