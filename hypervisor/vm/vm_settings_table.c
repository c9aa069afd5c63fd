// SPDX-License-Identifier: Apache-2.0
// The settings. Their options are in hypervisor/tool/tool_hardware.c.
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_settings.h"

#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/hardware/limit_settings.h"
#include "hypervisor/vm/hardware/passed_names.h"
#include "hypervisor/vm/vm_uuid.h"

#define AT(name)     .offset = offsetof(struct hardware, name)
#define CHOICES(...) .choices = ((const char *const[]){__VA_ARGS__, NULL})

static bool parse_cpu_features(struct hardware *hardware, const char *value, struct text *why)
{
    return cpu_features_parse(&hardware->cpu_features, value, true, why);
}

static void format_cpu_features(const struct hardware *hardware, struct text *value)
{
    if (hardware->cpu_features.baseline != HARDWARE_CPU_DEFAULT)
        cpu_features_format(&hardware->cpu_features, value);
}

const struct vm_setting vm_settings[] = {
    {"hardware", "hardware", VM_SETTING_NUMBER, AT(level), .max = HARDWARE_LEVEL_LATEST},
    {"engine", "engine", VM_SETTING_CHOICE, AT(engine), .choices = vm_engine_names, .level = 2},
    {"machine_type", "machine-type", VM_SETTING_TEXT, .parse = vm_parse_machine_type,
     .format = vm_format_machine_type, .level = 2},

    // Processors
    {"sockets", "sockets", VM_SETTING_NUMBER, AT(sockets), .max = 64, .level = 2},
    {"cores", "cores", VM_SETTING_NUMBER, AT(cores), .max = 64, .level = 2},
    {"threads", "threads", VM_SETTING_NUMBER, AT(threads), .max = 2, .level = 2},
    {"vcpus_max", "vcpus-max", VM_SETTING_NUMBER, AT(vcpus_max), .max = 64, .level = 2,
     .can_be_none = true},
    {"nested", "nested", VM_SETTING_SWITCH, AT(has_nested), .level = 2},
    {"pmu", "pmu", VM_SETTING_SWITCH, AT(has_pmu), .level = 2},
    {"hyperv", "hyperv", VM_SETTING_SWITCH, AT(has_hyperv), .level = 2},
    // A saved state has its own CPUID, so a new baseline waits for the next boot.
    {"cpu", "cpu", VM_SETTING_CHOICE, AT(cpu), .choices = cpu_baseline_names, .level = 2,
     .is_free_to_change = true},
    {"cpu_features", NULL, VM_SETTING_TEXT, .parse = parse_cpu_features,
     .format = format_cpu_features, .level = 2, .is_free_to_change = true},

    {"passthrough", "passthrough", VM_SETTING_TEXT, .parse = passed_names_parse,
     .format = passed_names_format, .level = 2},

    // Board
    {"clock", "clock", VM_SETTING_CHOICE, AT(clock), CHOICES("utc", "local"), .level = 2},
    {"uuid", "uuid", VM_SETTING_TEXT, AT(uuid), .parse = vm_uuid_parse, .format = vm_uuid_format,
     .level = 2},

    // Drives
    {"disk_bus", "disk-bus", VM_SETTING_TEXT, .parse = vm_parse_disk_bus,
     .format = vm_format_disk_bus, .level = 2},
    {"physical_sector", "physical-sector", VM_SETTING_TEXT, .parse = vm_parse_physical_sector,
     .format = vm_format_physical_sector, .level = 2},
    {"disk_shares", "disk-shares", VM_SETTING_TEXT, .parse = vm_parse_disk_shares,
     .format = vm_format_disk_shares, .is_free_to_change = true},
    {"boot", "boot", VM_SETTING_TEXT, .parse = vm_parse_boot_order, .format = vm_format_boot_order,
     .level = 2, .is_free_to_change = true},

    // Firmware
    {"uefi", "uefi", VM_SETTING_CHOICE, AT(uefi), CHOICES("off", "on", "secure"), .level = 2},
    {"tpm", "tpm", VM_SETTING_SWITCH, AT(has_tpm), .level = 2},

    // Screen, keyboard and pointer
    {"display", "display", VM_SETTING_CHOICE, AT(display), CHOICES("none", "vga"), .level = 2},

    // Limits
    {"cpu_limit", "cpu-limit", VM_SETTING_TEXT, .parse = limit_parse_cpu,
     .format = limit_format_cpu, .is_free_to_change = true},
    {"disk_iops_limit", "disk-iops-limit", VM_SETTING_NUMBER, AT(limits.disk_iops),
     .max = LIMIT_IOPS_MAX, .can_be_none = true, .is_free_to_change = true},
    {"disk_rate_limit", "disk-rate-limit", VM_SETTING_TEXT, .parse = limit_parse_disk_rate,
     .format = limit_format_disk_rate, .is_free_to_change = true},
    {"nic_rate_limit", "nic-rate-limit", VM_SETTING_TEXT, .parse = limit_parse_nic_rate,
     .format = limit_format_nic_rate, .is_free_to_change = true},

    {0},
};
