// SPDX-License-Identifier: Apache-2.0
// What is in the memory of lunvm's machines before they run: kernels that are ELF files.
#include <elf.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/acpi.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/devices/guest_ram.h"

enum { MEMORY_BYTES = 64 << 20, ENTRY = 0x1000040, INITRD_BYTES = 5000 };

// A kernel of four bytes, its note behind it.
struct kernel {
    Elf64_Ehdr header;
    Elf64_Phdr code, notes;
    struct {
        Elf64_Nhdr head;
        char name[4];
        uint32_t entry;
    } note;
    uint8_t bytes[4];
};

static struct kernel make_kernel(void)
{
    return (struct kernel){
        .header = {.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64},
                   .e_machine = EM_X86_64,
                   .e_phoff = offsetof(struct kernel, code),
                   .e_phentsize = sizeof(Elf64_Phdr),
                   .e_phnum = 2},
        .code = {.p_type = PT_LOAD,
                 .p_offset = offsetof(struct kernel, bytes),
                 .p_paddr = 0x1000000,
                 .p_filesz = 4,
                 .p_memsz = 0x1000},
        .notes = {.p_type = PT_NOTE,
                  .p_offset = offsetof(struct kernel, note),
                  .p_filesz = sizeof(((struct kernel *)0)->note)},
        .note = {{.n_namesz = 4, .n_descsz = 4, .n_type = 18}, "Xen", ENTRY},
        .bytes = {1, 2, 3, 4},
    };
}

struct place {
    char kernel[32], initrd[32];
    struct guest_ram ram;
};

static void write_file(char *path, const void *bytes, size_t length)
{
    strcpy(path, "/tmp/lunvm-boot-XXXXXX");
    int file = mkstemp(path);
    assert_true(file >= 0);
    assert_int_equal(write(file, bytes, length), length);
    close(file);
}

static bool load(const struct kernel *kernel, struct place *place, struct boot_entry *entry,
                 struct text *why)
{
    uint8_t initrd[INITRD_BYTES];
    memset(initrd, 'i', sizeof(initrd));
    write_file(place->kernel, kernel, sizeof(*kernel));
    write_file(place->initrd, initrd, sizeof(initrd));
    const struct boot_options boot = {
        .kernel = place->kernel, .initrd = place->initrd, .command_line = "quiet"};
    assert_int_equal(guest_ram_init(&place->ram, MEMORY_BYTES, 0, GUEST_PAGES_SMALL), 0);
    bool is_loaded = boot_load(&boot, &(struct hardware){0}, 2, &place->ram, entry, why);
    unlink(place->kernel);
    unlink(place->initrd);
    return is_loaded;
}

static uint64_t u64_at(const struct guest_ram *ram, uint64_t address)
{
    uint64_t value;
    memcpy(&value, guest_ram_at(ram, address, sizeof(value)), sizeof(value));
    return value;
}

// As the kernel finds it, which knows only the first structure's address.
static void elf_kernel_is_told_what_there_is(void **state)
{
    struct kernel kernel = make_kernel();
    struct place place;
    struct boot_entry entry;
    struct kvm_regs registers;
    struct kvm_sregs system = {0};
    TEXT(why, 200);
    (void)state;
    assert_true(load(&kernel, &place, &entry, &why));
    boot_set_registers(&entry, &registers, &system);
    assert_int_equal(registers.rip, ENTRY);
    assert_int_equal(system.cr0, 1); // protected, without paging
    assert_int_equal(system.efer, 0);
    assert_int_equal(system.cs.l, 0);
    assert_memory_equal(guest_ram_at(&place.ram, 0x1000000, 4), "\1\2\3\4", 4);

    uint64_t info = registers.rbx, modules = u64_at(&place.ram, info + 16);
    assert_int_equal((uint32_t)u64_at(&place.ram, info), 0x336ec578);
    assert_string_equal(guest_ram_at(&place.ram, u64_at(&place.ram, info + 24), 6), "quiet");
    assert_int_equal(u64_at(&place.ram, info + 32), ACPI_ADDRESS);
    uint64_t initrd = u64_at(&place.ram, modules);
    assert_int_equal(u64_at(&place.ram, modules + 8), INITRD_BYTES);
    assert_int_equal(initrd, (MEMORY_BYTES - INITRD_BYTES) / 4096 * 4096);
    assert_int_equal(*(uint8_t *)guest_ram_at(&place.ram, initrd + INITRD_BYTES - 1, 1), 'i');
    uint64_t memory = u64_at(&place.ram, info + 40);
    assert_int_equal((uint32_t)u64_at(&place.ram, info + 48), 2);
    assert_int_equal(u64_at(&place.ram, memory + 24), BOOT_HIGH);
    assert_int_equal(u64_at(&place.ram, memory + 32), MEMORY_BYTES - BOOT_HIGH);
    guest_ram_deinit(&place.ram);
}

static void assert_refused(const struct kernel *kernel, const char *reason)
{
    struct place place;
    struct boot_entry entry;
    TEXT(why, 200);
    assert_false(load(kernel, &place, &entry, &why));
    assert_non_null(strstr(why.bytes, reason));
    guest_ram_deinit(&place.ram);
}

static void elf_files_that_are_no_kernels_are_refused(void **state)
{
    struct kernel kernel = make_kernel();
    (void)state;
    kernel.note.head.n_descsz = UINT32_MAX; // beyond the notes' end
    assert_refused(&kernel, "has no PVH entry point");
    kernel = make_kernel();
    kernel.code.p_paddr = MEMORY_BYTES - 0xfff;
    assert_refused(&kernel, "does not fit into the VM's memory");
    kernel.code.p_paddr = 0x1000; // what the kernel is told stands there
    assert_refused(&kernel, "does not fit into the VM's memory");
    kernel = make_kernel();
    kernel.code.p_filesz = 0x800; // the file is shorter
    assert_refused(&kernel, "truncated");
    kernel.header.e_machine = EM_386;
    assert_refused(&kernel, "64-bit");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(elf_kernel_is_told_what_there_is),
        cmocka_unit_test(elf_files_that_are_no_kernels_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
