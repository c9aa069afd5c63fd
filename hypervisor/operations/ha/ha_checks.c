// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/ha_checks.h"

#include <string.h>

#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/vm/program.h"

bool ha_check_enabled(const struct cib *cib, struct text *why)
{
    if (!resources_are_enabled(cib))
        text_fail(why, CODE_HA_OFF, "high availability is not enabled; run `lunvm ha enable`");
    return resources_are_enabled(cib);
}

bool ha_check_located(const struct inventory *inventory, struct text *why)
{
    const char *name = inventory_find_astray(inventory);
    if (name != NULL)
        text_fail(why, CODE_HOST_SILENT,
                  "%s runs on a host that is no node of corosync, or does not run `lunvm "
                  "host listen`; see `lunvm list`",
                  name);
    return name == NULL;
}

static bool check_volume(const char *volume, struct text *why)
{
    static const char *const methods[] = {"reservation", "command", "lease"};
    struct json_object *nodes =
        program_ask((const char *[]){"lunfs", "nodes", volume, "--json", NULL});
    const char *means = json_text_or(nodes, "fenced_by", NULL);
    bool can_fence = false;
    for (size_t i = 0; means != NULL && i < sizeof(methods) / sizeof(methods[0]); i++)
        can_fence = can_fence || strncmp(means, methods[i], strlen(methods[i])) == 0;
    if (!can_fence)
        text_fail(why, CODE_NO_FENCING,
                  "%s has no safe fencing, so the VMs of a failed host could not be restarted; "
                  "mount it in the cluster, from a LUN with persistent reservations or with "
                  "fence=COMMAND (see `lunfs nodes %s`)",
                  volume, volume);
    json_object_put(nodes);
    return can_fence;
}

bool ha_check_fencing(struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (!check_volume(volumes.each[i], why))
            return false;
    }
    return true;
}
