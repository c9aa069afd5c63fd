// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/pattern.h"

#include "base/endian.h"
#include "base/memory.h"

#define MARK "lunfs qualify 1"

struct pattern_disk {
    char mark[16];
    le64_t offset, version;
    le64_t noise[60]; // an array can neither compress nor deduplicate it
};
_Static_assert(sizeof(struct pattern_disk) == PATTERN_BYTES, "one sector");

static void fill_one(struct pattern_disk *unit, uint64_t offset, uint64_t version)
{
    if (version == 0) {
        memset(unit, 0, sizeof(*unit));
        return;
    }
    memcpy(unit->mark, MARK, sizeof(unit->mark));
    unit->offset = le64_make(offset);
    unit->version = le64_make(version);
    uint64_t state = offset ^ version * UINT64_C(0x9e3779b97f4a7c15);
    for (size_t i = 0; i < sizeof(unit->noise) / sizeof(unit->noise[0]); i++) {
        state = (state ^ state >> 29) * UINT64_C(0x9e3779b97f4a7c15) + 1;
        unit->noise[i] = le64_make(state);
    }
}

void pattern_fill(void *buffer, size_t length, uint64_t offset, uint64_t version)
{
    struct pattern_disk *unit = buffer;
    for (size_t at = 0; at < length; at += PATTERN_BYTES)
        fill_one(unit++, offset + at, version);
}

bool pattern_matches(const void *buffer, size_t length, uint64_t offset, uint64_t version)
{
    struct pattern_disk expected;
    for (size_t at = 0; at < length; at += PATTERN_BYTES) {
        fill_one(&expected, offset + at, version);
        if (memcmp((const char *)buffer + at, &expected, PATTERN_BYTES) != 0)
            return false;
    }
    return true;
}

bool pattern_is_at_least(const void *buffer, size_t length, uint64_t offset, uint64_t version)
{
    const struct pattern_disk *unit = buffer;
    for (size_t at = 0; at < length; at += PATTERN_BYTES, unit++) {
        uint64_t found = le64_get(unit->version);
        if (found < version || !pattern_matches(unit, PATTERN_BYTES, offset + at, found))
            return false;
    }
    return true;
}

bool pattern_is_ours(const void *buffer, size_t length)
{
    const struct pattern_disk *unit = buffer;
    for (size_t at = 0; at < length; at += PATTERN_BYTES, unit++) {
        if (memcmp(unit->mark, MARK, sizeof(unit->mark)) != 0 &&
            !memory_is_zero(unit, PATTERN_BYTES))
            return false;
    }
    return true;
}
