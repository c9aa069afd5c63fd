// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/rehearsal.h"
#include "base/host/mount_type.h"
#include "hypervisor/vm/catalog/vm_uses.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/isolation.h"
#include "hypervisor/manage/plan/networks.h"
#include "hypervisor/manage/plan/power.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_labels.h"

#define TEST_FOLDER "test"

enum { STOP_TRIES = 50, STOP_REST_US = 200000 };

bool rehearsal_find(const struct site *site, char directory[PATH_MAX])
{
    struct text text;
    text_init(&text, directory, PATH_MAX);
    text_add(&text, "%s/" TEST_FOLDER, site->folder);
    return access(directory, F_OK) == 0;
}

static void clone_path(const struct site *site, const struct plan_member *member,
                       char path[PATH_MAX])
{
    struct text text;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s/" TEST_FOLDER "/%s", site->folder, member->path);
}

// --- cleaning up ---------------------------------------------------------------------------------

// A clone whose start was interrupted may not answer at once.
static bool remove_vm(const char *path, bool is_urgent, bool keeps_files, struct text *why)
{
    struct vm vm;
    TEXT(problem, PLAN_WHY_BYTES);
    struct vm_runner runner;
    if (!vm_load(&vm, path, &problem)) { // it may not have been made, or only in part
        if (is_urgent) // a fail-over must not wait for it, and its bridges go in any case
            return true;
        bool is_known = power_find_runner(path, &runner, why);
        if (runner.is_running)
            text_fail(why, problem.code, "cannot power off a clone of the test: %s", problem.bytes);
        return is_known && !runner.is_running;
    }
    bool is_off = false;
    for (int i = 0; i < STOP_TRIES && !is_off; i++) {
        TEXT(ignored, 1); // the lock decides whether it is off, and gives the reason
        text_init(&problem, problem.bytes, problem.capacity);
        is_off = vm_lock(&vm, &problem);
        if (!is_off && !power_off_clone(path, &ignored))
            usleep(STOP_REST_US);
    }
    if (is_off)
        card_pool_release(&vm);
    else
        text_fail(why, problem.code, "cannot power off a clone of the test: %s", problem.bytes);
    bool is_removed = is_off && (keeps_files || machine_directory_remove(path, why));
    vm_unload(&vm);
    return is_removed;
}

static bool clean(const struct site *site, bool is_urgent, struct text *why)
{
    char directory[PATH_MAX], path[PATH_MAX];
    CLEANUP_PATHS struct paths volume = {.count = 0};
    TEXT(use, PLAN_WHY_BYTES);
    bool exists = rehearsal_find(site, directory);
    mount_type_find_volume(directory, &volume);
    // The clones are in a hidden directory, so they do not count themselves.
    const struct vm_uses_query query = {.path = directory, .volumes = is_urgent ? &volume : NULL};
    bool keeps_files = exists && !vm_uses_check_none(&query, is_urgent ? &use : why);
    if (keeps_files && !is_urgent)
        return false;
    for (size_t i = site->plan->member_count; exists && i > 0; i--) {
        clone_path(site, &site->plan->members[i - 1], path);
        if (site->plan->members[i - 1].is_vm && !remove_vm(path, is_urgent, keeps_files, why))
            return false;
    }
    if (!isolation_remove_bridges(site->name, why))
        return false;
    if (keeps_files)
        site_warn(site, "the files of the test are kept: %s", use.bytes);
    if (!exists || keeps_files)
        return true;
    if (!machine_directory_remove(directory, why))
        return false;
    site_say(site, "removed the clones of the test");
    return true;
}

bool rehearsal_clean(const struct site *site, struct text *why)
{
    return clean(site, false, why);
}

bool rehearsal_clean_urgently(const struct site *site, struct text *why)
{
    return clean(site, true, why);
}

// --- the clones ----------------------------------------------------------------------------------

static bool make_clone(const struct site *site, const struct plan_member *member,
                       struct json_object *copy, struct text *why)
{
    char state[PATH_MAX], path[PATH_MAX];
    TEXT(parent, PATH_MAX);
    if (copy_has_role(copy, "primary")) {
        text_fail(why, CODE_WRONG_SITE,
                  "%s is primary at this site; run the test at the site that has the replicas",
                  member->name);
        return false;
    }
    if (!copy_find_state(site, member, copy, state, why))
        return false;
    text_add(&parent, TEST_FOLDER "/%s", member->path);
    *strrchr(parent.bytes, '/') = '\0';
    CLEANUP_CLOSE int folder = path_named_open_folder(site->folder, parent.bytes, true);
    if (folder < 0) {
        text_fail(why, code_of_errno(errno), "%s/%s: %s", site->folder, parent.bytes,
                  path_beneath_error_text(-errno));
        return false;
    }
    clone_path(site, member, path);
    if (!plan_child_run(CHILD_ARGUMENTS("lunfs", "clone", state, path), why))
        return false;
    site_say(site, "%s: cloned the state from %s s ago", member->name,
             json_text(copy, "age_seconds"));
    return true;
}

// NICs share a bridge if they would share a network after a fail-over. The last number is for NICs
// without a pair.
static bool choose_network(const struct site *site, const struct plan_network *pair,
                           char network[PLAN_NETWORK_BYTES], struct text *why)
{
    const struct plan *plan = site->plan;
    char bridge[IF_NAMESIZE];
    struct text text;
    if (pair != NULL && pair->test[0] != '\0') {
        text_copy(network, PLAN_NETWORK_BYTES, pair->test);
        return true;
    }
    unsigned number =
        pair != NULL
            ? (unsigned)(plan_find_network(plan, site->side, pair->at[site->side]) - plan->networks)
            : PLAN_NETWORKS_MAX;
    if (!isolation_add_bridge(site->name, number, bridge, why))
        return false;
    text_init(&text, network, PLAN_NETWORK_BYTES);
    text_add(&text, "bridge=%s", bridge);
    return true;
}

// The clone keeps its MAC addresses and its UUID, which the guest's configuration depends on.
static bool isolate(const struct site *site, struct vm *clone, struct text *why)
{
    const struct plan_network *pairs[MACHINE_CARDS_MAX];
    char networks[MACHINE_CARDS_MAX][PLAN_NETWORK_BYTES];
    const char *outside = vm_find_outside_disk(clone);
    if (outside != NULL) {
        text_fail(why, CODE_DISK_OUTSIDE,
                  "its disk %s is outside its directory, and is not replicated", outside);
        return false;
    }
    if (!networks_check_mapped(site->plan, clone, clone->name, why) ||
        !networks_find(site->plan, clone, pairs, why))
        return false;
    for (unsigned i = 0; i < clone->machine.card_count; i++) {
        struct card_options *card = &clone->machine.cards[i];
        if (!choose_network(site, pairs[i], networks[i], why) ||
            !plan_connect_nic(card, networks[i], why) || !vm_access_grant_bridge(clone, card, why))
            return false;
    }
    clone->machine.hardware.passed_count = 0; // it may be a NIC, which nothing would isolate
    clone->on_host_shutdown = VM_HOST_SHUTDOWN_POWER_OFF;
    vm_remove_file(clone, VM_TOLERANCE); // a test needs no standby
    return vm_save(clone, clone->directory, why);
}

static bool prepare_clone(const struct site *site, const struct plan_member *member,
                          struct text *why)
{
    struct vm clone;
    char path[PATH_MAX];
    TEXT(problem, PLAN_WHY_BYTES);
    clone_path(site, member, path);
    bool is_ready = vm_load(&clone, path, &problem);
    if (is_ready) {
        is_ready = isolate(site, &clone, &problem);
        vm_unload(&clone);
    }
    if (!is_ready)
        text_fail(why, problem.code, "%s: %s", member->name, problem.bytes);
    return is_ready;
}

static bool start_clone(const struct site *site, const struct plan_member *member, struct text *why)
{
    char path[PATH_MAX];
    clone_path(site, member, path);
    if (vm_is_template(path))
        return true;
    const struct start_order order = {
        .directory = path, .wish = {.is_forced = true, .skips_ha = true}, .ends_with_caller = true};
    if (!starter_run(&order, NULL, NULL, why))
        return false;
    site_say(site, "%s: started the clone %s", member->name, path);
    return true;
}

static bool check_clone_runs(const struct site *site, const struct plan_member *member,
                             struct text *why)
{
    struct vm_runner runner;
    char path[PATH_MAX];
    clone_path(site, member, path);
    if (vm_is_template(path))
        return true;
    if (!power_find_runner(path, &runner, why))
        return false;
    if (!runner.is_running)
        text_add(why, "the clone of %s has stopped after its start", member->name);
    return runner.is_running;
}

// --- the test ------------------------------------------------------------------------------------

static bool run_check(const struct site *site, const char *check, struct text *why)
{
    struct plan_child child;
    char directory[PATH_MAX];
    TEXT(messages, PLAN_WHY_BYTES);
    rehearsal_find(site, directory);
    // Standard output may be JSON.
    plan_child_begin(&child, CHILD_ARGUMENTS("env", "--chdir", directory, "sh", "-c", check),
                     STDERR_FILENO);
    child.name = "the command";
    int status = plan_child_end(&child, &messages);
    if (status != 0)
        text_add(why, "the check ended with status %d: %s", status, messages.bytes);
    return status == 0;
}

static bool rehearse(const struct site *site, const char *check, struct text *why)
{
    const struct plan *plan = site->plan;
    CLEANUP_JSON struct json_object *report = copies_report(site, why);
    bool is_well = report != NULL;
    for (size_t i = 0; is_well && i < plan->member_count; i++)
        is_well = make_clone(site, &plan->members[i], json_object_array_get_idx(report, i), why) &&
                  (!plan->members[i].is_vm || prepare_clone(site, &plan->members[i], why));
    is_well = is_well && power_start_in_order(site, start_clone, NULL, why);
    for (size_t i = 0; is_well && i < plan->group_count; i++) {
        const struct plan_group *group = &plan->groups[i];
        for (size_t k = group->first; is_well && group->starts && k < group->end; k++)
            is_well = !plan->members[k].is_vm || check_clone_runs(site, &plan->members[k], why);
    }
    return is_well && (check == NULL || run_check(site, check, why));
}

// Shares the plan's lock, so the next command waits until this has cleaned up.
_Noreturn static void guard(struct site site, int socket)
{
    char dismissal;
    TEXT(ignored, 1); // it has nowhere to report; what it cannot remove stays
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    setsid();
    for (int file = STDIN_FILENO; file <= STDERR_FILENO; file++)
        dup2(nothing, file);
    site.print = NULL;
    _exit(read(socket, &dismissal, 1) == 1 || rehearsal_clean(&site, &ignored) ? 0 : 1);
}

bool rehearsal_run(const struct site *site, const char *check, bool keeps, struct text *why)
{
    int pair[2];
    TEXT(problem, PLAN_WHY_BYTES);
    if (!rehearsal_clean(site, why))
        return false;
    pid_t child = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == 0 ? fork() : -1;
    if (child < 0) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot start the process that cleans up: %s",
                  strerror(errno));
        return false;
    }
    close(pair[child == 0 ? 0 : 1]);
    if (child == 0)
        guard(*site, pair[1]);
    bool has_passed = rehearse(site, check, why);
    bool is_clean = (has_passed && keeps) || rehearsal_clean(site, &problem);
    if (!is_clean)
        text_fail(why, problem.code, "%s%s; run `lunvm plan cleanup %s`", has_passed ? "" : ". ",
                  problem.bytes, site->name);
    (void)send(pair[0], "", 1, MSG_NOSIGNAL);
    close(pair[0]);
    child_reap(child);
    return has_passed && is_clean;
}
