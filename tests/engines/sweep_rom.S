// SPDX-License-Identifier: Apache-2.0
// A firmware that counts up one word in each of PAGES pages from 16 MiB on, again and again, and
// waits CYCLES of the TSC before each. Time in which it does not run is not made up for. It prints
// "." after a sweep, and nothing but "W" once a page has had the wrong count.
#define AT(label) (0xf0000 + label - rom)
    .code16
rom:
    cli
    lgdtl %cs:table - rom
    mov %cr0, %eax
    or $1, %al
    mov %eax, %cr0
    ljmpl $8, $AT(flat)
    .code32
flat:
    mov $16, %ax
    mov %ax, %ds
    xor %ebp, %ebp
sweep:
    mov $16 << 20, %edi
page:
    rdtsc
    mov %eax, %ebx
wait:
    rdtsc
    sub %ebx, %eax
    cmp $CYCLES, %eax
    jb wait
    cmp %ebp, (%edi)
    jne wrong
    incl (%edi)
    add $4096, %edi
    cmp $(16 << 20) + 4096 * PAGES, %edi
    jb page
    inc %ebp
    mov $0x3f8, %dx
    mov $'.', %al
    out %al, %dx
#ifdef ONCE
    hlt
#endif
    jmp sweep
wrong:
    mov $0x3f8, %dx
    mov $'W', %al
    out %al, %dx
    jmp wrong

table: // its first entry is not used, and describes it
    .word 23
    .long AT(table)
    .word 0
    .quad 0x00cf9b000000ffff, 0x00cf93000000ffff

    .code16
    .org 0xfff0
    ljmp $0xf000, $0
    .org 0x10000
