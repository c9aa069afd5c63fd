// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/image/image_model.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"

enum { SECTOR_BYTES = 512, WORDS = SECTOR_BYTES / 8, VERSION_NONE = UINT32_MAX };

// Each word of a sector names the sector and the version.
static uint64_t word_for(uint64_t sector, uint32_t version)
{
    return version == 0 ? 0 : sector << 32 | version;
}

// VERSION_NONE: no guest has ever written this here.
static uint32_t version_of(const uint8_t *bytes, uint64_t sector)
{
    uint64_t words[WORDS];
    memcpy(words, bytes, sizeof(words));
    uint32_t version = (uint32_t)words[0];
    for (unsigned i = 0; i < WORDS; i++)
        if (words[i] != word_for(sector, version))
            return VERSION_NONE;
    return version;
}

void image_model_init(struct image_model *model, uint64_t sector_count, uint64_t sector_count_max)
{
    *model =
        (struct image_model){.sector_count = sector_count, .sector_count_max = sector_count_max};
    model->durable = memory_new(sector_count_max * sizeof(*model->durable));
}

void image_model_resize(struct image_model *model, uint64_t sector_count)
{
    CHECK(model->write_count == 0 && sector_count <= model->sector_count_max);
    for (uint64_t i = sector_count; i < model->sector_count; i++)
        model->durable[i] = 0; // should the disk grow again
    model->sector_count = sector_count;
}

void image_model_deinit(struct image_model *model)
{
    free(model->durable);
}

void image_model_write(struct image_model *model, uint64_t first, uint64_t count, bool is_zero,
                       uint8_t *bytes)
{
    CHECK(model->write_count < IMAGE_MODEL_WRITES_MAX);
    uint32_t version = is_zero ? 0 : ++model->version;
    model->writes[model->write_count++] = (struct image_model_write){first, count, version};
    for (uint64_t i = 0; i < count && !is_zero; i++) {
        uint64_t word = word_for(first + i, version);
        for (unsigned k = 0; k < WORDS; k++)
            memcpy(bytes + i * SECTOR_BYTES + k * 8, &word, 8);
    }
}

void image_model_flush(struct image_model *model)
{
    for (unsigned i = 0; i < model->write_count; i++) {
        const struct image_model_write *write = &model->writes[i];
        for (uint64_t k = 0; k < write->count; k++)
            model->durable[write->first + k] = write->version;
    }
    model->write_count = 0;
}

static bool is_allowed(const struct image_model *model, uint64_t sector, uint32_t version)
{
    if (version == model->durable[sector])
        return true;
    for (unsigned i = 0; i < model->write_count; i++) {
        const struct image_model_write *write = &model->writes[i];
        if (write->version == version && sector >= write->first &&
            sector - write->first < write->count)
            return true;
    }
    return false;
}

bool image_model_accepts(const struct image_model *model, const uint8_t *disk, uint64_t count,
                         struct text *what)
{
    for (uint64_t i = 0; i < count; i++) {
        uint32_t version = version_of(disk + i * SECTOR_BYTES, i);
        if (version != VERSION_NONE && is_allowed(model, i, version))
            continue;
        text_add(what, "sector %llu holds ", (unsigned long long)i);
        if (version == VERSION_NONE)
            text_add(what, "what nobody wrote there");
        else
            text_add(what, "version %u", version);
        text_add(what, "; version %u was flushed", model->durable[i]);
        return false;
    }
    return true;
}

void image_model_settle(struct image_model *model, const uint8_t *disk)
{
    for (uint64_t i = 0; i < model->sector_count; i++)
        model->durable[i] = version_of(disk + i * SECTOR_BYTES, i);
    model->write_count = 0;
}

void image_model_adopt(struct image_model *model, uint64_t first, uint64_t count,
                       const uint8_t *marks, const uint8_t *bytes)
{
    for (uint64_t i = 0; i < count; i++)
        if (marks[i])
            model->durable[first + i] = version_of(bytes + i * SECTOR_BYTES, first + i);
}
