// SPDX-License-Identifier: Apache-2.0
// A guest that fits its disk's boot sector, and so costs an emulated VM almost no CPU time. It writes numbered records
// through the BIOS, and reports on the serial port as tests/vm/guest_init.c does, but with hexadecimal numbers.
//
// Record N, from 1 on, is a sector full of the number N. It is stored in slot N % SLOTS, and replaces record N - SLOTS,
// which the guest reads back first: a lost write, a stale read or a second writer ends in "GUEST FAILED".
#define SLOTS        64
#define SLOT_SECTORS 128 // each slot has a qcow2 cluster of its own
#define BATCH        8   // records between two timer ticks
#define BUFFER       0x8000
#define WORDS        128
#define SERIAL       0x3f8
#define BIOS_READ    0x42
#define BIOS_WRITE   0x43

    .code16
    .text
    .globl _start
_start:
    ljmp $0, $1f
1:  xor %ax, %ax
    mov %ax, %ds
    mov %ax, %es
    mov %ax, %ss
    mov $0x7c00, %sp
    mov %dl, drive
    cld
    sti

    // %ebp is the number of the record at hand. An earlier boot has left the highest one.
    xor %ebx, %ebx
    mov $SLOTS, %ebp
scan:
    mov $BIOS_READ, %ah
    call transfer
    cmp BUFFER, %ebx
    cmovb BUFFER, %ebx
    dec %ebp
    jnz scan
    mov %ebx, %ebp
    mov $highest, %si
    call report

next_record:
    inc %ebp
    mov $BIOS_READ, %ah
    call transfer
    mov %ebp, %eax
    sub $SLOTS, %eax
    jae 1f
    xor %eax, %eax // the slot was never written
1:  mov $BUFFER, %di
    mov $WORDS, %cx
    repe scasl
    jne fail
    mov %ebp, %eax
    mov $BUFFER, %di
    mov $WORDS, %cx
    rep stosl
    mov $BIOS_WRITE, %ah
    call transfer
    test $BATCH - 1, %bp
    jnz next_record
    mov $acknowledged, %si
    call report
    hlt
    jmp next_record

fail:
    mov $failed, %si
    call report
1:  hlt
    jmp 1b

// Reads or writes (%ah) the slot of record %ebp.
transfer:
    pushal
    and $SLOTS - 1, %bp
    inc %bp
    imul $SLOT_SECTORS, %bp
    mov %bp, packet_sector
    mov $packet, %si
    mov drive, %dl
    xor %al, %al
    int $0x13
    popal
    jc fail
    ret

// Prints the text at %si, %ebp and a newline.
report:
    mov $SERIAL, %dx
1:  outsb
    cmpb $0, (%si)
    jne 1b
    mov $8, %cx
2:  rol $4, %ebp
    mov %bp, %si
    and $15, %si
    add $digits, %si
    outsb
    loop 2b
    mov $'\n', %al
    out %al, %dx
    ret

highest:      .asciz "GUEST HIGHEST 0x"
acknowledged: .asciz "GUEST ACK 0x"
failed:       .asciz "GUEST FAILED 0x"
digits:       .ascii "0123456789abcdef"
drive:        .byte 0

    .balign 4
packet: // the BIOS's disk address packet
    .word 16, 1, BUFFER, 0
packet_sector:
    .quad 0

    .org 510
    .word 0xaa55
