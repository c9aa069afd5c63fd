// SPDX-License-Identifier: Apache-2.0
#include "tests/combinations/model.h"

#include <stddef.h>
#include <stdio.h>

enum { WORDS = SECTOR_BYTES / sizeof(uint64_t) };

static uint64_t word_of(unsigned file, unsigned sector, uint32_t version)
{
    return (uint64_t)version << 32 | file << 24 | sector;
}

uint32_t model_begin_write(struct model *model, struct range range, uint64_t *data)
{
    uint32_t version = atomic_fetch_add(&model->version, 1) + 1;
    for (unsigned i = 0; i < range.count; i++) {
        struct sector *sector = &model->sectors[range.file][range.first + i];
        sector->attempted = version;
        if (data == NULL)
            sector->zeroed = version;
        for (size_t word = 0; data != NULL && word < WORDS; word++)
            data[(size_t)i * WORDS + word] = word_of(range.file, range.first + i, version);
    }
    return version;
}

void model_acknowledge(struct model *model, struct range range, uint32_t version)
{
    for (unsigned i = 0; i < range.count; i++)
        model->sectors[range.file][range.first + i].acknowledged = version;
}

void model_begin_read(const struct model *model, struct range range, uint32_t *oldest)
{
    for (unsigned i = 0; i < range.count; i++)
        oldest[i] = model->sectors[range.file][range.first + i].acknowledged;
}

bool model_verify(const struct model *model, struct range range, const uint32_t *oldest,
                  const uint64_t *data)
{
    for (unsigned i = 0; i < range.count; i++) {
        unsigned number = range.first + i;
        const struct sector *sector = &model->sectors[range.file][number];
        uint32_t newest = sector->attempted, zeroed = sector->zeroed;
        for (size_t word = 0; word < WORDS; word++) {
            uint64_t found = data[(size_t)i * WORDS + word];
            uint32_t version = found == 0 ? zeroed : (uint32_t)(found >> 32);
            bool is_in_place = found == 0 || found == word_of(range.file, number, version);
            if (is_in_place && version >= oldest[i] && version <= newest)
                continue;
            fprintf(stderr,
                    "file %u, sector %u, word %zu is %016llx: version %u, wanted %u to %u "
                    "(zeroed by %u)\n",
                    range.file, number, word, (unsigned long long)found, version, oldest[i], newest,
                    zeroed);
            return false;
        }
    }
    return true;
}

// A sector that was being stored into when the snapshot was made holds two versions.
void model_revert(struct model *model, unsigned file, const uint64_t *data)
{
    for (size_t number = 0; number < SECTORS; number++) {
        uint32_t oldest = UINT32_MAX, newest = 0;
        for (size_t word = 0; word < WORDS; word++) {
            uint32_t version = (uint32_t)(data[number * WORDS + word] >> 32);
            oldest = version < oldest ? version : oldest;
            newest = version > newest ? version : newest;
        }
        struct sector *sector = &model->sectors[file][number];
        sector->acknowledged = oldest;
        sector->attempted = newest;
        sector->zeroed = 0;
    }
}
