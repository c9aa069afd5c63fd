// SPDX-License-Identifier: Apache-2.0
// Which volume of this cluster takes the place of each lost one.
#include <stdlib.h>
#include <string.h>

#include "base/host/mount_type.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/recovery/steps.h"

static bool add_wish(struct recovery *recovery, const char *wish, struct text *why)
{
    char from[PATH_MAX] = "", to[PATH_MAX];
    const char *sign = strchr(wish, '='), *mount = sign != NULL ? sign + 1 : wish;
    if (sign != NULL && sign - wish < PATH_MAX)
        text_copy(from, (size_t)(sign - wish) + 1, wish);
    for (size_t end = strlen(from); end > 1 && from[end - 1] == '/';)
        from[--end] = '\0';
    if (realpath(mount, to) == NULL || !paths_have(&recovery->mounted, to)) {
        text_fail(why, CODE_NO_VOLUME, "%s is not the mount point of a lunfs volume", mount);
        return false;
    }
    if ((sign != NULL && *from != '/') || paths_have(&recovery->from, from)) {
        text_fail(why, CODE_SETTING, "invalid or repeated --volume '%s' (example: /vm2=/vm)", wish);
        return false;
    }
    bool is_known = sign == NULL || recovery->manifest.settings == NULL ||
                    paths_have(&recovery->manifest.volumes, from);
    for (size_t i = 0; i < recovery->manifest.vms.count; i++)
        is_known |= path_is_within(job_vm_at(&recovery->manifest.vms, i)->directory, from);
    if (!is_known)
        text_fail(why, CODE_SETTING, "the lost cluster had no volume %s", from);
    paths_add(&recovery->from, from);
    paths_add(&recovery->to, to);
    return is_known;
}

bool recovery_read_volumes(struct recovery *recovery, struct text *why)
{
    mount_type_list_volumes(&recovery->mounted);
    for (size_t i = 0; i < recovery->wish->volumes.count; i++) {
        if (!add_wish(recovery, recovery->wish->volumes.each[i], why))
            return false;
    }
    return true;
}

static const char *find_target(const struct recovery *recovery, const char *volume)
{
    const char *fallback = recovery->mounted.count == 1 ? recovery->mounted.each[0] : NULL;
    for (size_t i = 0; i < recovery->from.count; i++) {
        if (strcmp(recovery->from.each[i], volume) == 0)
            return recovery->to.each[i];
        if (recovery->from.each[i][0] == '\0')
            fallback = recovery->to.each[i];
    }
    return paths_have(&recovery->mounted, volume) ? volume : fallback;
}

// "" if it is not known.
static const char *find_volume(const struct recovery *recovery, const char *former)
{
    const char *named = paths_find_holder(&recovery->from, former) ?: "";
    const char *known = paths_find_holder(&recovery->manifest.volumes, former)
                            ?: paths_find_holder(&recovery->mounted, former);
    return known != NULL && strlen(known) > strlen(named) ? known : named;
}

// A place is not as well guarded as a volume, so its paths must not lead out of one, nor into its
// hidden folders.
bool recovery_map(const struct recovery *recovery, const char *former, char path[PATH_MAX],
                  struct text *why)
{
    const char *volume = find_volume(recovery, former), *target = find_target(recovery, volume);
    struct text out;
    if (target == NULL) {
        text_fail(why, CODE_NO_VOLUME,
                  "the volume of %s is not mounted; mount it, or name another with --volume",
                  former);
        return false;
    }
    text_init(&out, path, PATH_MAX);
    if (*volume != '\0')
        text_add(&out, "%s%s", target, former + strlen(volume));
    else
        text_add(&out, "%s/vms/%s", target, basename(former));
    if (!out.truncated && strstr(path + strlen(target), "/.") == NULL && *basename(path) != '\0')
        return true;
    text_fail(why, CODE_BACKUP, "the place names the invalid directory '%s'", former);
    return false;
}
