// SPDX-License-Identifier: Apache-2.0
#include "fsck/rescue/found_volume.h"

#include <string.h>

struct found_volume *found_volumes_note(struct found_volumes *found, const uint8_t format_id[16],
                                        uint64_t block)
{
    size_t i = 0;
    while (i < found->count && memcmp(found->volumes[i].geometry.format_id, format_id, 16) != 0)
        i++;
    if (i == FOUND_VOLUMES_MAX) {
        found->has_more = true;
        return NULL;
    }
    struct found_volume *volume = &found->volumes[i];
    if (i == found->count) {
        *volume = (struct found_volume){.lowest_block = block};
        memcpy(volume->geometry.format_id, format_id, 16);
        found->count++;
    }
    if (block < volume->lowest_block)
        volume->lowest_block = block;
    return volume;
}

static bool has_replaced(const struct found_volume *a, const struct found_volume *b)
{
    if (a->lowest_block > b->geometry.ag_base_block)
        return false;
    if (a->has_first_group && a->geometry.ag_base_block == b->geometry.ag_base_block)
        return true;
    return a->geometry.created_ns > b->geometry.created_ns; // 0 if it is not known
}

static bool has_replaced_all(const struct found_volumes *found, const struct found_volume *volume)
{
    for (size_t i = 0; i < found->count; i++) {
        const struct found_volume *other = &found->volumes[i];
        if (other != volume && (!has_replaced(volume, other) || has_replaced(other, volume)))
            return false;
    }
    return true;
}

const struct found_volume *found_volumes_choose(const struct found_volumes *found)
{
    for (size_t i = 0; i < found->count && !found->has_more; i++) {
        if (has_replaced_all(found, &found->volumes[i]))
            return &found->volumes[i];
    }
    return NULL;
}
