// SPDX-License-Identifier: Apache-2.0
// Firmware of 64 KiB for clock.sh. It obeys keys on the serial port, and skips others:
//
//   t  prints "time YYMMDDhhmm" from the RTC     s  sets the RTC's year to 2061     r  resets
//   p  enables the periodic interrupt
//   w  sleeps until the PIC has delivered 64 of them, disables it, and prints the time
//   u  prints the first bytes of each file of fw_cfg, with ':' to '?' for a to f, and the time
        .code16
        .set SERIAL, 0x3f8
        .set FW_CFG, 0x510
        .set TICKS, 0x500

        .macro rtc_write register, value
        mov $\register, %al
        out %al, $0x70
        mov $\value, %al
        out %al, $0x71
        .endm

        .macro pic_write port, values:vararg
        .irp value, \values
        mov $\value, %al
        out %al, $\port
        .endr
        .endm

start:  cli
        xor %ax, %ax
        mov %ax, %ss
        mov %ax, %ds
        mov $0x7000, %sp
listen: mov $SERIAL + 5, %dx
        in %dx, %al
        test $1, %al
        jz listen
        mov $SERIAL, %dx
        in %dx, %al
        cmp $'t', %al
        je tell
        cmp $'p', %al
        je enable
        cmp $'w', %al
        je sleep
        cmp $'u', %al
        je files
        cmp $'r', %al
        je reset
        cmp $'s', %al
        jne listen
        rtc_write 9, 0x61
        jmp listen

reset:  mov $0x622, %dx
        mov $1, %al
        out %al, %dx
        hlt

enable: movw $tick - start, 0x70 * 4
        movw $0xf000, 0x70 * 4 + 2
        movw $0, TICKS
        pic_write 0x20, 0x11
        pic_write 0x21, 0x08, 4, 1, 0xfb
        pic_write 0xa0, 0x11
        pic_write 0xa1, 0x70, 2, 1, 0xfe
        mov $12, %al
        out %al, $0x70
        in $0x71, %al
        rtc_write 11, 0x42
        jmp listen

files:  mov $0x20, %bx
1:      mov $FW_CFG, %dx
        mov %bx, %ax
        out %ax, %dx
        mov $128, %cx
2:      mov $FW_CFG + 1, %dx
        in %dx, %al
        mov $SERIAL, %dx
        call print_byte
        loop 2b
        mov $10, %al
        out %al, %dx
        inc %bx
        cmp $0x30, %bx
        jb 1b
        jmp tell

sleep:  sti
        hlt
        cli
        cmpw $64, TICKS
        jb sleep
        rtc_write 11, 0x02

tell:   .irp character, 't', 'i', 'm', 'e', 0x20
        mov $\character, %al
        out %al, %dx
        .endr
        .irp register, 9, 8, 7, 4, 2
        mov $\register, %al
        call print_register
        .endr
        mov $10, %al
        out %al, %dx
        jmp listen

print_register:
        out %al, $0x70
        in $0x71, %al
print_byte:
        mov %al, %ah
        shr $4, %al
        or $'0', %al
        out %al, %dx
        mov %ah, %al
        and $15, %al
        or $'0', %al
        out %al, %dx
        ret

tick:   push %ax
        incw TICKS
        mov $12, %al
        out %al, $0x70
        in $0x71, %al
        pic_write 0xa0, 0x20
        pic_write 0x20, 0x20
        pop %ax
        iret

        .org 0xfff0
        jmp start
        .org 0x10000
