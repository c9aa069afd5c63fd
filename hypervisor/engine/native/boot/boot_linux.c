// SPDX-License-Identifier: Apache-2.0
#include <asm/bootparam.h>
#include <stddef.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/acpi.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/boot/boot_file.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/errors/codes.h"

enum {
    HEADER_MAGIC = 0x53726448, // HdrS
    VERSION_64 = 0x020c,       // the first that says whether there is an entry for 64 bits
    ENTRY_64 = 0x200,
    SECTOR_BYTES = 512,
    LOADER_UNKNOWN = 0xff,
};

// --- the kernel ----------------------------------------------------------------------------------

static bool check_header(const struct boot_file *kernel, const struct setup_header *header,
                         struct text *why)
{
    if (header->header != HEADER_MAGIC)
        text_fail(
            why, CODE_BOOT_FILE,
            "%s: is not a Linux kernel (expected a bzImage, such as /boot/vmlinuz, or a vmlinux)",
            kernel->path);
    else if (header->version < VERSION_64 || (header->xloadflags & XLF_KERNEL_64) == 0)
        text_fail(why, CODE_BOOT_FILE,
                  "%s: unsupported kernel: a 64-bit Linux 3.8 or later is required", kernel->path);
    else
        return true;
    return false;
}

static bool load_kernel(const struct boot_file *kernel, const struct guest_ram *ram,
                        struct boot_params *parameters, struct text *why)
{
    struct setup_header *header = &parameters->hdr;
    uint8_t start[SECTOR_BYTES + 256];
    if (!boot_file_read(kernel, 0, start, sizeof(start), why))
        return false;
    memcpy(header, start + offsetof(struct boot_params, hdr), sizeof(*header));
    if (!check_header(kernel, header, why))
        return false;
    uint64_t setup = (uint64_t)(header->setup_sects != 0 ? header->setup_sects : 4) + 1;
    uint64_t offset = setup * SECTOR_BYTES;
    uint64_t length = kernel->bytes > offset ? kernel->bytes - offset : 0;
    uint64_t wanted = header->init_size > length ? header->init_size : length;
    uint8_t *place = guest_ram_at(ram, header->pref_address, wanted);
    if (place == NULL) {
        text_fail(why, CODE_BOOT_FILE,
                  "%s: not enough memory for this kernel: the VM needs more than ", kernel->path);
        text_add_size(why, header->pref_address + wanted);
        return false;
    }
    return boot_file_read(kernel, offset, place, length, why);
}

// Behind what the kernel needs to unpack itself.
static bool load_initrd(const char *path, const struct guest_ram *ram, struct setup_header *header,
                        struct text *why)
{
    struct boot_initrd initrd;
    if (!boot_file_load_initrd(path, ram, header->pref_address + header->init_size,
                               (uint64_t)header->initrd_addr_max + 1, &initrd, why))
        return false;
    header->ramdisk_image = (uint32_t)initrd.address;
    header->ramdisk_size = (uint32_t)initrd.length;
    return true;
}

// --- what it is told -----------------------------------------------------------------------------

static void add_memory(struct boot_params *parameters, uint64_t first, uint64_t end)
{
    enum { USABLE = 1 };
    parameters->e820_table[parameters->e820_entries++] =
        (struct boot_e820_entry){.addr = first, .size = end - first, .type = USABLE};
}

static void tell(const struct guest_ram *ram, struct boot_params *parameters)
{
    parameters->hdr.cmd_line_ptr = BOOT_COMMAND_LINE;
    parameters->hdr.type_of_loader = LOADER_UNKNOWN;
    parameters->acpi_rsdp_addr = ACPI_ADDRESS;
    add_memory(parameters, 0, BOOT_LOW_END);
    add_memory(parameters, BOOT_HIGH, ram->regions[0].length);
    for (unsigned i = 1; i < ram->region_count; i++)
        add_memory(parameters, ram->regions[i].address,
                   ram->regions[i].address + ram->regions[i].length);
}

bool boot_linux_load(const struct boot_file *kernel, const struct boot_options *boot,
                     const struct guest_ram *ram, struct boot_entry *entry, struct text *why)
{
    struct boot_params *parameters = guest_ram_at(ram, BOOT_PARAMETERS, sizeof(*parameters));
    memset(parameters, 0, sizeof(*parameters));
    if (!load_kernel(kernel, ram, parameters, why) ||
        !load_initrd(boot->initrd, ram, &parameters->hdr, why) ||
        !boot_tell_command_line(boot, ram, parameters->hdr.cmdline_size, why))
        return false;
    tell(ram, parameters);
    *entry =
        (struct boot_entry){BOOT_64_BITS, parameters->hdr.pref_address + ENTRY_64, BOOT_PARAMETERS};
    return true;
}
