// SPDX-License-Identifier: Apache-2.0
// lunvm ha set.
#include <string.h>

#include "base/text.h"
#include "hypervisor/operations/ha/ha_change.h"
#include "hypervisor/tool/ha/ha_commands.h"
#include "hypervisor/tool/tool_options.h"

static void read_all(const struct cli_call *call, const char *option, struct paths *values)
{
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, option) == 0)
            paths_add(values, call->given[i].value);
    }
}

static int set(struct vm *vm, const struct tool_options *options)
{
    const struct cli_call *call = options->call;
    struct ha_wish wish = {.is_never = cli_has(call, "never"),
                           .priority = cli_value(call, "priority"),
                           .at_boot = cli_value(call, "at-boot"),
                           .revision = cli_value(call, "if-revision"),
                           .tell = tool_copy_wish(options).tell};
    TEXT(why, TOOL_POWER_WHY_BYTES);
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        read_all(call, ha_rule_options[kind], &wish.rules[kind]);
    read_all(call, "hosts", &wish.hosts);
    read_all(call, "prefer-hosts", &wish.prefer_hosts);
    for (int name = 0; name < POLICIES; name++)
        wish.policies[name] = cli_value(call, policy_option(name));
    bool is_done = ha_change(vm, &wish, &tool_remarks, &why);
    ha_wish_release(&wish);
    return tool_conclude(is_done, CODE_HA, &why);
}

static int run_set(const struct cli_call *call)
{
    return tool_on_vm(call, set);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option placement_options[] = {
    {.name = "never", .help = "Never restart the VM; deletes its rules and policies"},
    {.name = "priority",
     .value = "lowest|low|normal|high|highest",
     .help = "Which VMs restart first when memory is short; no VM is stopped for another (default: "
             "normal)"},
    {.name = "after",
     .value = "VMS",
     .help = "Start it after these VMs when they start together",
     .repeats = true},
    {.name = "with", .value = "VMS", .help = "Keep it on one host with these VMs", .repeats = true},
    {.name = "apart",
     .value = "VMS",
     .help = "Never run it on a host with one of these VMs",
     .repeats = true},
    {.name = "hosts", .value = "HOSTS", .help = "Run it only on these hosts", .repeats = true},
    {.name = "prefer-apart",
     .value = "VMS",
     .help = "Keep it apart from these VMs while there are enough hosts",
     .repeats = true},
    {.name = "prefer-hosts",
     .value = "HOSTS",
     .help = "Run it on one of these hosts while one can take it",
     .repeats = true},
    {.name = "at-boot",
     .value = "yes|no",
     .help = "Whether it starts again after the whole cluster was down (default: yes)"},
    {0},
};

static const struct cli_option policy_options[] = {
    {.name = "on-isolation",
     .value = "run|shutdown|power-off",
     .help = "What a host without quorum does with it (default: run, until the host is fenced)"},
    {.name = "lun-loss-timeout",
     .value = "TIME",
     .help = "Restart it elsewhere when only its host has lacked the LUN for so long: at least "
             "20s, or never (default: 60s)"},
    {.name = "on-watchdog",
     .value = "restart|reset|stop",
     .help = "When the guest's watchdog expires; a reset does not count as a crash (default: "
             "restart)"},
    {.name = "on-panic",
     .value = "restart|ignore|stop",
     .help = "When the guest's kernel panics (default: restart)"},
    {.name = "max-restarts",
     .value = "N",
     .help = "Leave it off after more than N crashes in the period, 0 to 31 (default: 3)"},
    {.name = "restart-period", .value = "TIME", .help = "That period (default: 1h)"},
    {.name = "ready-delay",
     .value = "TIME",
     .help = "How long VMs that start after it wait for it to boot, at most 5min (default: 0)"},
    {.name = "stop-timeout",
     .value = "TIME",
     .help = "How long Pacemaker waits for its shutdown, at most 10min (default: 2min)"},
    {0},
};

const struct cli_command ha_set_command = {
    .name = "set",
    .operands = "NAME",
    .summary = "Protect a VM, and set its placement rules and policies",
    .notes = "VMS and HOSTS are names separated by commas, or none. Each list replaces the earlier "
             "one. If a new rule does not hold, VMs are live-migrated first; no VM is stopped.",
    .examples = "lunvm ha set web --priority high --after db --apart web2\n"
                "lunvm ha set test --never\n",
    .options = {placement_options, policy_options, tool_revision_options, tool_outcome_options},
    .run = run_set,
};
