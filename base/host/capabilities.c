// SPDX-License-Identifier: Apache-2.0
#include "base/host/capabilities.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/cleanup.h"

enum { CAPABILITIES = 64 };

// What it does not have, in a container perhaps, it does not get.
int capabilities_keep(uint64_t kept)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[2];
    for (unsigned capability = 0; capability < CAPABILITIES; capability++) {
        if ((kept >> capability & 1) == 0)
            prctl(PR_CAPBSET_DROP, capability, 0, 0, 0); // EINVAL behind the kernel's last one
    }
    if (syscall(SYS_capget, &header, sets) != 0)
        return -errno;
    for (unsigned i = 0; i < 2; i++) {
        sets[i].permitted &= (uint32_t)(kept >> 32 * i);
        sets[i].effective = sets[i].permitted;
        sets[i].inheritable = 0;
    }
    return syscall(SYS_capset, &header, sets) == 0 ? 0 : -errno;
}

bool capabilities_is_real_root(void)
{
    char map[64] = "";
    CLEANUP_CLOSE int file = open("/proc/self/uid_map", O_RDONLY | O_CLOEXEC);
    bool is_known = file >= 0 && read(file, map, sizeof(map) - 1) > 0;
    return geteuid() == 0 && (!is_known || strstr(map, " 4294967295\n") != NULL);
}
