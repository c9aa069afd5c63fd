// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/records/record_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "fs/protocol/mount_health.h"

#define MONITOR_LOCK RECORD_RUN "/lock"

bool record_volume_is_usable(const char *volume)
{
    struct mount_health health;
    mount_health_read(volume, &health);
    return health.state == MOUNT_RUNNING;
}

bool record_volumes(struct paths *volumes)
{
    CLEANUP_PATHS struct paths mounted = {.count = 0};
    mount_type_list_volumes(&mounted);
    for (size_t i = 0; i < mounted.count; i++) {
        if (record_volume_is_usable(mounted.each[i]))
            paths_add(volumes, mounted.each[i]);
    }
    paths_sort(volumes);
    return volumes->count == mounted.count;
}

static const char *record_folder_find(const struct paths *volumes, const char *below)
{
    for (size_t i = 0; i < volumes->count; i++) {
        CLEANUP_CLOSE int folder = record_folder_open(volumes->each[i], below, false);
        if (folder >= 0)
            return volumes->each[i];
    }
    return NULL;
}

int record_folder_open_any(const char *below, bool creates)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    bool are_all_usable = record_volumes(&volumes);
    const char *volume = record_folder_find(&volumes, below);
    if (volume != NULL)
        return record_folder_open(volume, below, false);
    if (creates && are_all_usable && volumes.count > 0)
        return record_folder_open(volumes.each[0], below, true);
    errno = are_all_usable && volumes.count > 0 ? ENOENT : ENOTCONN;
    return -1;
}

// --- this host -----------------------------------------------------------------------------------

struct json_object *record_read_own(const char *name, uint64_t age_ms_max)
{
    CLEANUP_CLOSE int folder = open(RECORD_RUN, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_JSON struct json_object *record = folder >= 0 ? record_read(folder, name) : NULL;
    return clock_now_ms(CLOCK_BOOTTIME) - json_number(record, "uptime_ms") <= age_ms_max
               ? json_object_get(record)
               : NULL;
}

bool record_write_own(const char *name, struct json_object *record)
{
    CLEANUP_CLOSE int folder = open(RECORD_RUN, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    json_add_number(record, "uptime_ms", clock_now_ms(CLOCK_BOOTTIME));
    return folder >= 0 && record_write_volatile(folder, name, record);
}

bool record_lock_own(void)
{
    mkdir(RECORD_RUN, S_IRWXU);
    int lock = open(MONITOR_LOCK, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    return lock >= 0 && fcntl(lock, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0;
}

bool record_has_monitor(void)
{
    struct flock whole = {.l_type = F_RDLCK};
    CLEANUP_CLOSE int lock = open(MONITOR_LOCK, O_RDONLY | O_CLOEXEC);
    return lock >= 0 && fcntl(lock, F_OFD_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
}
