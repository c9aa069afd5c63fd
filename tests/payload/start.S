// SPDX-License-Identifier: Apache-2.0
// From a processor's reset to long mode, with the first 4 GiB at their own addresses.
#define ROM    0xf0000
#define TABLES 0x1000 // one of level 4, one of level 3, four with pages of 2 MiB
#define STACK  0x90000

    .section .reset, "ax"
    .code16
    ljmp $ROM >> 4, $0

    .section .start, "ax"
start:
    cli
    lgdtl %cs:descriptors_place - start
    mov $0x11, %eax // protected, caches on
    mov %eax, %cr0
    ljmpl $8, $protected

    .code32
protected:
    mov $16, %eax
    mov %eax, %ds
    mov %eax, %es
    mov %eax, %ss
    movl $TABLES + 0x1003, TABLES
    .irp gib, 0, 1, 2, 3
    movl $TABLES + 0x2003 + \gib * 0x1000, TABLES + 0x1000 + \gib * 8
    .endr
    mov $TABLES + 0x2000, %edi
    mov $0x83, %eax // there, writable, large
1:  mov %eax, (%edi)
    add $8, %edi
    add $0x200000, %eax
    jnc 1b
    mov $TABLES, %eax
    mov %eax, %cr3
    mov $0x20, %eax // PAE
    mov %eax, %cr4
    mov $0xc0000080, %ecx // EFER
    mov $0x100, %eax      // long mode
    xor %edx, %edx
    wrmsr
    mov $0x80000011, %eax // paging
    mov %eax, %cr0
    ljmp $24, $long_mode

    .code64
long_mode:
    mov $STACK, %rsp
    call payload_main

    .balign 8
descriptors:
    .quad 0, 0x00cf9b000000ffff, 0x00cf93000000ffff, 0x00af9b000000ffff // code, data, code of 64 bits
descriptors_place:
    .word 4 * 8 - 1
    .long descriptors

    .section .note.GNU-stack, "", @progbits
