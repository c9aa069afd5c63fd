// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/stop.h"

#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/agent_shutdown.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/status/run_record.h"

enum {
    ANSWER_MS = 60000,
    EXIT_MS = 2000,
    LOOK_EVERY_US = 50000,
    MS_PER_S = 1000,
    WHY_BYTES = PATH_MAX + 500,
};

static bool ask(const struct vm *vm, const char *command, struct text *why)
{
    TEXT(refusal, WHY_BYTES);
    int socket = vm_connect(vm, "control", why);
    if (socket < 0)
        return false;
    control_limit_wait(socket, ANSWER_MS);
    if (control_call(socket, command, NULL, NULL, &refusal))
        return true;
    text_fail(why, refusal.code, "%s: %s", vm->name, refusal.bytes);
    return false;
}

// --- waiting for the guest -----------------------------------------------------------------------

struct waiting {
    struct vm *vm;
    const struct stop_wish *wish;
    struct child asker; // of the guest agent
};

static int connect_agent(const void *vm)
{
    TEXT(ignored, 1); // the power button has been pressed too
    return vm_connect(vm, "agent", &ignored);
}

static void ask_agent(struct waiting *waiting)
{
    agent_shutdown_end(&waiting->asker);
    agent_shutdown_begin(&waiting->asker, connect_agent, waiting->vm);
}

static void show(const struct stop_wish *wish, uint64_t waited_ms, bool is_over)
{
    if (wish->watch != NULL)
        wish->watch(wish->context, waited_ms, is_over);
}

// The button is pressed again only in the same run: the VM may have been started anew meanwhile.
static bool wait_until_off(struct waiting *waiting, struct vm_runner *runner)
{
    const struct vm_runner first = *runner;
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC), pressed_ms = 0;
    for (;; usleep(LOOK_EVERY_US)) {
        TEXT(ignored, 1); // the VM may be ending
        uint64_t waited_ms = clock_now_ms(CLOCK_MONOTONIC) - begun_ms;
        vm_presence_follow(waiting->vm, runner);
        if (!runner->is_running || waited_ms >= waiting->wish->timeout_ms)
            return !runner->is_running;
        show(waiting->wish, waited_ms, false);
        if (waited_ms - pressed_ms >= CONTROL_PRESS_AGAIN_MS &&
            strcmp(runner->group, first.group) == 0) {
            ask(waiting->vm, "system_powerdown", &ignored);
            ask_agent(waiting);
            pressed_ms = waited_ms;
        }
    }
}

static bool shut_down(struct vm *vm, const struct stop_wish *wish, struct text *why)
{
    struct waiting waiting = {.vm = vm, .wish = wish};
    struct vm_runner runner = {.is_running = false};
    vm_presence_follow(vm, &runner);
    if (!ask(vm, "system_powerdown", why))
        return false;
    ask_agent(&waiting);
    bool is_off = wait_until_off(&waiting, &runner);
    agent_shutdown_end(&waiting.asker);
    show(wish, 0, true);
    if (!is_off)
        text_fail(
            why, CODE_GUEST_SILENT,
            "%s: the guest has not shut down within %g s and is still running; it may ignore "
            "the power button and have no guest agent. Shut it down from inside, wait longer with "
            "--timeout, or power it off with --force",
            vm->name, (double)wish->timeout_ms / MS_PER_S);
    return is_off;
}

// --- the ways ------------------------------------------------------------------------------------

// The reply of a supervisor on another node can be lost when it exits while corosync is busy.
static bool power_off(struct vm *vm, struct text *why)
{
    const struct stop_wish briefly = {.timeout_ms = EXIT_MS};
    struct waiting waiting = {.vm = vm, .wish = &briefly};
    struct vm_runner runner = {.is_running = false};
    char folder[VM_RUN_PATH_BYTES];
    TEXT(ignored, 1); // a standby that is not found ends with its primary
    CLEANUP_JSON struct json_object *tolerance =
        vm_tolerance_may_be_enabled(vm) ? standby_query(vm, &ignored) : NULL;
    bool lacks_lock = vm_presence_follow(vm, &runner);
    if (!ask(vm, "quit", why) && !(runner.is_running && wait_until_off(&waiting, &runner)))
        return failure_or(why, CODE_FAILED);
    text_init(why, why->bytes, why->capacity);
    vm_presence_follow(vm, &runner);
    vm_run_path(vm, "", folder);
    host_step_quit_standby(tolerance, folder);
    if (vm_id_has_left(vm)) // the lock may be another VM's
        lacks_lock = true;
    else
        vm_wait(vm);
    // The guest is killed by now. Its supervisor ends when its host has the volume again.
    if (lacks_lock)
        wait_until_off(&waiting, &runner);
    return true;
}

struct ending {
    struct vm *vm;
    const struct stop_wish *wish;
    const struct copy_wish *copy; // not NULL: the VM is saved
    bool is_final;                // it may be off already, and HA is not to restart it
    const struct remarks *remarks;
};

static bool save(const struct ending *ending, struct text *why)
{
    struct stop_request stop;
    stop_request_init(&stop);
    if (!memory_copy_run(ending->vm, COPY_TO_STATE, "", ending->copy, &stop, ending->remarks, why))
        return false;
    vm_wait(ending->vm);
    return true;
}

static bool end_run(const struct ending *ending, struct text *why)
{
    const struct stop_wish *wish = ending->wish;
    if (ending->copy != NULL)
        return save(ending, why);
    if (wish->shuts_down && shut_down(ending->vm, wish, why))
        return true;
    if (!wish->powers_off)
        return failure_or(why, CODE_FAILED);
    text_init(why, why->bytes, why->capacity);
    if (!power_off(ending->vm, why))
        return false;
    if (wish->shuts_down)
        remark_notice(ending->remarks, "%s did not shut down and was powered off.",
                      ending->vm->name);
    return true;
}

// --- Pacemaker -----------------------------------------------------------------------------------

// As when its host has failed before it could obey. HA is about to restart it then.
static bool has_died(const struct vm *vm)
{
    struct vm_runner runner;
    struct run_record record;
    vm_presence_find(vm, &runner);
    run_record_read(vm, &record);
    return !runner.is_running && runner.error == 0 && record.end != RUN_STOPPED;
}

// NOLINTNEXTLINE(misc-no-recursion): once more for each restart that was under way
static bool end_protected(const struct ending *ending, struct text *why)
{
    struct vm *vm = ending->vm;
    TEXT(delay, 2 * PATH_MAX);
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct vm_runner runner;
    if (!ending->wish->skips_ha && !protection_open(&protection, vm, why))
        return failure_or(why, CODE_HA);
    if (protection.resource == NULL)
        return end_run(ending, why);
    vm_presence_find(vm, &runner);
    const char *off = cib_get(protection.resource, CIB_META, RESOURCE_OFF);
    bool cancels_restart = !runner.is_running && runner.error == 0 && ending->is_final &&
                           (resources_wants_running(&protection.cib, protection.resource) ||
                            (off != NULL && strcmp(off, "crash") == 0));
    if (!cancels_restart && !end_run(ending, why))
        return false;
    cancels_restart = cancels_restart || (ending->is_final && has_died(vm));
    if (!protection_tell_off(&protection.cib, protection.resource, why))
        return failure(why, code_or(why, CODE_HA), "%s may be restarted: %s", vm->name, why->bytes);
    bool has_caught_up = protection_await(protection.resource, NULL, &delay);
    vm_presence_find(vm, &runner);
    if (cancels_restart && runner.is_running) // the restart was under way
        return end_protected(ending, why);
    if (!has_caught_up)
        remark_problem(ending->remarks, "%s: %s", vm->name, delay.bytes);
    else if (cancels_restart)
        run_record_acknowledge(vm);
    return true;
}

bool stop_run(struct vm *vm, const struct stop_wish *wish, const struct remarks *remarks,
              struct text *why)
{
    return end_protected(&(struct ending){vm, wish, .is_final = true, .remarks = remarks}, why);
}

bool stop_for_restart(struct vm *vm, const struct remarks *remarks, struct text *why)
{
    const struct stop_wish wish = {.powers_off = true};
    return end_protected(&(struct ending){vm, &wish, .remarks = remarks}, why);
}

bool stop_save(struct vm *vm, const struct copy_wish *wish, bool skips_ha,
               const struct remarks *remarks, struct text *why)
{
    const struct stop_wish stop = {.skips_ha = skips_ha};
    return target_require(vm, ENGINE_MOVES, why) &&
           end_protected(&(struct ending){vm, &stop, wish, .remarks = remarks}, why);
}
