// SPDX-License-Identifier: Apache-2.0
// What a guest may find on its disk: for each sector the version that the last flush promised, and
// those that were written since.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

enum { IMAGE_MODEL_WRITES_MAX = 512 };

struct image_model {
    uint64_t sector_count; // of 512 bytes
    uint64_t sector_count_max;
    uint32_t *durable; // version by sector, also of those behind the end; 0: zeroes
    uint32_t version;  // the newest
    struct image_model_write {
        uint64_t first, count;
        uint32_t version;             // 0: zeroes
    } writes[IMAGE_MODEL_WRITES_MAX]; // since the last flush
    unsigned write_count;
};

void image_model_init(struct image_model *model, uint64_t sector_count, uint64_t sector_count_max);
void image_model_deinit(struct image_model *model);

// Before the guest writes; `bytes` gets what it writes, unless that is zeroes.
void image_model_write(struct image_model *model, uint64_t first, uint64_t count, bool is_zero,
                       uint8_t *bytes);
void image_model_flush(struct image_model *model); // after the guest's flush
// After the disk has got another size; nothing was written since the last flush.
void image_model_resize(struct image_model *model, uint64_t sector_count);
// Whether the first `count` sectors of the disk may hold this; else `what` says what is wrong.
bool image_model_accepts(const struct image_model *model, const uint8_t *disk, uint64_t count,
                         struct text *what);
// After a crash: this is what is there, from now on for good.
void image_model_settle(struct image_model *model, const uint8_t *disk);
// Sectors that are marked hold what `bytes` has for them.
void image_model_adopt(struct image_model *model, uint64_t first, uint64_t count,
                       const uint8_t *marks, const uint8_t *bytes);
