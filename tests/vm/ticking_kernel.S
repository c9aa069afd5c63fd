# SPDX-License-Identifier: Apache-2.0
# What lunvm takes for a Linux kernel: it says on the serial port that it begins, and then counts, a
# few times a second. What is typed to it: o switches the machine off, r resets it; all else comes back.
# It is there in no time, where Linux takes half a minute under emulation.
#
#     BEGINS
#     TICK 00000001

        .set    SERIAL, 0x3f8
        .set    LINE_STATUS, SERIAL + 5
        .set    KEYBOARD, 0x64
        .set    RESET, 0xfe
        # ACPI_SLEEP, a port, comes from hypervisor/engine/native/devices/acpi_ports.h: test-lunvm-control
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
        .org    0x22c
        .long   0x7fffffff              # initrd_addr_max
        .org    0x236
        .word   1                       # xloadflags: 64 bits
        .long   255                     # cmdline_size
        .org    0x258
        .quad   0x1000000               # pref_address
        .long   0x100000                # init_size

        .org    0x400 + 0x200           # the entry for 64 bits
        .code64
begin:
        lea     begin + 0x80000(%rip), %rsp
        lea     begins(%rip), %rsi
        call    say
        xor     %ebx, %ebx              # ticks
tick:
        inc     %ebx
        lea     ticks(%rip), %rsi
        call    say
        mov     $8, %ecx
digit:
        rol     $4, %ebx
        mov     %ebx, %eax
        and     $15, %eax
        lea     digits(%rip), %rsi
        mov     (%rsi, %rax), %al
        call    send
        loop    digit
        lea     line_end(%rip), %rsi
        call    say
        rdtsc
        mov     %eax, %edi
wait:
        pause
        call    listen
        rdtsc
        sub     %edi, %eax
        cmp     $200000000, %eax
        jb      wait
        jmp     tick

listen:
        mov     $LINE_STATUS, %dx
        in      %dx, %al
        test    $1, %al
        jz      done
        mov     $SERIAL, %dx
        in      %dx, %al
        cmp     $'r', %al
        je      reset
        cmp     $'o', %al
        je      off
send:
        mov     $SERIAL, %dx
        out     %al, %dx
done:
        ret
reset:
        mov     $RESET, %al
        out     %al, $KEYBOARD
        hlt
off:
        mov     $ACPI_SLEEP, %dx
        mov     $OFF, %al
        out     %al, %dx
        hlt

say:
        lodsb
        test    %al, %al
        jz      done
        call    send
        jmp     say

begins:   .asciz "BEGINS\r\n"
ticks:    .asciz "TICK "
line_end: .asciz "\r\n"
digits:   .ascii "0123456789abcdef"

        .org    0x2000
