// SPDX-License-Identifier: Apache-2.0
// The disk of the ledger guest (writer.h), from which ledger.c proves that the VM never ran
// twice. Each boot takes the next empty region, and appends to it one sector at a time:
//
//   region 0   │ 1 │ 2 │ 3 │ ... │ 57 │          every entry names its boot, and says how many
//   region 1   │ 1 │ 2 │ ...                     entries the region before had at that boot
//
// An earlier instance that writes after a later one has booted leaves more entries than the later
// one counted. Two that boot at once share a region, and mix their names in it.
#pragma once

#include <stdint.h>

enum {
    LEDGER_SECTOR_BYTES = 512,
    LEDGER_REGION_SECTORS = 1 << 15,
    LEDGER_REGIONS = 256, // 4 GiB
    LEDGER_SALT = 0x6c656467,
};

struct ledger_entry {
    uint64_t boot;    // a number that the guest has drawn; not 0
    uint64_t number;  // from 1 on
    uint64_t earlier; // entries of the region before
    uint64_t sum;     // of these and the salt
};
