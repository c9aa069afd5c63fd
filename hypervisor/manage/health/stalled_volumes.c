// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/health/stalled_volumes.h"

#include <errno.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>

#include "base/host/mount_type.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"

void stalled_volumes_find(struct stalled_volumes *stalled)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    *stalled = (struct stalled_volumes){.mounts.count = 0};
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        paths_add(health.is_fully_responsive ? &stalled->others : &stalled->mounts,
                  volumes.each[i]);
        if (!health.is_fully_responsive)
            paths_add(&stalled->reasons, health.state == MOUNT_DEAD ? "its daemon has ended"
                                         : *health.reason != '\0'
                                             ? health.reason
                                             : "a host or the LUN does not respond");
    }
}

void stalled_volumes_deinit(struct stalled_volumes *stalled)
{
    paths_deinit(&stalled->mounts);
    paths_deinit(&stalled->reasons);
    paths_deinit(&stalled->others);
}

static bool fail(struct text *why, const char *mount)
{
    text_add(why, "cannot leave out %s: %s", mount, strerror(errno));
    return false;
}

// A volume that is mounted twice is listed again, at its second place, once the first is gone.
bool stalled_volumes_hide(const struct stalled_volumes *stalled, struct text *why)
{
    // systemd shares all mounts, so without MS_SLAVE the host would lose the volumes too.
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0)
        return fail(why, stalled->mounts.each[0]);
    for (;;) {
        CLEANUP_PATHS struct paths volumes = {.count = 0};
        size_t i = 0;
        mount_type_list_volumes(&volumes);
        while (i < volumes.count && paths_have(&stalled->others, volumes.each[i]))
            i++;
        if (i == volumes.count)
            return true;
        if (umount2(volumes.each[i], MNT_DETACH | UMOUNT_NOFOLLOW) != 0)
            return fail(why, volumes.each[i]);
    }
}
