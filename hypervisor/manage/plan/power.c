// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/power.h"

#include <string.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/networks.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_labels.h"

enum { MS_PER_S = 1000, NS_PER_MS = 1000000, STOPS_AT_ONCE = 64 };

static bool is_running(const struct vm *vm)
{
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    return runner.is_running;
}

bool power_find_runner(const char *directory, struct vm_runner *runner, struct text *why)
{
    struct vm vm;
    TEXT(problem, PLAN_WHY_BYTES);
    *runner = (struct vm_runner){.is_running = false};
    if (vm_find(&vm, directory, &problem))
        vm_find_runner(&vm, runner);
    else if (problem.code != CODE_NO_FILE)
        text_fail(why, problem.code, "%s", problem.bytes);
    return problem.length == 0 || problem.code == CODE_NO_FILE;
}

// --- start ---------------------------------------------------------------------------------------

bool power_prepare(const struct site *site, const struct plan_member *member, struct text *why)
{
    struct vm vm;
    char path[PATH_MAX];
    site_path(site, member, path);
    if (!vm_load(&vm, path, why))
        return false;
    bool is_done = networks_apply(site, &vm, why);
    vm_unload(&vm);
    return is_done;
}

bool power_start(const struct site *site, const struct plan_member *member, struct text *why)
{
    struct vm vm;
    struct vm_runner runner;
    char path[PATH_MAX];
    site_path(site, member, path);
    // Without a replica, this site may have an unrelated VM of that name.
    if (!copy_check_primary(site, member, why) || !power_prepare(site, member, why))
        return false;
    if (vm_is_template(path)) {
        site_say(site, "%s: is a template, and stays off", member->name);
        return true;
    }
    if (!vm_load(&vm, path, why))
        return false;
    const struct start_order order = {
        .directory = path, .wish.is_anywhere = true, .ends_with_caller = true};
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    bool is_started = is_running(&vm) || starter_run(&order, NULL, &warnings, why);
    for (size_t i = 0; i < warnings.count; i++)
        site_warn(site, "%s", warnings.each[i]);
    vm_find_runner(&vm, &runner);
    vm_unload(&vm);
    if (is_started)
        site_say(site, "%s: started on %s", member->name, runner.node);
    return is_started;
}

static void wait_after(const struct site *site, const struct plan_group *group)
{
    struct timespec rest = {.tv_sec = (time_t)(group->delay_ms / MS_PER_S),
                            .tv_nsec = (long)(group->delay_ms % MS_PER_S) * NS_PER_MS};
    if (group->delay_ms == 0)
        return;
    site_say(site, "waiting %g s after the group %s", (double)group->delay_ms / MS_PER_S,
             group->name);
    nanosleep(&rest, NULL);
}

static void report_failure(const struct plan_member *member, const struct text *problem,
                           const struct paths *reported, struct text *why)
{
    TEXT(cause, PLAN_WHY_BYTES);
    text_add(&cause, "%s: %s", member->name, problem->bytes);
    text_fail(why, problem->code, "%s%s did not start", why->length > 0 ? ". " : "", member->name);
    if (reported == NULL || !paths_have(reported, cause.bytes))
        text_add(why, ": %s", problem->bytes);
}

bool power_start_in_order(const struct site *site, power_starter *start,
                          const struct paths *reported, struct text *why)
{
    const struct plan *plan = site->plan;
    bool is_done = true;
    for (const struct plan_group *group = plan->groups; group < plan->groups + plan->group_count;
         group++) {
        for (size_t i = group->first; group->starts && i < group->end; i++) {
            TEXT(problem, PLAN_WHY_BYTES);
            if (plan->members[i].is_vm && !start(site, &plan->members[i], &problem)) {
                report_failure(&plan->members[i], &problem, reported, why);
                is_done = false;
            }
        }
        if (group->starts)
            wait_after(site, group);
    }
    return is_done;
}

// --- stop ----------------------------------------------------------------------------------------

// A VM that is off counts too while Pacemaker wants to restart it, or cannot be asked.
static bool needs_stop(const char *directory)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct vm vm;
    struct vm_runner runner;
    TEXT(ignored, 1); // in doubt it is stopped, which reports the cause
    if (!vm_load(&vm, directory, &ignored))
        return !power_find_runner(directory, &runner, &ignored) || runner.is_running;
    bool is_needed = is_running(&vm) || !protection_open(&protection, &vm, &ignored) ||
                     (protection.resource != NULL &&
                      resources_wants_running(&protection.cib, protection.resource));
    vm_unload(&vm);
    return is_needed;
}

static bool stop(struct vm *vm, void *wish, const struct remarks *remarks, struct text *why)
{
    return stop_run(vm, wish, remarks, why);
}

bool power_off_clone(const char *directory, struct text *why)
{
    struct stop_wish wish = {.powers_off = true, .skips_ha = true};
    return subcommand_run(&(struct subcommand){"stop", directory, .work = stop, .context = &wish},
                          why);
}

struct stopping {
    char path[PATH_MAX];
    struct subcommand subcommand;
    struct subcommand_child child;
    bool has_begun;
};

static bool fail_to_stop(const struct text *problem, struct text *why)
{
    text_fail(why, problem->code, "%s%s", why->length > 0 ? ". " : "", problem->bytes);
    return false;
}

static bool stop_together(const struct site *site, size_t first, size_t end, bool is_forced,
                          struct text *why)
{
    CLEANUP_FREE struct stopping *all = memory_new(STOPS_AT_ONCE * sizeof(*all));
    const struct plan_member *members = site->plan->members + first;
    struct stop_wish wish = {.shuts_down = !is_forced,
                             .timeout_ms = site->plan->shutdown_timeout_ms,
                             .powers_off = is_forced};
    bool is_done = true;
    for (size_t i = 0; i < end - first; i++) {
        TEXT(problem, PLAN_WHY_BYTES);
        site_path(site, &members[i], all[i].path);
        if (!members[i].is_vm || members[i].is_lost || !needs_stop(all[i].path))
            continue;
        all[i].subcommand =
            (struct subcommand){"stop", all[i].path, .work = stop, .context = &wish};
        all[i].has_begun = subcommand_begin(&all[i].child, &all[i].subcommand, &problem);
        if (!all[i].has_begun)
            is_done = fail_to_stop(&problem, why);
    }
    for (size_t i = 0; i < end - first; i++) {
        TEXT(problem, PLAN_WHY_BYTES);
        if (!all[i].has_begun)
            continue;
        if (subcommand_end(&all[i].child, &problem) || !needs_stop(all[i].path))
            site_say(site, "%s: %s", members[i].name, is_forced ? "powered off" : "shut down");
        else
            is_done = fail_to_stop(&problem, why);
    }
    return is_done;
}

bool power_stop_in_order(const struct site *site, bool is_forced, struct text *why)
{
    bool is_done = true;
    for (size_t i = site->plan->group_count; i > 0 && (is_done || is_forced); i--) {
        const struct plan_group *group = &site->plan->groups[i - 1];
        for (size_t first = group->first; first < group->end; first += STOPS_AT_ONCE) {
            size_t end = group->end - first > STOPS_AT_ONCE ? first + STOPS_AT_ONCE : group->end;
            is_done = stop_together(site, first, end, is_forced, why) && is_done;
        }
    }
    return is_done;
}
