// SPDX-License-Identifier: Apache-2.0
// Each item is a word NAME=HEX, so that two hypervisors can be compared with diff.
#include <cpuid.h>

#include "tests/payload/payload.h"

enum { DIGIT_BITS = 4, DIGIT_MASK = 15, WORD_DIGITS = 8, BYTE_BITS = 8 };

static void say_hex(uint32_t number, unsigned digits)
{
    char text[WORD_DIGITS + 1] = "";
    for (; digits > 0; number >>= DIGIT_BITS)
        text[--digits] = "0123456789abcdef"[number & DIGIT_MASK];
    say(text);
}

static void say_name(const char *kind, uint32_t number, uint32_t index)
{
    say(kind);
    say_hex(number, WORD_DIGITS);
    say_number(".", index);
    say("=");
}

static void say_leaves(uint32_t first)
{
    enum { LEAVES = 0x28, SUBLEAVES = 4 };
    for (uint32_t leaf = first; leaf < first + LEAVES; leaf++) {
        for (uint32_t subleaf = 0; subleaf < SUBLEAVES; subleaf++) {
            uint32_t words[4];
            __cpuid_count(leaf, subleaf, words[0], words[1], words[2], words[3]);
            say_name(" cpuid", leaf, subleaf);
            for (unsigned i = 0; i < 4; i++)
                say_hex(words[i], WORD_DIGITS);
        }
    }
}

void inventory_processor(uint64_t ignored)
{
    enum { HYPERVISOR_LEAVES = 0x40000000 };
    (void)ignored;
    say_leaves(0);
    say_leaves(HYPERVISOR_LEAVES);
    say_leaves(2U * HYPERVISOR_LEAVES);
}

void inventory_bus(uint64_t ignored)
{
    enum { FUNCTIONS = 8, CONFIG_BYTES = 256, VIRTIO_VENDOR = 0x1af4 };
    (void)ignored;
    for (unsigned i = 0; i < SLOTS * FUNCTIONS; i++) {
        unsigned slot = i / FUNCTIONS, function = i % FUNCTIONS, base = function * CONFIG_BYTES;
        uint32_t identity = config_read(slot, base);
        if (identity == UINT32_MAX)
            continue;
        say_name(" pci", slot, function);
        for (unsigned offset = 0; offset < CONFIG_BYTES; offset += sizeof(uint32_t))
            say_hex(config_read(slot, base + offset), WORD_DIGITS);
        if ((uint16_t)identity != VIRTIO_VENDOR)
            continue;
        say_name(" features", slot, function);
        say_hex(virtio_offered(slot, 1), WORD_DIGITS);
        say_hex(virtio_offered(slot, 0), WORD_DIGITS);
    }
}

enum { FW_CFG_SELECT = 0x510, FW_CFG_DATA = 0x511, FW_CFG_DIRECTORY = 0x19, FILES_MAX = 32 };

static void select_item(uint16_t key)
{
    __asm__ volatile("outw %0, %w1" : : "a"(key), "d"(FW_CFG_SELECT));
}

static uint32_t read_big_endian(unsigned bytes)
{
    uint32_t number = 0;
    while (bytes-- > 0)
        number = number << BYTE_BITS | port_read(FW_CFG_DATA);
    return number;
}

void inventory_firmware(uint64_t ignored)
{
    enum { NAME_BYTES = 56 };
    static struct {
        uint32_t length;
        uint16_t key;
        char name[NAME_BYTES];
    } files[FILES_MAX];
    (void)ignored;
    select_item(FW_CFG_DIRECTORY);
    uint32_t count = read_big_endian(sizeof(count));
    for (uint32_t i = 0; i < count && i < FILES_MAX; i++) {
        files[i].length = read_big_endian(sizeof(files[i].length));
        files[i].key = (uint16_t)read_big_endian(sizeof(files[i].key));
        read_big_endian(2); // reserved
        for (unsigned k = 0; k < NAME_BYTES; k++)
            files[i].name[k] = (char)port_read(FW_CFG_DATA);
    }
    for (uint32_t i = 0; i < count && i < FILES_MAX; i++) {
        say(" ");
        say(files[i].name);
        say("=");
        select_item(files[i].key);
        for (uint32_t k = 0; k < files[i].length; k++)
            say_hex(port_read(FW_CFG_DATA), 2);
    }
}
