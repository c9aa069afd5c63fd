// SPDX-License-Identifier: Apache-2.0
#include "fs/format/lun_identity.h"

#include <string.h>

#include "base/crc32c.h"
#include "fs/format/format.h"

uint32_t lun_identity_of(const char *name)
{
    return crc32c(0, name, strlen(name)) ?: 1;
}

bool lun_identity_is_recorded(const struct geometry *geometry)
{
    return (geometry->feature_compat & FEATURE_COMPAT_LUN_IDENTITY) != 0;
}

bool lun_identity_is_listed(const struct geometry *geometry, uint32_t identity)
{
    le32_t sought = le32_make(identity);
    for (size_t at = 0; at < sizeof(geometry->device_id); at += sizeof(sought)) {
        if (memcmp(geometry->device_id + at, &sought, sizeof(sought)) == 0)
            return lun_identity_is_recorded(geometry);
    }
    return false;
}

void lun_identity_add(struct geometry *geometry, uint32_t identity)
{
    le32_t latest = le32_make(identity);
    uint8_t *list = geometry->device_id;
    if (lun_identity_is_listed(geometry, identity))
        return;
    if (!lun_identity_is_recorded(geometry))
        memset(list, 0, sizeof(geometry->device_id));
    memmove(list + sizeof(latest), list, sizeof(geometry->device_id) - sizeof(latest));
    memcpy(list, &latest, sizeof(latest));
    geometry->feature_compat |= FEATURE_COMPAT_LUN_IDENTITY;
}

void lun_identity_forget(struct geometry *geometry)
{
    geometry->feature_compat &= ~(uint64_t)FEATURE_COMPAT_LUN_IDENTITY;
}
