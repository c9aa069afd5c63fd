// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/machine_clock.h"

#include <sys/mman.h>
#include <time.h>

#include "base/check.h"

struct machine_clock *machine_clock_new(void)
{
    void *clock = mmap(NULL, sizeof(struct machine_clock), PROT_READ | PROT_WRITE,
                       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(clock != MAP_FAILED);
    return clock;
}

int64_t machine_clock_zone(const struct hardware *hardware)
{
    if (hardware->clock != HARDWARE_CLOCK_LOCAL)
        return 0;
    struct tm local;
    time_t now = time(NULL);
    tzset();
    return localtime_r(&now, &local) != NULL ? local.tm_gmtoff : 0;
}
