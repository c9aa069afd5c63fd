// SPDX-License-Identifier: Apache-2.0
// lunvm-plan: the helper that does the work of `lunvm plan` (plan_command.h).
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/manage/plan/definition.h"
#include "hypervisor/manage/plan/failover.h"
#include "hypervisor/manage/plan/power.h"
#include "hypervisor/manage/plan/registered.h"
#include "hypervisor/manage/plan/rehearsal.h"
#include "hypervisor/manage/plan/remote.h"
#include "hypervisor/tool/plan/plan_command.h"
#include "hypervisor/tool/plan/plan_status.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/events/command_rows.h"

static const struct cli_command root = {
    .name = "lunvm",
    .summary = "Run recovery plans for lunvm",
    .subcommands = CLI_COMMANDS(&tool_plan_command),
};

static void print_progress(const char *sentence)
{
    tool_say("%s", sentence);
    (void)fflush(stdout);
}

static bool define(struct site *site, const struct cli_call *call, struct text *why)
{
    const char *path = call->operands[1];
    TEXT(problem, PLAN_WHY_BYTES);
    CLEANUP_CLOSE int file =
        strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        text_fail(&problem, code_of_errno(errno), "%s", strerror(errno));
    struct plan *plan = file >= 0 ? plan_read(file, &problem) : NULL;
    if (plan == NULL)
        text_fail(why, problem.code, "%s: %s", path, problem.bytes);
    if (plan != NULL && cli_has(call, "registered") && !registered_check_sites(plan, why)) {
        plan_free(plan);
        return false;
    }
    return plan != NULL && definition_store(site, plan, cli_has(call, "local"), why);
}

static bool test(const struct site *site, const struct cli_call *call, struct text *why)
{
    if (!rehearsal_run(site, cli_value(call, "check"), cli_has(call, "keep"), why))
        return false;
    // The clones use neither the production bridges nor a saved state.
    TEXT(obstacle, PLAN_WHY_BYTES);
    if (!failover_check_replicas(site, &obstacle))
        site_warn(site, "a planned fail-over would be refused: %s", obstacle.bytes);
    if (cli_has(call, "keep"))
        site_say(site, "the clones run until `lunvm plan cleanup %s`", site->name);
    else
        site_say(site, "the test of %s has passed", site->name);
    return true;
}

static bool move(const struct site *site, const struct cli_call *call, enum plan_side side,
                 struct text *why)
{
    if (site->side != side) {
        text_fail(why, CODE_WRONG_SITE,
                  "this is the %s site; run `%s` at the %s site, for example on %s",
                  plan_side_names[site->side], call->name, plan_side_names[side],
                  site->plan->sites[side].hosts[0]);
        return false;
    }
    bool is_dry_run = cli_has(call, "dry-run");
    if (!(cli_has(call, "force") ? failover_forced(site, why)
                                 : failover_planned(site, is_dry_run, why)))
        return false;
    site_say(site,
             is_dry_run ? "%s could move to the %s site; no VM was stopped"
                        : "%s runs at the %s site",
             site->name, plan_side_names[side]);
    return true;
}

static bool work_on_plan(const struct site *site, const struct cli_call *call, struct text *why)
{
    switch (call->command->id) {
    case PLAN_SYNC:
        return failover_sync(site, cli_has(call, "overwrite"), why);
    case PLAN_TEST:
        return test(site, call, why);
    case PLAN_CLEANUP:
        return rehearsal_clean(site, why);
    case PLAN_FAILOVER:
        return move(site, call, PLAN_RECOVERY, why);
    case PLAN_FAILBACK:
        return move(site, call, PLAN_PROTECTED, why);
    case PLAN_START:
        return failover_start(site, cli_has(call, "local"), why);
    default:
        return power_stop_in_order(site, cli_has(call, "force"), why);
    }
}

static int change(const struct cli_call *call)
{
    CLEANUP_SITE struct site site;
    TEXT(why, PLAN_WHY_BYTES);
    int id = call->command->id;
    if (cli_has(call, "json"))
        tool_outcome_keep();
    site_init(&site, call->operands[0], print_progress);
    if (cli_has(call, "dry-run") && cli_has(call, "force"))
        return tool_refuse(
            "--dry-run checks a planned move; rehearse a forced one with `lunvm plan test`");
    bool is_done = id == PLAN_DEFINE   ? define(&site, call, &why)
                   : id == PLAN_DELETE ? definition_delete(&site, cli_has(call, "local"), &why)
                                       : site_take(&site, &why) && work_on_plan(&site, call, &why);
    if (is_done && (id == PLAN_FAILOVER || id == PLAN_FAILBACK))
        site_follow(&site); // its transfer may have been the first that gave a replica its ID
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_PLAN, &why);
}

static int run(const struct cli_call *call)
{
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run as root to use recovery plans");
    switch (call->command->id) {
    case PLAN_LIST:
        return plan_print_list(call);
    case PLAN_SHOW:
        return plan_print_file(call);
    case PLAN_STATUS:
        return plan_print_status(call);
    case PLAN_SERVE:
        // This site's history gets the commands that the other site makes it run.
        unsetenv(COMMAND_EVENT_NESTED_VARIABLE);
        remote_serve();
        return TOOL_EXIT_OK;
    default:
        return change(call);
    }
}

int main(int argc, char **argv)
{
    return tool_run_helper(&root, argc, argv, run);
}
