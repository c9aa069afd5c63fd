// SPDX-License-Identifier: Apache-2.0
#include "vhd/image_uuid.h"

#include <sys/random.h>

#include "base/check.h"

void vhd_uuid_new(uint8_t uuid[16])
{
    CHECK(getrandom(uuid, 16, 0) == 16); // so few bytes never come short
    uuid[6] = (uint8_t)((uuid[6] & 0x0f) | 0x40);
    uuid[8] = (uint8_t)((uuid[8] & 0x3f) | 0x80);
}
