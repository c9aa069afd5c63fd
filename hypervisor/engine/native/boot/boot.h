// SPDX-License-Identifier: Apache-2.0
// What is in the guest's memory before it runs, and where its first processor begins.
//
//   a bzImage  ─► boot_linux.c ─► 64 bits, in the kernel
//   a vmlinux  ─► boot_pvh.c   ─► 32 bits, in the kernel
//   no kernel  ─► firmware.c   ─► 16 bits, in the firmware; nothing of the following
//
//      0x500  descriptor table    0x7000  what the kernel is told    0x9000  page tables
//    0x20000  command line       0xe0000  ACPI tables               0xffff0  reset vector
//    0xf0000  SMBIOS tables
//   from the kernel's own address on: the kernel; before the low memory's end: the initrd
#pragma once

#include <linux/kvm.h>
#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/vm/hardware/machine_options.h"

struct boot_file;
struct guest_ram;
struct hardware;
struct text;

enum {
    BOOT_DESCRIPTORS = 0x500,
    BOOT_PARAMETERS = 0x7000,
    BOOT_PAGE_TABLES = 0x9000, // one, one, four
    BOOT_COMMAND_LINE = 0x20000,
    BOOT_COMMAND_LINE_BYTES = 0x10000,
    BOOT_LOW_END = 0x9f000, // of what the guest may use below 1 MiB
    BOOT_HIGH = 0x100000,
};

struct boot_entry {
    enum { BOOT_64_BITS, BOOT_32_BITS, BOOT_AS_RESET } mode;
    uint64_t address;    // of the first instruction
    uint64_t parameters; // where it finds what it is told
};

// The kernel, and the tables in which it finds so many processors. False with one sentence in
// `why`.
bool boot_load(const struct boot_options *boot, const struct hardware *hardware,
               unsigned vcpu_count, const struct guest_ram *ram, struct boot_entry *entry,
               struct text *why);
// What the first processor begins with; `system` holds its reset values.
void boot_set_registers(const struct boot_entry *entry, struct kvm_regs *registers,
                        struct kvm_sregs *system);

// A kernel's own way, one for each kind. `kernel` is open.
typedef bool boot_loader(const struct boot_file *kernel, const struct boot_options *boot,
                         const struct guest_ram *ram, struct boot_entry *entry, struct text *why);
// Linux's 64-bit boot protocol (Linux, Documentation/arch/x86/boot.rst).
boot_loader boot_linux_load;
// Xen's direct boot of ELF files, which Linux and the BSDs take part in (Xen,
// docs/misc/pvh.pandoc).
boot_loader boot_pvh_load;
// Puts the command line where both look for it.
bool boot_tell_command_line(const struct boot_options *boot, const struct guest_ram *ram,
                            uint64_t bytes_max, struct text *why);
