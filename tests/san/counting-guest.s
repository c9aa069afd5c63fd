# SPDX-License-Identifier: Apache-2.0
# A boot sector that prints "count NNNN", in hexadecimal, on the first serial port at every ninth timer interrupt.
    .code16
    .text
start:
    xor %ax, %ax
    mov %ax, %ds
    mov %ax, %ss
    mov $0x7c00, %sp
    xor %bx, %bx
    mov $0x3f8, %dx
    cld
    sti
line:
    inc %bx
    mov $(0x7c00 + word - start), %si
    mov $6, %cx
letter:
    lodsb
    out %al, %dx
    loop letter
    mov $4, %cx
digit:
    rol $4, %bx
    mov %bl, %al
    and $15, %al
    add $'0', %al
    cmp $'9', %al
    jbe print
    add $7, %al
print:
    out %al, %dx
    loop digit
    mov $10, %al
    out %al, %dx
    mov $9, %cx
rest:
    hlt
    loop rest
    jmp line
word:
    .ascii "count "
    .org 510
    .byte 0x55, 0xaa
