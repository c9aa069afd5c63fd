// SPDX-License-Identifier: Apache-2.0
// Files that go into the guest's memory before it runs: kernels, an initrd, firmware.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct guest_ram;
struct text;

struct boot_file {
    const char *path;
    int file;
    uint64_t bytes;
};

// All that return false add one sentence to `why`.
bool boot_file_open(struct boot_file *file, const char *path, struct text *why);
void boot_file_close(struct boot_file *file);
bool boot_file_read(const struct boot_file *file, uint64_t offset, void *bytes, size_t length,
                    struct text *why);

// Where an initrd is; length 0: there is none.
struct boot_initrd {
    uint64_t address, length;
};

// Puts it at the end of the low memory, between `first` and `end`. `path` NULL: none is wanted.
bool boot_file_load_initrd(const char *path, const struct guest_ram *ram, uint64_t first,
                           uint64_t end, struct boot_initrd *initrd, struct text *why);
