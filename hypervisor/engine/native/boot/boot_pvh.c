// SPDX-License-Identifier: Apache-2.0
#include <elf.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/acpi.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/boot/boot_file.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/errors/codes.h"

// --- what the kernel is told (Xen, public/arch-x86/hvm/start_info.h)
// -------------------------------

struct start_info {
    uint32_t magic, version, flags, module_count;
    uint64_t modules, command_line, acpi;
    uint64_t memory;
    uint32_t memory_count, reserved;
};

struct module {
    uint64_t address, length, command_line, reserved;
};

struct memory {
    uint64_t address, length;
    uint32_t type, reserved;
};

struct told {
    struct start_info info;
    struct module initrd;
    struct memory memory[1 + GUEST_RAM_REGIONS_MAX];
};

enum {
    START_INFO_MAGIC = 0x336ec578,
    START_INFO_VERSION = 1,
    MEMORY_USABLE = 1,

    NOTE_ENTRY = 18, // of Xen's notes: where the kernel wants to be entered, with 32 bits
    NOTES_BYTES_MAX = 65536,
    SEGMENTS_MAX = 64,
};

static void add_memory(struct told *told, uint64_t first, uint64_t end)
{
    told->memory[told->info.memory_count++] =
        (struct memory){.address = first, .length = end - first, .type = MEMORY_USABLE};
}

static void tell(const struct guest_ram *ram, const struct boot_initrd *initrd)
{
    struct told *told = guest_ram_at(ram, BOOT_PARAMETERS, sizeof(*told));
    *told = (struct told){
        .info = {.magic = START_INFO_MAGIC,
                 .version = START_INFO_VERSION,
                 .module_count = initrd->length > 0,
                 .modules = BOOT_PARAMETERS + offsetof(struct told, initrd),
                 .command_line = BOOT_COMMAND_LINE,
                 .acpi = ACPI_ADDRESS,
                 .memory = BOOT_PARAMETERS + offsetof(struct told, memory)},
        .initrd = {.address = initrd->address, .length = initrd->length},
    };
    add_memory(told, 0, BOOT_LOW_END);
    add_memory(told, BOOT_HIGH, ram->regions[0].length);
    for (unsigned i = 1; i < ram->region_count; i++)
        add_memory(told, ram->regions[i].address, ram->regions[i].address + ram->regions[i].length);
}

// --- the kernel ----------------------------------------------------------------------------------

struct elf {
    const struct boot_file *file;
    const struct guest_ram *ram;
    unsigned segment_count;
    Elf64_Phdr segments[SEGMENTS_MAX];
    uint64_t end;   // of the kernel in memory
    uint32_t entry; // 0: it has none
};

static bool read_segments(struct elf *elf, struct text *why)
{
    Elf64_Ehdr header;
    if (!boot_file_read(elf->file, 0, &header, sizeof(header), why))
        return false;
    if (header.e_ident[EI_CLASS] != ELFCLASS64 || header.e_machine != EM_X86_64 ||
        header.e_phentsize != sizeof(Elf64_Phdr) || header.e_phnum > SEGMENTS_MAX) {
        text_fail(why, CODE_BOOT_FILE, "%s: is not a 64-bit x86 kernel", elf->file->path);
        return false;
    }
    elf->segment_count = header.e_phnum;
    return boot_file_read(elf->file, header.e_phoff, elf->segments,
                          elf->segment_count * sizeof(Elf64_Phdr), why);
}

static bool load_segment(struct elf *elf, const Elf64_Phdr *segment, struct text *why)
{
    uint8_t *place = segment->p_paddr >= BOOT_HIGH && segment->p_filesz <= segment->p_memsz
                         ? guest_ram_at(elf->ram, segment->p_paddr, segment->p_memsz)
                         : NULL;
    if (place == NULL) {
        text_fail(why, CODE_BOOT_FILE, "%s: does not fit into the VM's memory: a segment needs ",
                  elf->file->path);
        text_add_size(why, segment->p_memsz);
        text_add(why, " at 0x%llx", (unsigned long long)segment->p_paddr);
        return false;
    }
    if (segment->p_paddr + segment->p_memsz > elf->end)
        elf->end = segment->p_paddr + segment->p_memsz;
    return boot_file_read(elf->file, segment->p_offset, place, segment->p_filesz, why);
}

// A note: three lengths and a type, its owner's name, what it says; each fills whole words.
static void look_through_notes(struct elf *elf, const uint8_t *notes, uint64_t length)
{
    Elf64_Nhdr note;
    for (uint64_t at = 0; at + sizeof(note) <= length;) {
        memcpy(&note, notes + at, sizeof(note));
        uint64_t name = at + sizeof(note), text = name + ((uint64_t)note.n_namesz + 3) / 4 * 4;
        at = text + ((uint64_t)note.n_descsz + 3) / 4 * 4;
        if (at <= length && note.n_type == NOTE_ENTRY && note.n_namesz == sizeof("Xen") &&
            memcmp(notes + name, "Xen", sizeof("Xen")) == 0 && note.n_descsz >= sizeof(elf->entry))
            memcpy(&elf->entry, notes + text, sizeof(elf->entry));
    }
}

static bool read_notes(struct elf *elf, const Elf64_Phdr *segment, struct text *why)
{
    uint8_t notes[NOTES_BYTES_MAX];
    if (segment->p_filesz > sizeof(notes))
        return true; // of something else
    if (!boot_file_read(elf->file, segment->p_offset, notes, segment->p_filesz, why))
        return false;
    look_through_notes(elf, notes, segment->p_filesz);
    return true;
}

static bool load_kernel(struct elf *elf, struct text *why)
{
    bool is_good = read_segments(elf, why);
    for (unsigned i = 0; i < elf->segment_count && is_good; i++) {
        const Elf64_Phdr *segment = &elf->segments[i];
        if (segment->p_type == PT_LOAD)
            is_good = load_segment(elf, segment, why);
        else if (segment->p_type == PT_NOTE)
            is_good = read_notes(elf, segment, why);
    }
    if (is_good && elf->entry == 0)
        text_fail(
            why, CODE_BOOT_FILE,
            "%s: the kernel has no PVH entry point; use a bzImage, or build it with CONFIG_PVH",
            elf->file->path);
    return is_good && elf->entry != 0;
}

bool boot_pvh_load(const struct boot_file *kernel, const struct boot_options *boot,
                   const struct guest_ram *ram, struct boot_entry *entry, struct text *why)
{
    struct elf elf = {.file = kernel, .ram = ram};
    struct boot_initrd initrd;
    if (!load_kernel(&elf, why) ||
        !boot_file_load_initrd(boot->initrd, ram, elf.end, UINT32_MAX, &initrd, why) ||
        !boot_tell_command_line(boot, ram, BOOT_COMMAND_LINE_BYTES, why))
        return false;
    tell(ram, &initrd);
    *entry = (struct boot_entry){BOOT_32_BITS, elf.entry, BOOT_PARAMETERS};
    return true;
}
