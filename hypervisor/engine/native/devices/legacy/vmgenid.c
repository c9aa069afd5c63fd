// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/legacy/vmgenid.h"

#include <errno.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"

uint8_t vmgenid_read(void *nothing, uint16_t port)
{
    uint8_t byte;
    (void)nothing, (void)port;
    CHECK(TEMP_FAILURE_RETRY(getrandom(&byte, 1, 0)) == 1);
    return byte;
}

void vmgenid_write(void *nothing, uint16_t port, uint8_t value)
{
    (void)nothing, (void)port, (void)value;
}
