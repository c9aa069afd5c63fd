// SPDX-License-Identifier: Apache-2.0
// A boot sector that reads sector 2 of the BIOS's first two disks, and prints the text that it
// finds there on the serial port.
    .code16
    xor %ax, %ax
    mov %ax, %ds
    mov %ax, %es
    mov $0x80, %di
disk:
    mov $0x8000, %bx
    movb $0, (%bx)
    mov $0x0201, %ax // read one sector
    mov $2, %cx
    mov %di, %dx
    int $0x13
    cli // SeaBIOS writes its last message to the same port from the timer's interrupt
    mov %bx, %si
    mov $0x3f8, %dx
1:  lodsb
    out %al, %dx
    test %al, %al
    jnz 1b
    inc %di
    cmp $0x82, %di
    jb disk
    hlt

    .org 510
    .word 0xaa55
