// SPDX-License-Identifier: Apache-2.0
#include "tests/ha/guest/writer.h"

enum { DECIMAL = 10 };

static _Alignas(LEDGER_SECTOR_BYTES) union {
    struct ledger_entry entry;
    uint8_t bytes[LEDGER_SECTOR_BYTES];
} sector;
static uint64_t region;

uint64_t writer_get_region(void)
{
    return region;
}

void writer_print_number(const char *before, uint64_t number)
{
    uint64_t place = 1;
    writer_print(before);
    while (number / place >= DECIMAL)
        place *= DECIMAL;
    for (; place > 0; place /= DECIMAL)
        writer_print((const char[]){(char)('0' + number / place % DECIMAL), '\0'});
}

// Of `limit` sectors, `stride` apart, a prefix is in use.
static uint64_t count_used(uint64_t first, uint64_t stride, uint64_t limit)
{
    uint64_t used = 0;
    while (used < limit) {
        uint64_t middle = (used + limit) / 2;
        writer_read(first + middle * stride, &sector);
        if (sector.entry.boot != 0)
            used = middle + 1;
        else
            limit = middle;
    }
    return used;
}

void writer_run(uint32_t boot)
{
    region = count_used(0, LEDGER_REGION_SECTORS, LEDGER_REGIONS);
    uint64_t first = region * LEDGER_REGION_SECTORS, name = boot | 1;
    uint64_t earlier =
        region > 0 ? count_used(first - LEDGER_REGION_SECTORS, 1, LEDGER_REGION_SECTORS) : 0;
    for (uint64_t number = 1; number <= LEDGER_REGION_SECTORS; number++) {
        sector.entry =
            (struct ledger_entry){name, number, earlier, name + number + earlier + LEDGER_SALT};
        writer_write(first + number - 1, &sector);
        writer_print_number("acked ", region);
        writer_print_number(" ", name);
        writer_print_number(" ", number);
        writer_print("\n");
        writer_rest();
    }
    writer_print("error: the region is full\n");
    writer_hang();
}
