// SPDX-License-Identifier: Apache-2.0
// The ledger guest writes the ledger of ledger.h. It prints "acked REGION NAME COUNT" on the serial
// port after each flushed entry, and "error: ..." when it gives up. It exists as a ROM
// (ledger_rom.c) and as a program for Linux (ledger_linux.c); each supplies the functions from
// writer_read on, and prints "started" first.
#pragma once

#include "tests/ha/guest/ledger.h"

// `boot` is a random number.
_Noreturn void writer_run(uint32_t boot);
// That this boot writes to.
uint64_t writer_get_region(void);
void writer_print_number(const char *before, uint64_t number);

// Of LEDGER_SECTOR_BYTES, aligned to that. A write is flushed.
void writer_read(uint64_t position, void *sector);
void writer_write(uint64_t position, const void *sector);
void writer_print(const char *text);
// The pause after an entry, in which the guest obeys its keys.
void writer_rest(void);
_Noreturn void writer_hang(void);
