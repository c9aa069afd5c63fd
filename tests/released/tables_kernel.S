# SPDX-License-Identifier: Apache-2.0
# What lunvm takes for a Linux kernel: it copies the ACPI tables to the serial port, and powers off.

        .set    SERIAL, 0x3f8
        .set    TABLES, 0xe0000
        .set    TABLES_BYTES, 0x4000
        .set    SLEEP_CONTROL, 0x620
        .set    OFF, 5 << 2 | 1 << 5

        .text
        .org    0x1f1                   # Documentation/arch/x86/boot.rst
        .byte   1                       # setup_sects
        .org    0x1fe
        .word   0xaa55
        .org    0x202
        .ascii  "HdrS"
        .word   0x020c                  # version
        .org    0x211
        .byte   1                       # loadflags: high
        .org    0x236
        .word   1                       # xloadflags: 64 bits
        .long   255                     # cmdline_size
        .org    0x258
        .quad   0x1000000               # pref_address
        .long   0x100000                # init_size

        .org    0x400 + 0x200           # the entry for 64 bits
        .code64
        mov     $TABLES, %esi
        mov     $TABLES_BYTES, %ecx
        mov     $SERIAL, %dx
next:
        lodsb
        out     %al, %dx
        loop    next
        mov     $SLEEP_CONTROL, %dx
        mov     $OFF, %al
        out     %al, %dx
        hlt

        .org    0x2000
