// SPDX-License-Identifier: Apache-2.0
// The options for the settings of hypervisor/vm/vm_settings.h.
#include <string.h>

#include "hypervisor/operations/settings/alter.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm_settings.h"

const struct cli_option tool_setting_options[] = {
    {.name = "hardware",
     .value = "1|2|3",
     .help = "Hardware level, which decides the devices that the guest sees (default: 3)"},
    {.name = "engine",
     .value = "compact|qemu",
     .help = "What runs the guest: lunvm's own hypervisor, or QEMU (default: compact, unless the "
             "guest is Windows or the volume has another; see 'lunvm engines')"},
    {.name = "machine-type",
     .value = "pc-q35-VERSION",
     .help = "QEMU's board, which every host that runs the VM must have (default: pc-q35-7.2)"},

    // Processors
    {.name = "cpu",
     .value = "BASELINE",
     .help = "CPU features of the guest: host, x86-64-v2, x86-64-v3, x86-64-v4, common (what all "
             "nodes have) or default (default: that of the volume; see 'lunvm host cpu')"},
    {.name = "sockets", .value = "N", .help = "Processor sockets (default: 1)"},
    {.name = "cores", .value = "N", .help = "Cores in each socket (default: from --vcpus)"},
    {.name = "threads", .value = "1|2", .help = "Threads in each core (default: 1)"},
    {.name = "vcpus-max",
     .value = "N|none",
     .help = "vCPUs that it can get while it runs, with --engine qemu; the topology describes "
             "these (default: none)"},
    {.name = "nested", .value = "on|off", .help = "Let the guest run VMs (default: off)"},
    {.name = "pmu", .value = "on|off", .help = "Performance counters (default: off)"},
    {.name = "hyperv",
     .value = "on|off",
     .help = "Hyper-V enlightenments, for Windows (default: off)"},

    {.name = "passthrough",
     .value = "NAME[,...]|none",
     .help = "PCI and USB devices of the host, with --engine qemu; see 'lunvm host passthrough' "
             "(default: none)"},

    // Board
    {.name = "clock",
     .value = "utc|local",
     .help = "Time of the RTC; Windows expects local time (default: utc)"},
    {.name = "uuid", .value = "UUID", .help = "The VM's UUID in SMBIOS (default: a random one)"},

    // Drives
    {.name = "disk-bus",
     .value = "virtio|ahci|virtio-scsi|pvscsi|lsi|lsi-sas|nvme[,...]",
     .help = "Bus of each disk: virtio or ahci, and on QEMU also virtio-scsi, pvscsi, lsi, lsi-sas "
             "or nvme; the last one applies to all further disks (default: virtio)"},
    {.name = "physical-sector",
     .value = "4096|512",
     .help = "Physical sector size that disks with 512-byte sectors report (default: 4096)"},
    {.name = "disk-shares",
     .value = "low|normal|high|N",
     .help = "Weight of each disk when the LUN is congested; see 'lunfs io-control' (default: "
             "normal, which is 1000)"},
    {.name = "cdrom",
     .value = "FILE|empty|none",
     .id = TOOL_OPTION_CDROM,
     .help = "A CD-ROM drive with this ISO image, which is copied unless it is on the VM's volume "
             "(default: none)"},
    {.name = "second-cdrom",
     .value = "FILE|empty|none",
     .id = TOOL_OPTION_SECOND_CDROM,
     .help = "Another CD-ROM drive, for example with drivers; only on QEMU (default: none)"},
    {.name = "boot",
     .value = "disk,cdrom|cdrom,disk",
     .help = "Order in which the firmware tries to boot (default: disk,cdrom)"},

    // Firmware
    {.name = "uefi",
     .value = "on|off|secure",
     .implied = "on",
     .help = "Boot with UEFI; secure enables Secure Boot (default: off)"},
    {.name = "tpm", .value = "on|off", .implied = "on", .help = "A TPM 2.0 (default: off)"},

    // Screen, keyboard and pointer
    {.name = "display",
     .value = "vga|none",
     .help = "A screen with keyboard and pointer (default: vga for a VM that is imported or "
             "created with --cdrom or --uefi, else none)"},

    {0},
};

void tool_settings_wish(const struct tool_options *options, struct settings_wish *wish)
{
    const struct cli_call *call = options->call;
    wish->machine = options->machine;
    wish->memory = options->memory;
    wish->on_disk_loss = (enum vm_loss)options->on_disk_loss;
    wish->on_host_shutdown = options->on_host_shutdown;
    wish->firmware.code = options->machine.boot.firmware;
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        const char *name = given->option->name ?: "";
        const struct vm_setting *setting = vm_setting_of_option(name);
        if (setting != NULL)
            settings_wish_add(wish, setting, given->value);
        for (enum settings_field field = 0; field < SETTINGS_FIELDS; field++)
            wish->has[field] |= strcmp(name, settings_field_names[field]) == 0;
    }
}
