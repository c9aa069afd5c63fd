// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/smbios.h"

#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/vm/hardware/hardware.h"
#include "hypervisor/vm/hardware/topology.h"

// Guests bind licences to these names, so they never change.
static const char vendor[] = "lunfs", product[] = "lunvm";

enum type {
    BIOS = 0,
    SYSTEM = 1,
    BASEBOARD = 2,
    CHASSIS = 3,
    PROCESSOR = 4,
    MEMORY_ARRAY = 16,
    MEMORY_DEVICE = 17,
    MEMORY_RANGE = 19,
    BOOT = 32,
    END = 127,
};

// Values that many fields share.
enum { OTHER = 1, UNKNOWN = 2, NO_HANDLE = 0xffff, NO_ERROR_INFORMATION = 0xfffe };

// A structure is its fields, which are put at the offsets of the specification, and then its
// strings, which the fields refer to by number.
struct builder {
    struct smbios *smbios;
    uint8_t *structure; // the one under way
    uint8_t string_count;
    uint16_t count, largest;
};

// --- structures ----------------------------------------------------------------------------------

static void put_at(uint8_t *place, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        place[i] = (uint8_t)(value >> (8 * i));
}

static uint8_t *take(struct smbios *smbios, size_t length)
{
    CHECK(length <= sizeof(smbios->bytes) - smbios->length);
    smbios->length += (uint32_t)length;
    return memset(smbios->bytes + smbios->length - length, 0, length);
}

static void put(const struct builder *builder, unsigned offset, uint64_t value, unsigned size)
{
    put_at(builder->structure + offset, value, size);
}

static void put_string(struct builder *builder, unsigned offset, const char *string)
{
    size_t size = strlen(string) + 1;
    memcpy(take(builder->smbios, size), string, size);
    builder->structure[offset] = ++builder->string_count;
}

static uint16_t handle_of(enum type type, unsigned index)
{
    return (uint16_t)((unsigned)type << 8 | index);
}

static void begin(struct builder *builder, enum type type, unsigned index, uint8_t length)
{
    builder->structure = take(builder->smbios, length);
    builder->string_count = 0;
    put(builder, 0, type, 1);
    put(builder, 1, length, 1);
    put(builder, 2, handle_of(type, index), 2);
}

// Two zero bytes end a structure.
static void end(struct builder *builder)
{
    take(builder->smbios, builder->string_count == 0 ? 2 : 1);
    uint16_t size =
        (uint16_t)(builder->smbios->bytes + builder->smbios->length - builder->structure);
    builder->largest = size > builder->largest ? size : builder->largest;
    builder->count++;
}

// --- the types -----------------------------------------------------------------------------------

// Linux distrusts the ACPI tables of a BIOS with an old date.
static void add_bios(struct builder *builder)
{
    enum { NO_CHARACTERISTICS = 1 << 3, HAS_ACPI = 1, IS_VIRTUAL_MACHINE = 1 << 4, NONE = 0xffff };
    begin(builder, BIOS, 0, 0x18);
    put_string(builder, 0x04, vendor);
    put_string(builder, 0x05, "direct boot");
    put(builder, 0x06, SMBIOS_ADDRESS >> 4, 2);
    put_string(builder, 0x08, "01/01/2026");
    put(builder, 0x0a, NO_CHARACTERISTICS, 8);
    put(builder, 0x12, HAS_ACPI, 1);
    put(builder, 0x13, IS_VIRTUAL_MACHINE, 1);
    put(builder, 0x14, NONE, 2); // release
    put(builder, 0x16, NONE, 2); // of the embedded controller
    end(builder);
}

// The first three fields of the UUID are little-endian.
static void add_system(struct builder *builder, const uint8_t uuid[HARDWARE_UUID_BYTES])
{
    static const uint8_t order[] = {3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15};
    enum { WOKEN_BY_POWER_SWITCH = 6 };
    TEXT(serial, 40);
    text_add_uuid(&serial, uuid);
    begin(builder, SYSTEM, 0, 0x1b);
    put_string(builder, 0x04, vendor);
    put_string(builder, 0x05, product);
    put_string(builder, 0x07, serial.bytes);
    for (unsigned i = 0; i < HARDWARE_UUID_BYTES; i++)
        put(builder, 0x08 + i, uuid[order[i]], 1);
    put(builder, 0x18, WOKEN_BY_POWER_SWITCH, 1);
    put_string(builder, 0x1a, "Virtual Machine");
    end(builder);
}

static void add_baseboard(struct builder *builder)
{
    enum { IS_HOSTING_BOARD = 1, MOTHERBOARD = 0x0a };
    begin(builder, BASEBOARD, 0, 0x0f);
    put_string(builder, 0x04, vendor);
    put_string(builder, 0x05, product);
    put(builder, 0x09, IS_HOSTING_BOARD, 1);
    put(builder, 0x0b, handle_of(CHASSIS, 0), 2);
    put(builder, 0x0d, MOTHERBOARD, 1);
    end(builder);
}

static void add_chassis(struct builder *builder)
{
    enum { SAFE = 3 };
    begin(builder, CHASSIS, 0, 0x16);
    put_string(builder, 0x04, vendor);
    put(builder, 0x05, OTHER, 1);
    for (unsigned offset = 0x09; offset <= 0x0b; offset++) // boot, power supply, temperature
        put(builder, offset, SAFE, 1);
    put(builder, 0x0c, UNKNOWN, 1); // security
    end(builder);
}

// The model and the speed are left to CPUID: they would be wrong after a migration.
static void add_processor(struct builder *builder, unsigned socket, const struct topology *topology)
{
    enum { CENTRAL = 3, POPULATED_AND_ENABLED = 0x41 };
    enum { HAS_64_BITS = 1 << 2, MULTI_CORE = 1 << 3, HARDWARE_THREADS = 1 << 4 };
    TEXT(name, 16);
    text_add(&name, "CPU %u", socket);
    begin(builder, PROCESSOR, socket, 0x2a);
    put_string(builder, 0x04, name.bytes);
    put(builder, 0x05, CENTRAL, 1);
    put(builder, 0x06, OTHER, 1); // family
    put_string(builder, 0x07, vendor);
    put(builder, 0x18, POPULATED_AND_ENABLED, 1);
    put(builder, 0x19, OTHER, 1);                             // kind of socket
    for (unsigned offset = 0x1a; offset <= 0x1e; offset += 2) // caches
        put(builder, offset, NO_HANDLE, 2);
    put(builder, 0x23, topology->cores, 1);
    put(builder, 0x24, topology->cores, 1); // enabled
    put(builder, 0x25, (uint64_t)topology->cores * topology->threads, 1);
    put(builder, 0x26,
        HAS_64_BITS | (topology->cores > 1 ? MULTI_CORE : 0) |
            (topology->threads > 1 ? HARDWARE_THREADS : 0),
        2);
    put(builder, 0x28, OTHER, 2); // family
    end(builder);
}

static void add_memory_array(struct builder *builder, uint64_t bytes)
{
    enum { SYSTEM_MEMORY = 3, MULTI_BIT_ECC = 6 }; // Windows Server expects error correction
    begin(builder, MEMORY_ARRAY, 0, 0x17);
    put(builder, 0x04, OTHER, 1); // location
    put(builder, 0x05, SYSTEM_MEMORY, 1);
    put(builder, 0x06, MULTI_BIT_ECC, 1);
    put(builder, 0x07, bytes >> 10, 4);
    put(builder, 0x0b, NO_ERROR_INFORMATION, 2);
    put(builder, 0x0d, 1, 2); // devices
    end(builder);
}

static void add_memory_device(struct builder *builder, uint64_t bytes)
{
    enum { UNKNOWN_WIDTH = 0xffff, SIZE_IS_EXTENDED = 0x7fff, DIMM = 9, RAM = 7 };
    uint64_t mib = bytes >> 20;
    begin(builder, MEMORY_DEVICE, 0, 0x28);
    put(builder, 0x04, handle_of(MEMORY_ARRAY, 0), 2);
    put(builder, 0x06, NO_ERROR_INFORMATION, 2);
    put(builder, 0x08, UNKNOWN_WIDTH, 2);
    put(builder, 0x0a, UNKNOWN_WIDTH, 2);
    put(builder, 0x0c, mib < SIZE_IS_EXTENDED ? mib : SIZE_IS_EXTENDED, 2);
    put(builder, 0x0e, DIMM, 1);
    put_string(builder, 0x10, "DIMM 0");
    put(builder, 0x12, RAM, 1);
    put(builder, 0x13, 1 << OTHER, 2); // detail
    put_string(builder, 0x17, vendor);
    put(builder, 0x1c, mib < SIZE_IS_EXTENDED ? 0 : mib, 4);
    end(builder);
}

static void add_memory_range(struct builder *builder, unsigned index,
                             const struct guest_ram_region *region)
{
    begin(builder, MEMORY_RANGE, index, 0x1f);
    put(builder, 0x04, region->address >> 10, 4);
    put(builder, 0x08, (region->address + region->length - 1) >> 10, 4);
    put(builder, 0x0c, handle_of(MEMORY_ARRAY, 0), 2);
    put(builder, 0x0e, 1, 1); // devices in a row
    end(builder);
}

static void add_memory(struct builder *builder, const struct guest_ram *ram)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < ram->region_count; i++)
        bytes += ram->regions[i].length;
    add_memory_array(builder, bytes);
    add_memory_device(builder, bytes);
    for (unsigned i = 0; i < ram->region_count; i++)
        add_memory_range(builder, i, &ram->regions[i]);
}

// --- all of them ---------------------------------------------------------------------------------

static uint8_t checksum(const uint8_t *bytes, size_t length)
{
    uint8_t sum = 0;
    for (size_t i = 0; i < length; i++)
        sum = (uint8_t)(sum - bytes[i]);
    return sum;
}

static void put_anchor(const struct builder *builder)
{
    enum { DMI_AT = 0x10 };
    static const uint8_t head[] = {'_', 'S', 'M', '_', 0, SMBIOS_ANCHOR_BYTES, 2, 8};
    static const uint8_t dmi[] = {'_', 'D', 'M', 'I', '_'};
    uint8_t *anchor = builder->smbios->bytes;
    memcpy(anchor, head, sizeof(head));
    put_at(anchor + 0x08, builder->largest, 2);
    memcpy(anchor + DMI_AT, dmi, sizeof(dmi));
    put_at(anchor + 0x16, builder->smbios->length - SMBIOS_TABLES_AT, 2);
    put_at(anchor + 0x18, SMBIOS_ADDRESS + SMBIOS_TABLES_AT, 4);
    put_at(anchor + 0x1c, builder->count, 2);
    anchor[0x1e] = 0x28; // the version again
    anchor[0x15] = checksum(anchor + DMI_AT, SMBIOS_ANCHOR_BYTES - DMI_AT);
    anchor[0x04] = checksum(anchor, SMBIOS_ANCHOR_BYTES);
}

void smbios_build(struct smbios *smbios, const struct smbios_machine *machine)
{
    const struct topology topology = topology_of(machine->hardware, machine->vcpu_count);
    struct builder builder = {.smbios = smbios};
    smbios->length = 0;
    take(smbios, SMBIOS_TABLES_AT);
    if (!machine->has_firmware)
        add_bios(&builder);
    add_system(&builder, machine->hardware->uuid);
    add_baseboard(&builder);
    add_chassis(&builder);
    for (unsigned socket = 0; socket < topology.sockets; socket++)
        add_processor(&builder, socket, &topology);
    add_memory(&builder, machine->ram);
    begin(&builder, BOOT, 0, 0x0b); // status 0: no errors
    end(&builder);
    begin(&builder, END, 0, 4);
    end(&builder);
    put_anchor(&builder);
}
