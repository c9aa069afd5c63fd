// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/plan/plan_command.h"

#include "hypervisor/tool/tool.h"

static int hand_over(const struct cli_call *call)
{
    return tool_become_helper("lunvm-plan", call);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option local_options[] = {
    {.name = "local", .help = "Do without the other site"},
    {0},
};

static const struct cli_option define_options[] = {
    {.name = "registered", .help = "Accept only sites that 'lunvm place' has registered"},
    {0},
};

static const struct cli_option move_options[] = {
    {.name = "force",
     .help = "Use the newest replicated states without the other site; later changes are lost"},
    {.name = "dry-run", .help = "Only replicate and check; stop no VM"},
    {0},
};

static const struct cli_option sync_options[] = {
    {.name = "overwrite",
     .help = "Replace copies that have diverged; the other site keeps them as snapshots"},
    {0},
};

static const struct cli_option test_options[] = {
    {.name = "check", .value = "COMMAND", .help = "Shell command that decides whether it passes"},
    {.name = "keep", .help = "Leave the clones running until 'lunvm plan cleanup'"},
    {0},
};

static const struct cli_option stop_options[] = {
    {.name = "force", .help = "Power the VMs off"},
    {0},
};

#define SUBCOMMAND(word, number, words, sentence, ...)                                             \
    CLI_COMMAND(.name = (word), .id = (number), .operands = (words), .summary = (sentence),        \
                .options = {__VA_ARGS__}, .run = hand_over)

const struct cli_command tool_plan_command = {
    .name = "plan",
    .summary = "Test and run recovery plans for a second site",
    .notes = "After an interruption, run the same command again.",
    .examples = "lunvm plan define shop shop.json\n"
                "lunvm plan failover shop\n",
    .subcommands = CLI_COMMANDS(
        CLI_COMMAND(.name = "define", .alias = "create", .id = PLAN_DEFINE, .operands = "PLAN FILE",
                    .summary = "Create or replace a plan at both sites",
                    .options = {local_options, define_options, tool_outcome_options},
                    .run = hand_over),
        SUBCOMMAND("delete", PLAN_DELETE, "PLAN", "Delete a plan, but not its replicas",
                   local_options, tool_outcome_options),
        SUBCOMMAND("list", PLAN_LIST, NULL, "List the plans", cli_json_options),
        SUBCOMMAND("show", PLAN_SHOW, "PLAN", "Print the file of a plan", cli_json_options),
        SUBCOMMAND("status", PLAN_STATUS, "PLAN", "Show the copies at both sites", local_options,
                   cli_json_options),
        SUBCOMMAND("sync", PLAN_SYNC, "PLAN", "Replicate to the other site now", sync_options,
                   tool_outcome_options),
        SUBCOMMAND("test", PLAN_TEST, "PLAN", "Run clones of the replicas on isolated networks",
                   test_options, tool_outcome_options),
        SUBCOMMAND("cleanup", PLAN_CLEANUP, "PLAN", "Remove the clones of a test",
                   tool_outcome_options),
        SUBCOMMAND("failover", PLAN_FAILOVER, "PLAN", "Bring the VMs here, to the recovery site",
                   move_options, tool_outcome_options),
        SUBCOMMAND("failback", PLAN_FAILBACK, "PLAN", "Bring the VMs here, to the protected site",
                   move_options, tool_outcome_options),
        SUBCOMMAND("start", PLAN_START, "PLAN", "Start this site's VMs in order", local_options,
                   tool_outcome_options),
        SUBCOMMAND("stop", PLAN_STOP, "PLAN", "Shut this site's VMs down in reverse order",
                   stop_options, tool_outcome_options),
        CLI_COMMAND(.name = "serve", .id = PLAN_SERVE, .summary = "Do a step for the other site",
                    .run = hand_over, .is_hidden = true)),
};
