// SPDX-License-Identifier: Apache-2.0
// lunvm host remove: deletes what Pacemaker and the volumes remember of a host that has left.
#include <string.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/tool/ha/ha_commands.h"

// A VM that is allowed only there would stay off without a word.
static bool check_rules(const struct cib *cib, const char *name, struct text *why)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    ha_plan_init(&plan, cib);
    int host = ha_plan_find_host(&plan, name);
    for (size_t vm = 0; vm < plan.model.vm_count; vm++) {
        uint64_t allowed = ~plan.model.vms[vm].banned_hosts;
        bool has_other = false;
        for (int other = 0; other < plan.model.host_count; other++)
            has_other = has_other || (other != host && (allowed & model_host_bit(other)) != 0);
        if (has_other || (allowed & model_host_bit(host)) == 0)
            continue;
        text_fail(why, CODE_RULE, "%s may run only on %s; change that with `lunvm ha set --hosts`",
                  plan.model.vms[vm].name, name);
        return false;
    }
    return true;
}

static bool leave_pacemaker(const struct cib *cib, const char *name, struct text *why)
{
    return check_rules(cib, name, why) &&
           command_run((const char *[]){"crm_node", "--force", "--remove", name, NULL}, NULL, NULL,
                       why) &&
           ha_update(NULL, NULL, why);
}

// Returns whether a volume had a record of its CPU.
static bool forget_cpu(const char *name)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    bool was_known = false;
    TEXT(ignored, 1);
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++)
        was_known = cpu_volume_forget(volumes.each[i], name, &ignored) || was_known;
    return was_known;
}

static int run_host_remove(const struct cli_call *call)
{
    static struct nodes nodes;
    CLEANUP_CIB struct cib cib = {.root = NULL};
    struct tool_options options;
    const char *name = call->operands[0];
    TEXT(why, HA_WHY_BYTES);
    TEXT(ignored, 1);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (!nodes_read(&nodes, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    if (nodes_find_host(&nodes, name) != NODES_MAX)
        return tool_fail(
            CODE_HOST_STEP,
            "%s is still in corosync's node list. Empty it with `lunvm host maintenance "
            "enter`, power it off, delete it from corosync.conf on all hosts, and run "
            "`corosync-cfgtool -R`",
            name);
    if (*name == '\0' || *name == '.' || strchr(name, '/') != NULL)
        return tool_refuse("invalid host name '%s'", name);
    bool is_in_pacemaker = cib_read(&cib, &ignored) && cib_find_node(&cib, name) != NULL;
    if (is_in_pacemaker && !leave_pacemaker(&cib, name, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    bool is_in_maintenance = maintenance_is_set(name);
    if (is_in_maintenance && !maintenance_set(name, false, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    if (!forget_cpu(name) && !is_in_pacemaker && !is_in_maintenance)
        return tool_fail(CODE_NO_HOST, "%s: no such host is known", name);
    tool_say("%s is removed.", name);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_host_remove_command = {
    .name = "remove",
    .operands = "HOST",
    .summary = "Forget a host that has been deleted from corosync.conf",
    .notes =
        "Removes it from Pacemaker, and deletes its maintenance mode and the record of its CPU.",
    .examples = "lunvm host remove n4\n",
    .options = {tool_outcome_options},
    .run = run_host_remove,
};
