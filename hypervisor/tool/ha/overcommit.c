// SPDX-License-Identifier: Apache-2.0
// lunvm host overcommit.
#include "hypervisor/manage/memory/overcommit.h"

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/ha/overcommit_change.h"
#include "hypervisor/tool/tool_power.h"

static int run_overcommit(const struct cli_call *call)
{
    bool sets = call->operand_count > 0;
    uint64_t percent;
    TEXT(ratio, 32);
    TEXT(why, TOOL_POWER_WHY_BYTES);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    if (sets && !overcommit_parse(call->operands[0], &percent, &why))
        return tool_refuse("%s", why.bytes);
    if (!(sets ? overcommit_change(percent, &tool_remarks, &why)
               : overcommit_refresh(&percent, &why)))
        return tool_fail_why(CODE_SETTINGS, &why);
    overcommit_format(percent, &ratio);
    tool_outcome_add("overcommit", json_object_new_string(ratio.bytes));
    tool_say("The overcommit ratio is %s.", ratio.bytes);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_overcommit_command = {
    .name = "overcommit",
    .operands = "[RATIO]",
    .summary = "Show or set how far the cluster's hosts may overcommit memory",
    .notes = "A host takes VMs until their demand is RATIO times its pool. With auto, only "
             "reservations limit your commands, and HA fills a host up to its pool, or as far as "
             "you have filled any.",
    .examples = "lunvm host overcommit 1.5\n"
                "lunvm host overcommit auto\n",
    .options = {tool_outcome_options},
    .run = run_overcommit,
};
