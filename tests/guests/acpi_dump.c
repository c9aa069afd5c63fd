// SPDX-License-Identifier: Apache-2.0
// Writes each ACPI table of a VM to SIGNATURE.dat in the current directory.
// usage: acpi-dump pc|direct LEVEL VCPUS none|vga
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/boot/acpi.h"

static void write_table(const uint8_t *table, size_t length)
{
    TEXT(name, 16);
    text_add(&name, "%.4s.dat", (const char *)table);
    FILE *file = fopen(name.bytes, "wb");
    CHECK(file != NULL && fwrite(table, 1, length, file) == length && fclose(file) == 0);
}

int main(int argc, char **argv)
{
    static struct acpi_tables tables;
    CHECK(argc == 5);
    const struct acpi_machine machine = {
        .is_pc = strcmp(argv[1], "pc") == 0,
        .vcpu_count = (unsigned)strtoul(argv[3], NULL, 10),
        .low_memory_bytes = 1U << 30,
        .hardware = {.level = (unsigned)strtoul(argv[2], NULL, 10),
                     .display = strcmp(argv[4], "vga") == 0 ? HARDWARE_DISPLAY_VGA
                                                            : HARDWARE_DISPLAY_NONE},
    };
    acpi_build(&tables, &machine);
    acpi_place(&tables, ACPI_ADDRESS);
    for (unsigned i = 0; i < tables.sum_count; i++) {
        if (tables.sums[i].first >= ACPI_ROOT_BYTES)
            write_table(tables.bytes + tables.sums[i].first, tables.sums[i].length);
    }
    return 0;
}
