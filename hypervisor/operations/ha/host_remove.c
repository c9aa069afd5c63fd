// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/host_remove.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/host/cpu_baseline.h"

// A VM that is allowed only there would stay off without a word.
static bool check_rules(const struct cib *cib, const char *const *names, int count,
                        struct text *why)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    uint64_t leaving = 0, staying = 0;
    ha_plan_init(&plan, cib);
    for (int i = 0; i < count; i++) {
        int host = ha_plan_find_host(&plan, names[i]);
        leaving |= host != MODEL_NOWHERE ? model_host_bit(host) : 0;
    }
    for (int host = 0; host < plan.model.host_count; host++)
        staying |= model_host_bit(host) & ~leaving;
    for (size_t vm = 0; vm < plan.model.vm_count; vm++) {
        uint64_t allowed = ~plan.model.vms[vm].banned_hosts;
        if ((allowed & staying) == 0 && (allowed & leaving) != 0)
            return failure(
                why, CODE_RULE, "%s may run only on %s%s; change that with `lunvm ha set --hosts`",
                plan.model.vms[vm].name, plan.model.hosts[__builtin_ctzll(allowed & leaving)].name,
                __builtin_popcountll(allowed & leaving) > 1 ? " and others that leave" : "");
    }
    return true;
}

static bool leave_pacemaker(const struct cib *cib, const char *name, struct text *why)
{
    return check_rules(cib, &name, 1, why) &&
           command_run((const char *[]){"crm_node", "--force", "--remove", name, NULL}, NULL, NULL,
                       why) &&
           ha_update(NULL, NULL, why);
}

// Sets `*was_known` if a volume had a record of its CPU.
static bool forget_cpu(const char *name, bool *was_known, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        TEXT(problem, PATH_MAX);
        if (cpu_volume_forget(volumes.each[i], name, &problem))
            *was_known = true;
        else if (problem.code != CODE_NO_HOST)
            return failure(why, problem.code, "%s", problem.bytes);
    }
    return true;
}

static bool forget(const char *name, bool *was_known, struct text *why)
{
    bool is_in_maintenance = maintenance_is_set(name);
    *was_known |= is_in_maintenance;
    return (!is_in_maintenance || maintenance_set(name, false, why)) &&
           forget_cpu(name, was_known, why);
}

bool host_remove_check(const char *const *names, int count, struct text *why)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    return cib_read_if_running(&cib, why) &&
           (cib.root == NULL || check_rules(&cib, names, count, why));
}

bool host_remove_is_online(const char *name)
{
    CLEANUP_FREE struct nodes *nodes = memory_new(sizeof(*nodes));
    struct members members;
    TEXT(why, NODE_TEXT_BYTES);
    members_read(&members);
    // A host that is taken for offline is not emptied, and lunfs then refuses to remove it.
    unsigned index = nodes_read(nodes, &why) ? nodes_find_host(nodes, name) : NODES_MAX;
    return index < NODES_MAX && (members.online >> index & 1) != 0;
}

bool host_remove_records(const char *name, struct text *why)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    bool was_known = false;
    return forget(name, &was_known, why) && cib_read_if_running(&cib, why) &&
           (cib.root == NULL || !resources_are_enabled(&cib) || ha_update(NULL, NULL, why));
}

bool host_remove(const char *name, struct text *why)
{
    CLEANUP_FREE struct nodes *nodes = memory_new(sizeof(*nodes));
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (!nodes_read(nodes, why) || !cib_read_if_running(&cib, why))
        return failure_or(why, CODE_HOST_STEP);
    if (nodes_find_host(nodes, name) != NODES_MAX)
        return failure(
            why, CODE_HOST_STEP,
            "%s is still in corosync's node list; use `lunvm cluster remove`, or the tools of "
            "the program that manages corosync",
            name);
    if (*name == '\0' || *name == '.' || strchr(name, '/') != NULL)
        return failure(why, CODE_USAGE, "invalid host name '%s'", name);
    bool is_in_pacemaker = cib.root != NULL && cib_find_node(&cib, name) != NULL;
    if (is_in_pacemaker && !leave_pacemaker(&cib, name, why))
        return failure_or(why, CODE_HOST_STEP);
    bool was_known = is_in_pacemaker;
    if (!forget(name, &was_known, why))
        return failure_or(why, CODE_HOST_STEP);
    return was_known || failure(why, CODE_NO_HOST, "%s: no such host is known", name);
}
