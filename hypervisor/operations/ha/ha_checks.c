// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/ha_checks.h"

#include "base/json.h"
#include "fs/protocol/reply_states.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/vm/program.h"

bool ha_check_enabled(const struct cib *cib, struct text *why)
{
    if (!resources_are_enabled(cib))
        text_fail(why, CODE_HA_OFF, "high availability is not enabled; run `lunvm ha enable`");
    return resources_are_enabled(cib);
}

bool ha_check_upgraded(const struct cib *cib, struct text *why)
{
    if (!resources_are_derived(cib))
        text_fail(why, CODE_OTHER_RELEASE,
                  "Pacemaker has the configuration of release 0.4.0; upgrade all hosts first");
    return resources_are_derived(cib);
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

static bool check_volume(const char *volume, struct json_object *nodes, struct text *why)
{
    static const char remedy[] = "mount it in the cluster, from a LUN with persistent reservations "
                                 "or with fence=COMMAND";
    const char *unshared = json_text(nodes, "unshared_stack");
    unsigned long long lease_s = reply_slow_lease_s(nodes);
    if (unshared[0] != '\0')
        text_fail(why, CODE_NO_FENCING, "%s has no safe fencing: %s", volume, unshared);
    else if (lease_s > 0)
        text_fail(why, CODE_NO_FENCING,
                  "%s is fenced only by lease, so the VMs of a failed host would stay down for "
                  "%llu minutes; %s (see `lunfs doctor %s`)",
                  volume, (lease_s + 30) / 60, remedy, volume);
    else if (!reply_has_fence_method(nodes, "reservation") &&
             !reply_has_fence_method(nodes, "command") && !reply_has_fence_method(nodes, "lease"))
        text_fail(why, CODE_NO_FENCING,
                  "%s has no safe fencing, so the VMs of a failed host could not be restarted; %s "
                  "(see `lunfs nodes %s`)",
                  volume, remedy, volume);
    else
        return true;
    return false;
}

bool ha_check_fencing(struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        CLEANUP_JSON struct json_object *nodes =
            program_ask((const char *[]){"lunfs", "nodes", volumes.each[i], "--json", NULL});
        if (!check_volume(volumes.each[i], nodes, why))
            return false;
    }
    return true;
}
