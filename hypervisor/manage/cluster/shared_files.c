// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/shared_files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/vm/vm.h"

#define MAINTENANCE ".lunvm/maintenance"

enum { MARK_MODE = 0644 };

void shared_volumes(struct paths *volumes)
{
    mount_type_list_volumes(volumes);
    paths_sort(volumes);
}

static bool has_volume(const struct paths *volumes, struct text *why)
{
    if (volumes->count == 0)
        text_fail(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
    return volumes->count > 0;
}

// --- maintenance ---------------------------------------------------------------------------------

static bool mark(const char *volume, const char *host, bool is_in)
{
    CLEANUP_CLOSE int folder = path_named_open_folder(volume, MAINTENANCE, is_in);
    if (folder < 0)
        return errno == EROFS || (!is_in && errno == ENOENT);
    if (!is_in)
        return unlinkat(folder, host, 0) == 0 ? fsync(folder) == 0 : errno == ENOENT;
    CLEANUP_CLOSE int file = path_beneath_open(folder, host, O_WRONLY | O_CREAT, MARK_MODE);
    return file >= 0 && fsync(folder) == 0;
}

bool maintenance_set(const char *host, bool is_in, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (!mark(volumes.each[i], host, is_in)) {
            text_fail(why, code_of_errno(errno),
                      "cannot record the mode in %s/" MAINTENANCE "/%s: %s", volumes.each[i], host,
                      path_beneath_error_text(-errno));
            return false;
        }
    }
    return has_volume(&volumes, why);
}

bool maintenance_is_set(const char *host)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        CLEANUP_CLOSE int folder = path_named_open_folder(volumes.each[i], MAINTENANCE, false);
        if (folder >= 0 && faccessat(folder, host, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
            return true;
    }
    return false;
}

bool maintenance_admits(const struct vm *vm, struct text *why)
{
    static struct nodes nodes;
    char volume[PATH_MAX];
    TEXT(ignored, 1); // without corosync, this host counts as not in maintenance mode
    if (!cpu_volume_of(vm->directory, volume))
        return true;
    CLEANUP_CLOSE int folder = path_named_open_folder(volume, MAINTENANCE, false);
    if (folder < 0 || !nodes_read(&nodes, &ignored))
        return true;
    const char *host = nodes.each[nodes.own].name;
    if (faccessat(folder, host, F_OK, AT_SYMLINK_NOFOLLOW) != 0)
        return true;
    text_fail(
        why, CODE_HOST_CLOSED,
        "%s is in maintenance mode; use another host, or run `lunvm host maintenance leave %s`",
        host, host);
    return false;
}
