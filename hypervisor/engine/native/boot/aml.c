// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/aml.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"

// ACPI 6.4, 20.3 and 6.4.2.
enum {
    OP_NAME = 0x08,
    OP_BYTE = 0x0a,
    OP_WORD = 0x0b,
    OP_DWORD = 0x0c,
    OP_TEXT = 0x0d,
    OP_SCOPE = 0x10,
    OP_BUFFER = 0x11,
    OP_PACKAGE = 0x12,
    OP_METHOD = 0x14,
    OP_TWO_NAMES = 0x2e,
    OP_NAMES = 0x2f,
    OP_EXTENDED = 0x5b,
    OP_REGION = 0x80, // this and the next three are extended
    OP_FIELD = 0x81,
    OP_DEVICE = 0x82,
    OP_PROCESSOR = 0x83,
    OP_VALUE = 0x60, // a method's first variable
    OP_ARGUMENT = 0x68,
    OP_STORE = 0x70,
    OP_AND = 0x7b,
    OP_FOLLOW = 0x83,
    OP_NOTIFY = 0x86,
    OP_ELEMENT = 0x88,
    OP_IF = 0xa0,
    OP_RETURN = 0xa4,

    LENGTH_BYTES = 3, // of a length: enough for all that we build

    RESOURCE_IRQ = 0x22,
    RESOURCE_IRQ_WITH_FLAGS = 0x23,
    RESOURCE_PORTS = 0x47,
    RESOURCE_END = 0x79,
    RESOURCE_MEMORY = 0x86,
    RESOURCE_WINDOW = 0x87,
    RESOURCE_BUSES = 0x88,
    RESOURCE_EVENT = 0x89,
    ON_RISING_EDGE = 3, // and the device's own
    ENDS_ARE_FIXED = 0x0c,
    WRITABLE = 1,
};

static void add(struct aml *aml, const void *bytes, size_t count)
{
    CHECK(count <= sizeof(aml->bytes) - aml->length);
    memcpy(aml->bytes + aml->length, bytes, count);
    aml->length += count;
}

static void add_byte(struct aml *aml, uint8_t byte)
{
    add(aml, &byte, 1);
}

static void add_segment(struct aml *aml, const char *name)
{
    CHECK(strlen(name) == 4);
    add(aml, name, 4);
}

// Its length is known when it ends.
static size_t begin(struct aml *aml)
{
    size_t begun = aml->length;
    add(aml, "\0\0", LENGTH_BYTES);
    return begun;
}

// The first byte has the lowest four bits, and how many bytes follow.
void aml_end(struct aml *aml, size_t begun)
{
    size_t length = aml->length - begun;
    aml->bytes[begun] = (uint8_t)((LENGTH_BYTES - 1) << 6 | (length & 15));
    aml->bytes[begun + 1] = (uint8_t)(length >> 4);
    aml->bytes[begun + 2] = (uint8_t)(length >> 12);
}

size_t aml_begin_scope(struct aml *aml, const char *name)
{
    add_byte(aml, OP_SCOPE);
    size_t begun = begin(aml);
    add_byte(aml, '\\');
    add_segment(aml, name);
    return begun;
}

size_t aml_begin_device(struct aml *aml, const char *name)
{
    add_byte(aml, OP_EXTENDED);
    add_byte(aml, OP_DEVICE);
    size_t begun = begin(aml);
    add_segment(aml, name);
    return begun;
}

static void add_name(struct aml *aml, const char *name)
{
    add_byte(aml, OP_NAME);
    add_segment(aml, name);
}

static void add_raw_dword(struct aml *aml, uint32_t value)
{
    for (int shift = 0; shift < 32; shift += 8)
        add_byte(aml, (uint8_t)(value >> shift));
}

static void add_dword(struct aml *aml, uint32_t value)
{
    add_byte(aml, OP_DWORD);
    add_raw_dword(aml, value);
}

void aml_name_number(struct aml *aml, const char *name, uint32_t value)
{
    add_name(aml, name);
    add_dword(aml, value);
}

// Three letters of five bits each, then the digits: the most significant byte first.
void aml_name_id(struct aml *aml, const char *name, const char *id)
{
    CHECK(strlen(id) == 7);
    uint32_t letters =
        (uint32_t)(id[0] - '@') << 10 | (uint32_t)(id[1] - '@') << 5 | (uint32_t)(id[2] - '@');
    uint32_t value = letters << 16 | (uint32_t)strtoul(id + 3, NULL, 16);
    add_name(aml, name);
    add_dword(aml, __builtin_bswap32(value));
}

void aml_name_text(struct aml *aml, const char *name, const char *text)
{
    add_name(aml, name);
    add_byte(aml, OP_TEXT);
    add(aml, text, strlen(text) + 1);
}

size_t aml_name_address(struct aml *aml, const char *name)
{
    enum { HALVES = 2 };
    add_name(aml, name);
    add_byte(aml, OP_PACKAGE);
    size_t begun = begin(aml);
    add_byte(aml, HALVES);
    add_dword(aml, 0);
    size_t lower = aml->length - sizeof(uint32_t);
    add_dword(aml, 0);
    aml_end(aml, begun);
    return lower;
}

void aml_name_package(struct aml *aml, const char *name, const uint8_t *numbers, uint8_t count)
{
    add_name(aml, name);
    add_byte(aml, OP_PACKAGE);
    size_t begun = begin(aml);
    add_byte(aml, count);
    for (uint8_t i = 0; i < count; i++) {
        add_byte(aml, OP_BYTE);
        add_byte(aml, numbers[i]);
    }
    aml_end(aml, begun);
}

// ACPI 6.4 prefers a device ACPI0007, but old systems know only this form, and new ones accept it.
void aml_name_processor(struct aml *aml, const char *name, uint8_t id)
{
    add_byte(aml, OP_EXTENDED);
    add_byte(aml, OP_PROCESSOR);
    size_t begun = begin(aml);
    add_segment(aml, name);
    add_byte(aml, id);
    add_raw_dword(aml, 0); // it has no register block: address and length
    add_byte(aml, 0);
    aml_end(aml, begun);
}

static void add_path(struct aml *aml, const char *path)
{
    size_t count = (strlen(path) + 1) / 5;
    add_byte(aml, '\\');
    if (count > 1)
        add_byte(aml, count == 2 ? OP_TWO_NAMES : OP_NAMES);
    if (count > 2)
        add_byte(aml, (uint8_t)count);
    for (size_t i = 0; i < count; i++)
        add(aml, path + 5 * i, 4);
}

size_t aml_begin_routes(struct aml *aml, const char *name, uint8_t count)
{
    add_name(aml, name);
    add_byte(aml, OP_PACKAGE);
    size_t begun = begin(aml);
    add_byte(aml, count);
    return begun;
}

void aml_add_route(struct aml *aml, unsigned slot, unsigned pin, const char *link,
                   uint32_t interrupt)
{
    enum { ELEMENTS = 4, ALL_FUNCTIONS = 0xffff, NO_LINK_DEVICE = 0 };
    add_byte(aml, OP_PACKAGE);
    size_t begun = begin(aml);
    add_byte(aml, ELEMENTS);
    add_dword(aml, slot << 16 | ALL_FUNCTIONS);
    add_dword(aml, pin);
    if (link != NULL)
        add_path(aml, link);
    else
        add_byte(aml, NO_LINK_DEVICE);
    add_dword(aml, link != NULL ? 0 : interrupt);
    aml_end(aml, begun);
}

// --- methods -------------------------------------------------------------------------------------

// A region of ports, and in it one field that is read and written at once.
enum { SPACE_MEMORY, SPACE_PORTS, SPACE_PCI_CONFIG };

// Where it begins follows.
static void begin_region(struct aml *aml, const char *name, uint8_t space)
{
    add_byte(aml, OP_EXTENDED);
    add_byte(aml, OP_REGION);
    add_segment(aml, (char[]){name[0], name[1], name[2], '_', '\0'});
    add_byte(aml, space);
}

// With one field over all of it.
static void end_region(struct aml *aml, const char *name, uint8_t bytes)
{
    enum { BY_ONE = 1, BY_FOUR = 3, ONE_MORE_BYTE = 0x40 };
    add_dword(aml, bytes);
    add_byte(aml, OP_EXTENDED);
    add_byte(aml, OP_FIELD);
    size_t begun = begin(aml);
    add_segment(aml, (char[]){name[0], name[1], name[2], '_', '\0'});
    add_byte(aml, bytes == 1 ? BY_ONE : BY_FOUR);
    add_segment(aml, name);
    add_byte(aml, (uint8_t)(ONE_MORE_BYTE | 8 * bytes % 16));
    add_byte(aml, (uint8_t)(8 * bytes / 16));
    aml_end(aml, begun);
}

void aml_name_ports(struct aml *aml, const char *name, uint16_t port, uint8_t count)
{
    begin_region(aml, name, SPACE_PORTS);
    add_dword(aml, port);
    end_region(aml, name, count);
}

void aml_name_config(struct aml *aml, const char *name, uint8_t offset)
{
    begin_region(aml, name, SPACE_PCI_CONFIG);
    add_dword(aml, offset);
    end_region(aml, name, 1);
}

void aml_write_memory(struct aml *aml, const char *address_path, uint8_t bytes)
{
    begin_region(aml, "MEMO", SPACE_MEMORY);
    add_byte(aml, OP_FOLLOW);
    add_byte(aml, OP_ELEMENT);
    add_path(aml, address_path);
    add_dword(aml, 0);
    add_byte(aml, 0); // the result goes nowhere else
    end_region(aml, "MEMO", bytes);
    add_byte(aml, OP_STORE);
    add_byte(aml, OP_VALUE);
    add_segment(aml, "MEMO");
}

size_t aml_begin_method(struct aml *aml, const char *name, uint8_t argument_count)
{
    add_byte(aml, OP_METHOD);
    size_t begun = begin(aml);
    add_segment(aml, name);
    add_byte(aml, argument_count);
    return begun;
}

void aml_read(struct aml *aml, const char *path)
{
    add_byte(aml, OP_STORE);
    add_path(aml, path);
    add_byte(aml, OP_VALUE);
}

size_t aml_begin_if(struct aml *aml, uint32_t bits)
{
    add_byte(aml, OP_IF);
    size_t begun = begin(aml);
    add_byte(aml, OP_AND);
    add_byte(aml, OP_VALUE);
    add_dword(aml, bits);
    add_byte(aml, 0); // the result goes nowhere else
    return begun;
}

void aml_write(struct aml *aml, const char *path, uint32_t value)
{
    add_byte(aml, OP_STORE);
    add_dword(aml, value);
    add_path(aml, path);
}

void aml_write_argument(struct aml *aml, const char *path)
{
    add_byte(aml, OP_STORE);
    add_byte(aml, OP_ARGUMENT);
    add_path(aml, path);
}

void aml_return(struct aml *aml, const char *path)
{
    add_byte(aml, OP_RETURN);
    add_path(aml, path);
}

void aml_return_number(struct aml *aml, uint32_t value)
{
    add_byte(aml, OP_RETURN);
    add_dword(aml, value);
}

void aml_notify(struct aml *aml, const char *path, uint8_t what)
{
    add_byte(aml, OP_NOTIFY);
    add_path(aml, path);
    add_byte(aml, OP_BYTE);
    add_byte(aml, what);
}

// --- resources -----------------------------------------------------------------------------------

// A buffer says its size once more, after the length of what it is written with.
static size_t begin_resources(struct aml *aml, const char *name)
{
    add_name(aml, name);
    add_byte(aml, OP_BUFFER);
    size_t begun = begin(aml);
    add_byte(aml, OP_WORD);
    add(aml, "\0", 2);
    return begun;
}

size_t aml_begin_resources(struct aml *aml)
{
    return begin_resources(aml, "_CRS");
}

size_t aml_begin_possible_resources(struct aml *aml)
{
    return begin_resources(aml, "_PRS");
}

void aml_end_resources(struct aml *aml, size_t begun)
{
    size_t size_at = begun + LENGTH_BYTES + 1;
    add_byte(aml, RESOURCE_END);
    add_byte(aml, 0); // a checksum of 0 counts as right
    size_t size = aml->length - size_at - 2;
    aml->bytes[size_at] = (uint8_t)size;
    aml->bytes[size_at + 1] = (uint8_t)(size >> 8);
    aml_end(aml, begun);
}

void aml_add_ports(struct aml *aml, uint16_t first, uint8_t count)
{
    uint8_t low = (uint8_t)first, high = (uint8_t)(first >> 8);
    const uint8_t bytes[] = {RESOURCE_PORTS, 1, low, high, low, high, 1, count};
    add(aml, bytes, sizeof(bytes));
}

void aml_add_interrupt(struct aml *aml, uint8_t line)
{
    const uint8_t bytes[] = {RESOURCE_IRQ, (uint8_t)(1u << line), (uint8_t)((1u << line) >> 8)};
    CHECK(line < 16);
    add(aml, bytes, sizeof(bytes));
}

void aml_add_shared_interrupt(struct aml *aml, uint8_t line)
{
    enum { ACTIVE_LOW = 1 << 3, SHARED = 1 << 4 };
    const uint8_t bytes[] = {RESOURCE_IRQ_WITH_FLAGS, (uint8_t)(1u << line),
                             (uint8_t)((1u << line) >> 8), ACTIVE_LOW | SHARED};
    CHECK(line < 16);
    add(aml, bytes, sizeof(bytes));
}

void aml_add_event(struct aml *aml, uint32_t interrupt)
{
    const uint8_t head[] = {RESOURCE_EVENT, 6, 0, ON_RISING_EDGE, 1};
    add(aml, head, sizeof(head));
    add_raw_dword(aml, interrupt);
}

void aml_add_memory(struct aml *aml, uint32_t first, uint32_t bytes)
{
    const uint8_t head[] = {RESOURCE_MEMORY, 9, 0, WRITABLE};
    add(aml, head, sizeof(head));
    add_raw_dword(aml, first);
    add_raw_dword(aml, bytes);
}

// Kind, flags; then granularity, first, last, translation, length, of 16 bits each.
void aml_add_first_bus(struct aml *aml)
{
    const uint8_t bytes[] = {
        RESOURCE_BUSES, 13, 0, 2, ENDS_ARE_FIXED, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0};
    add(aml, bytes, sizeof(bytes));
}

// The same of 32 bits.
void aml_add_window(struct aml *aml, uint32_t first, uint32_t bytes)
{
    const uint8_t head[] = {RESOURCE_WINDOW, 23, 0, 0, ENDS_ARE_FIXED, WRITABLE};
    const uint32_t numbers[] = {0, first, first + bytes - 1, 0, bytes};
    add(aml, head, sizeof(head));
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        add_raw_dword(aml, numbers[i]);
}

void aml_add_port_window(struct aml *aml, uint16_t first, uint16_t last)
{
    enum { PORTS = 1, ENTIRE_RANGE = 3 };
    const uint8_t head[] = {RESOURCE_BUSES, 13, 0, PORTS, ENDS_ARE_FIXED, ENTIRE_RANGE};
    const uint16_t numbers[] = {0, first, last, 0, (uint16_t)(last - first + 1)};
    add(aml, head, sizeof(head));
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        add_byte(aml, (uint8_t)numbers[i]);
        add_byte(aml, (uint8_t)(numbers[i] >> 8));
    }
}
