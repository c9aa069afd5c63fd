// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/overcommit_change.h"

#include "hypervisor/errors/failure.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/memory/overcommit.h"
#include "hypervisor/operations/ha/ha_checks.h"
#include "hypervisor/operations/power/host_steps.h"

enum { WHY_BYTES = 2048 };

static void publish(struct cib *cib, void *percent)
{
    if (resources_are_derived(cib))
        resources_set_overcommit(cib, *(uint64_t *)percent);
}

bool overcommit_follow(struct text *why)
{
    CLEANUP_CIB struct cib options = {.root = NULL};
    uint64_t percent;
    TEXT(problem, WHY_BYTES);
    if (!overcommit_refresh(&percent, why))
        return false;
    if (!cib_read_excerpt(&options, "", NULL, &problem))
        return problem.code == CODE_NO_PACEMAKER || failure(why, problem.code, "%s", problem.bytes);
    return !resources_are_derived(&options) || resources_get_overcommit(&options) == percent ||
           ha_update(publish, &percent, why);
}

bool overcommit_change(uint64_t percent, const struct remarks *remarks, struct text *why)
{
    static struct nodes nodes;
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(problem, WHY_BYTES);
    if (!nodes_read(&nodes, why) || !cib_read_if_running(&cib, why) ||
        (resources_are_enabled(&cib) && !ha_check_upgraded(&cib, why)) ||
        !overcommit_store(percent, why) || !overcommit_follow(why))
        return failure_or(why, CODE_SETTINGS);
    if (!host_step_run_everywhere("overcommit", "", &problem))
        remark_problem(remarks, "not every host uses the ratio yet: %s", problem.bytes);
    return true;
}
