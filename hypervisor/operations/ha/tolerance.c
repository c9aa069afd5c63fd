// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/tolerance.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/promises/abilities.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/placement/model.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/manage/tolerance/standby_host.h"
#include "hypervisor/vm/vm_labels.h"

enum { WHY_BYTES = PATH_MAX + 2000, LOOK_EVERY_US = 100000, TAKE_OVER_MS = 120000 };

// Tells the service of the VM's host, which reads the wish by itself only when the VM starts there.
static bool tell_host(const struct vm *vm, bool is_enabled, struct text *why)
{
    CLEANUP_FREE struct nodes *nodes = memory_new(sizeof(*nodes));
    char folder[VM_RUN_NAME_BYTES];
    struct vm_runner runner;
    TEXT(problem, WHY_BYTES);
    vm_find_runner(vm, &runner);
    if (!runner.is_running)
        return true;
    if (!nodes_read(nodes, why))
        return false;
    unsigned node = nodes_find_host(nodes, runner.node);
    const char *host = node != NODES_MAX ? nodes->each[node].name : runner.node;
    CLEANUP_JSON struct json_object *survey = vm_survey_take("query-status");
    vm_survey_name_folder(survey, vm, runner.node, folder);
    if (host_request_step(host, is_enabled ? "ft-on" : "ft-off", folder, &problem))
        return true;
    text_fail(why, problem.code,
              "the VM's host needs `lunvm host listen` to replace a lost standby: %s",
              problem.bytes);
    return false;
}

// --- disable -------------------------------------------------------------------------------------

// With the lock. The standby ends first, so a kill in between leaves the VM fault tolerant.
static bool switch_off(const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    TEXT(ignored, 1); // the host reads the setting again before it makes a standby
    bool is_alone = standby_stop(vm, &problem) || problem.code == CODE_VM_OFF;
    if (!vm_tolerance_write(vm, &(struct vm_tolerance){.timeout_ms = TOLERANCE_TIMEOUT_MS}, why))
        return false;
    tell_host(vm, false, &ignored); // otherwise it finds out before it makes a standby
    return is_alone ||
           failure(why, problem.code, "%s gets no new standby, but may still have one: %s",
                   vm->name, problem.bytes);
}

bool tolerance_disable(const struct vm *vm, struct text *why)
{
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    return (lock >= 0 && switch_off(vm, why)) || failure_or(why, CODE_CHANGE);
}

// --- enable --------------------------------------------------------------------------------------

struct enabling {
    const struct vm *vm;
    struct nodes nodes;
    struct vm_tolerance wish, before;
    bool is_written;
    const struct remarks *remarks;
};

// With the lock. After the first call it only checks that no other command has changed the wish.
static bool write_wish(struct enabling *work, struct text *why)
{
    struct vm_tolerance stored;
    if (!vm_tolerance_read(work->vm, &stored, why))
        return false;
    if (work->is_written) {
        work->is_written = vm_tolerance_is_same(&stored, &work->wish);
        if (!work->is_written)
            text_fail(why, CODE_CANCELLED, "another command has changed its fault tolerance");
        return work->is_written;
    }
    work->before = stored;
    work->is_written =
        tell_host(work->vm, true, why) && vm_tolerance_write(work->vm, &work->wish, why);
    return work->is_written;
}

static void undo(struct enabling *work)
{
    TEXT(why, WHY_BYTES);
    TEXT(ignored, 1); // the wish is another command's by then
    CLEANUP_CLOSE int lock = work->is_written ? vm_labels_lock(work->vm, &why) : -1;
    if (!work->is_written || (lock >= 0 && !write_wish(work, &ignored)))
        return;
    if (lock < 0 || !(work->before.is_enabled ? vm_tolerance_write(work->vm, &work->before, &why)
                                              : switch_off(work->vm, &why)))
        remark_problem(work->remarks, "%s; run `lunvm ft disable`", why.bytes);
}

// Whether the VM has, or is getting, a standby as it is wished.
static bool is_under_way(const struct enabling *work, bool is_first)
{
    TEXT(ignored, 1); // the next step asks the VM too
    CLEANUP_JSON struct json_object *answer = standby_query(work->vm, &ignored);
    return (standby_is_in_state(answer, "copying") || standby_is_in_state(answer, "ready")) &&
           (!is_first ||
            (work->before.is_enabled && work->before.timeout_ms == work->wish.timeout_ms &&
             work->before.compresses == work->wish.compresses)) &&
           (work->wish.host[0] == '\0' ||
            strcmp(work->wish.host, json_text(answer, "standby")) == 0);
}

static bool await_ready(const struct vm *vm, struct text *why)
{
    for (;; usleep(LOOK_EVERY_US)) {
        CLEANUP_JSON struct json_object *answer = standby_query(vm, why);
        if (answer == NULL || standby_is_in_state(answer, "ready"))
            return answer != NULL;
        if (!standby_is_in_state(answer, "copying"))
            return failure(why, CODE_STANDBY, "the copy of its memory was not completed");
    }
}

static bool try_host(struct enabling *work, const char *host, struct text *why)
{
    bool is_first = !work->is_written;
    CLEANUP_CLOSE int lock = vm_labels_lock(work->vm, why);
    if (lock < 0 || !write_wish(work, why))
        return false;
    if (!is_under_way(work, is_first))
        return standby_stop(work->vm, why) &&
               standby_start(work->vm, host, &work->wish, &lock, why);
    close(lock);
    lock = -1;
    return await_ready(work->vm, why);
}

static bool try_hosts(struct enabling *work, struct text *why)
{
    for (struct standby_search search = {work->vm, work->wish.host, .is_strict = true};;) {
        TEXT(problem, WHY_BYTES);
        int host = standby_host_choose(&search, &problem);
        if (host == MODEL_NOWHERE && why->length == 0)
            text_fail(why, problem.code, "%s", problem.bytes);
        if (host == MODEL_NOWHERE)
            return false;
        if (try_host(work, work->nodes.each[host].name, &problem))
            return true;
        text_fail(why, problem.code, "%s%s", why->length > 0 ? "; " : "", problem.bytes);
        if (!work->is_written || !standby_failure_is_of_host(&problem))
            return false;
        search.excluded |= model_host_bit(host);
    }
}

static bool enable_running(struct enabling *work, const struct vm_runner *runner, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    CLEANUP_JSON struct json_object *answer = standby_query(work->vm, &problem);
    if (answer == NULL)
        text_fail(why, problem.code, "%s", problem.bytes);
    else if (work->wish.host[0] != '\0' && nodes_find_host(&work->nodes, work->wish.host) ==
                                               nodes_find_host(&work->nodes, runner->node))
        text_fail(why, CODE_SETTING, "it runs on %s, so its standby needs another host",
                  runner->node);
    if (why->length > 0)
        return false;
    if (try_hosts(work, why))
        return true;
    undo(work);
    return false;
}

// Again afterwards, because the VM may have started meanwhile.
static bool enable_stopped(struct enabling *work, struct text *why)
{
    CLEANUP_CLOSE int lock = vm_labels_lock(work->vm, why);
    return lock >= 0 && write_wish(work, why) && tell_host(work->vm, true, why);
}

static bool take_host(struct enabling *work, const char *typed, struct text *why)
{
    unsigned node = nodes_find_typed(&work->nodes, typed, why);
    if (node == NODES_MAX)
        return false;
    text_copy(work->wish.host, sizeof(work->wish.host), work->nodes.each[node].name);
    return true;
}

bool tolerance_enable(const struct vm *vm, const struct tolerance_wish *wish,
                      const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct enabling *work = memory_new(sizeof(*work));
    struct vm_runner runner;
    TEXT(warning, WHY_BYTES);
    work->vm = vm;
    work->remarks = remarks;
    work->wish = (struct vm_tolerance){
        .is_enabled = true, .timeout_ms = wish->timeout_ms, .compresses = wish->compresses};
    vm_find_runner(vm, &runner);
    if (!vm_check_no_template(vm, why) || !standby_check_vm(vm, why) ||
        !nodes_read(&work->nodes, why) ||
        (wish->host != NULL && !take_host(work, wish->host, why)) ||
        !(runner.is_running ? enable_running(work, &runner, why) : enable_stopped(work, why)))
        return failure(why, code_or(why, CODE_STANDBY), "cannot give %s a standby: %s", vm->name,
                       why->bytes);
    // The host of a running VM has just made one.
    if (!runner.is_running && !promise_is_kept(ABILITY_STANDBYS, vm->directory, &warning))
        remark_problem(remarks, "%s", warning.bytes);
    return true;
}

// --- test ----------------------------------------------------------------------------------------

static bool await_take_over(const struct vm *vm, const struct vm_runner *old, struct text *why)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + TAKE_OVER_MS;
    for (; clock_now_ms(CLOCK_MONOTONIC) < deadline_ms; usleep(LOOK_EVERY_US)) {
        struct vm_runner runner;
        vm_find_runner(vm, &runner);
        if (!runner.is_running)
            return failure(why, CODE_VM_OFF,
                           "the standby has not taken over, and the VM is off; see `lunvm log %s`",
                           vm->name);
        CLEANUP_JSON struct json_object *answer =
            strcmp(runner.node, old->node) != 0 ? vm_state_query(vm, "query-status") : NULL;
        if (answer != NULL && strcmp(json_text(answer, "status"), "standby") != 0 &&
            strcmp(json_text(answer, "status"), "prelaunch") != 0)
            return true;
    }
    text_fail(why, CODE_VM_SILENT,
              "the standby has not taken over within two minutes; see `lunvm show %s`", vm->name);
    return false;
}

// The primary may end before its answer has reached another host.
static bool fail_over(const struct vm *vm, struct text *why)
{
    struct vm_runner runner;
    TEXT(refusal, WHY_BYTES);
    vm_find_runner(vm, &runner);
    if (standby_fail_over(vm, &refusal) || refusal.code == CODE_VM_SILENT)
        return await_take_over(vm, &runner, why);
    text_fail(why, refusal.code, "%s", refusal.bytes);
    return false;
}

// As after a migration, Pacemaker is told afterwards.
bool tolerance_test(const struct vm *vm, bool skips_ha, struct text *host,
                    const struct remarks *remarks, struct text *why)
{
    TEXT(delay, WHY_BYTES);
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    if (!skips_ha && !protection_open(&protection, vm, why))
        return failure_or(why, CODE_HA);
    if (protection.resource != NULL)
        protection_clear_failures(&protection.cib, protection.resource);
    CLEANUP_JSON struct json_object *answer = standby_query(vm, why);
    if (answer == NULL)
        return failure_or(why, CODE_NO_STANDBY);
    if (!standby_is_in_state(answer, "ready"))
        return failure(why, CODE_NO_STANDBY,
                       "%s has no standby that is ready; see `lunvm ft status`", vm->name);
    if (!fail_over(vm, why))
        return failure(why, code_or(why, CODE_STANDBY), "%s: %s", vm->name, why->bytes);
    text_add(host, "%s", json_text(answer, "standby"));
    remark_note(remarks, "%s continues on %s.", vm->name, host->bytes);
    if (protection.resource != NULL &&
        !(protection_tell_running(&protection.cib, protection.resource, host->bytes, &delay) &&
          protection_await(protection.resource, host->bytes, &delay)))
        remark_problem(remarks, "%s: %s", vm->name, delay.bytes);
    return true;
}
