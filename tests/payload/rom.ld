/* SPDX-License-Identifier: Apache-2.0
   The ROM is seen below 1 MiB, too, and runs there. Variables begin as zeroes, in memory. */
OUTPUT_FORMAT(binary)
SECTIONS {
    .text 0xf0000 : { *(.start) *(.text*) *(.rodata*) }
    .reset 0xffff0 : { *(.reset) . = 16; }
    .bss 0x100000 (NOLOAD) : { *(.bss*) }
    /DISCARD/ : { *(*) }
}
