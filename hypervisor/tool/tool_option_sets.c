// SPDX-License-Identifier: Apache-2.0
// The options that several subcommands of lunvm have in common.
#include "hypervisor/tool/tool_options.h"

const struct cli_option tool_hardware_options[] = {
    {.name = "kernel",
     .value = "FILE",
     .id = TOOL_OPTION_KERNEL,
     .help = "Boot this bzImage or vmlinux (default: boot from the first disk)"},
    {.name = "initrd",
     .value = "FILE",
     .id = TOOL_OPTION_INITRD,
     .help = "Initial RAM disk for --kernel"},
    {.name = "append",
     .value = "TEXT",
     .id = TOOL_OPTION_APPEND,
     .help = "Kernel command line (default: console=ttyS0)"},
    {.name = "firmware",
     .value = "FILE",
     .id = TOOL_OPTION_FIRMWARE,
     .help = "Firmware that boots from a disk (default: " BOOT_FIRMWARE ")"},
    {.name = "memory",
     .value = "SIZE",
     .id = TOOL_OPTION_MEMORY,
     .help = "Memory, 64M to 1T in steps of 2M (default: 512M, or 2G with --cdrom)"},
    {.name = "memory-max",
     .value = "SIZE",
     .id = TOOL_OPTION_MEMORY_MAX,
     .help = "Size to which memory can grow while the VM runs; 0 or none for no growth (default: "
             "none)"},
    {.name = "pages",
     .value = "4k|ksm|thp|hugetlb",
     .id = TOOL_OPTION_PAGES,
     .help = "Kind of host pages that back the memory (default: thp)"},
    {.name = "vcpus",
     .value = "N",
     .id = TOOL_OPTION_VCPUS,
     .help = "Number of vCPUs, 1 to 64 (default: 1)"},
    {.name = "vsock",
     .value = "CID",
     .id = TOOL_OPTION_VSOCK,
     .help = "Add a vsock device with this context ID, 3 or higher (default: none)"},
    {0},
};

const struct cli_option tool_policy_options[] = {
    {.name = "reserve",
     .value = "SIZE",
     .id = TOOL_OPTION_RESERVE,
     .help = "Memory that is guaranteed to the VM; 0 or none for no reservation (default: none)"},
    {.name = "limit",
     .value = "SIZE",
     .id = TOOL_OPTION_LIMIT,
     .help =
         "Most memory that 'lunvm host balance' lets the VM keep; 0 or none for no limit (default: "
         "none)"},
    {.name = "shares",
     .value = "N",
     .id = TOOL_OPTION_SHARES,
     .help = "Weight of the VM when memory is short (default: 0, one share per MiB)"},
    {.name = "cpu-limit",
     .value = "CPUS|none",
     .help = "Most CPU time of the VM, in CPUs of the host: 1.5 or 150% (default: none)"},
    {.name = "disk-iops-limit",
     .value = "N|none",
     .help = "Most requests per second of each disk (default: none)"},
    {.name = "disk-rate-limit",
     .value = "RATE|none",
     .help = "Most bytes per second that each disk reads and writes together, such as 200M "
             "(default: none)"},
    {.name = "nic-rate-limit",
     .value = "RATE|none",
     .help =
         "Most that each NIC sends, and most that it receives, such as 100Mbit (default: none)"},
    {.name = "on-disk-loss",
     .value = "pause|run|stop",
     .id = TOOL_OPTION_ON_DISK_LOSS,
     .help = "What the VM does while a disk is unavailable or out of space (default: pause)"},
    {.name = "on-host-shutdown",
     .value = "migrate|save|shutdown|power-off",
     .id = TOOL_OPTION_ON_HOST_SHUTDOWN,
     .help = "What happens to the VM when its host shuts down; if that fails, the next of these is "
             "tried (default: migrate)"},
    {0},
};

const struct cli_option tool_new_disk_options[] = {
    {.name = "disk",
     .value = "SIZE|FILE",
     .id = TOOL_OPTION_DISK,
     .repeats = true,
     .help = "Add a new thin disk of this size, or an existing raw, VHD or VHDX file"},
    {0},
};

const struct cli_option tool_nic_options[] = {
    {.name = "net",
     .value = "NIC",
     .id = TOOL_OPTION_NET,
     .repeats = true,
     .help = "Add a NIC: bridge=BRIDGE[,vlan=N], an existing tap device, 'user' for NAT with "
             "passt, or 'auto' for the hosts' bridge if they have one and else NAT; then "
             "any of ,model=virtio|e1000|e1000e|vmxnet3 ,mac=MAC ,mtu=N ,queues=N ,link=up|down "
             ",slot=24..31 (default: virtio, "
             "with a random MAC address)"},
    {0},
};

// With what else is known of a new VM's guest.
const struct cli_option tool_import_options[] = {
    {.name = "os",
     .value = "windows|linux|other",
     .help = "The guest's system; windows makes --engine qemu, --hyperv on, --clock local and "
             "--display vga the defaults, and for create also SATA disks, Intel NICs and UEFI "
             "(default: what the CD or the imported VM shows)"},
    {.name = "from",
     .value = "FORMAT",
     .id = TOOL_OPTION_FROM,
     .help = "Format of the images: raw, vhd, vhdx, qcow2, vmdk, vdi or qed (default: by file "
             "name, checked against the content)",
     .details = "With raw, the content is not examined."},
    {.name = "allow-dir",
     .value = "DIR",
     .id = TOOL_OPTION_ALLOW_DIR,
     .help = "Let images use parents, backing files, data files and extents beneath DIR (default: "
             "only in the image's own directory)",
     .details = "In both cases the image's owner must be able to read them."},
    {0},
};

const struct cli_option tool_copy_options[] = {
    {.name = "downtime",
     .value = "TIME",
     .id = TOOL_OPTION_DOWNTIME,
     .help = "Pause the guest once the remaining memory can be copied in this time; a plain "
             "number is milliseconds (default: 20ms, and up to 2s for a busy guest)"},
    {.name = "bandwidth",
     .value = "RATE",
     .id = TOOL_OPTION_BANDWIDTH,
     .help = "Bytes per second to copy while the guest runs, at least 1M (default: no limit)"},
    {.name = "compress", .help = "Compress the memory with zstd"},
    {0},
};

const struct cli_option tool_migration_options[] = {
    {.name = "streams",
     .value = "N",
     .id = TOOL_OPTION_STREAMS,
     .help =
         "Parallel connections, 1 to 8; each uses a CPU on both nodes (default: 1; on the "
         "migration network one for each 2 GiB of memory, up to 4 and to half of the host's CPUs)"},
    {.name = "quick", .help = "Transfer the memory through the volume instead of the network"},
    {.name = "if-busy",
     .value = "cancel|force|lun",
     .id = TOOL_OPTION_IF_BUSY,
     .help = "If the throttled guest still writes memory faster than it is copied: cancel, force "
             "a longer pause, or try the volume before forcing (default: cancel)"},
    {0},
};

const struct cli_option tool_restore_options[] = {
    {.name = "eager",
     .help = "Read all memory before the guest continues",
     .details = "By default it is read while the guest runs; if that fails, the VM stops as in a "
                "power failure."},
    {.name = "bandwidth",
     .value = "RATE",
     .id = TOOL_OPTION_BANDWIDTH,
     .help = "Bytes per second for memory that the guest is not waiting for (default: no limit)"},
    {0},
};

const struct cli_option tool_event_options[] = {
    {.name = "json", .id = CLI_ID_JSON, .help = "Print progress as JSON events, one per line"},
    {0},
};

const struct cli_option tool_outcome_options[] = {
    {.name = "json", .id = TOOL_OPTION_OUTCOME, .help = "Print the result as JSON"},
    {0},
};

const struct cli_option tool_salvage_options[] = {
    {.name = "salvage",
     .help = "Restore what is intact of a damaged backup, and list what is lost"},
    {0},
};

const struct cli_option tool_revision_options[] = {
    {.name = "if-revision",
     .value = "REVISION",
     .help = "Change nothing unless this is still the revision that was read",
     .details =
         "'lunvm show --json' has those of the settings and the notes, 'lunvm ha status "
         "--json' that of the HA settings, and 'lunvm backup-job list --json' that of a job."},
    {0},
};
