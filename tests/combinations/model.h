// SPDX-License-Identifier: Apache-2.0
// What the files may hold while many threads use them at once. Each sector has one writer, and each
// 8-byte word names its file, its sector and the version of the write. A reader must find a version
// that is no older than the last one acknowledged when it began, and no newer than the last one
// attempted when it ended. A write that failed may or may not have taken effect.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { FILES = 3, SECTOR_BYTES = 512, SECTORS = 16384, FILE_BYTES = SECTORS * SECTOR_BYTES };

struct range {
    unsigned file, first, count; // in sectors
};

struct sector {
    _Atomic uint32_t acknowledged, attempted;
    _Atomic uint32_t zeroed; // the last version that was all zeros
};

// Zeroed memory describes files of zeros.
struct model {
    _Atomic uint32_t version;
    struct sector sectors[FILES][SECTORS];
};

// Before a write: its version. `data` gets the bytes; NULL: the range becomes zeros.
uint32_t model_begin_write(struct model *model, struct range range, uint64_t *data);
void model_acknowledge(struct model *model, struct range range, uint32_t version);

// Before a read: `oldest` gets one number for each sector of the range.
void model_begin_read(const struct model *model, struct range range, uint32_t *oldest);
// False, with the first wrong word on stderr.
bool model_verify(const struct model *model, struct range range, const uint32_t *oldest,
                  const uint64_t *data);

// The whole file has gone back to this content, which was verified earlier. Nobody else uses it.
void model_revert(struct model *model, unsigned file, const uint64_t *data);
