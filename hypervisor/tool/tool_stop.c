// SPDX-License-Identifier: Apache-2.0
// lunvm stop: presses a VM's power button, asks its guest agent and waits, or powers the VM off.
// lunvm reboot waits in the same way.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/agent_shutdown.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/cluster/host_steps.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/operations/reboot.h"
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/vm/catalog/vm_id.h"

enum {
    TIMEOUT_MS = 300000,
    ANSWER_MS = 60000,
    QUIET_MS = 2000, // a guest that shuts down at once needs no message
    LOOK_EVERY_US = 50000,
    MS_PER_S = 1000,
    WHY_BYTES = PATH_MAX + 500,
};

#define FOR_EVER_MS (UINT64_MAX / 2)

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
    uint64_t timeout_ms;
    uint64_t shown_s;   // 0: nothing has been shown
    struct child asker; // of the guest agent
};

static int connect_agent(const void *vm)
{
    TEXT(ignored, 1);
    return vm_connect(vm, "agent", &ignored);
}

static void ask_agent(struct waiting *waiting)
{
    agent_shutdown_end(&waiting->asker);
    agent_shutdown_begin(&waiting->asker, connect_agent, waiting->vm);
}

// One line, and on a terminal a count of the seconds below it.
static void show(struct waiting *waiting, uint64_t waited_ms)
{
    TEXT(limit, NAME_MAX);
    uint64_t waited_s = waited_ms / MS_PER_S;
    if (waited_ms < QUIET_MS || waited_s == waiting->shown_s)
        return;
    if (waiting->timeout_ms != FOR_EVER_MS)
        text_add(&limit, " of %" PRIu64 " s", waiting->timeout_ms / MS_PER_S);
    if (waiting->shown_s == 0)
        escape_fprintf(stderr,
                       "lunvm: waiting for %s to shut down; Ctrl-C stops waiting, and `lunvm stop "
                       "--force` powers it off\n",
                       waiting->vm->name);
    if (isatty(STDERR_FILENO))
        (void)fprintf(stderr, "\r%" PRIu64 " s%s ", waited_s, limit.bytes);
    waiting->shown_s = waited_s;
}

// The button is pressed again only in the same run: the VM may have been started anew meanwhile.
static bool wait_until_off(struct waiting *waiting, struct vm_runner *runner)
{
    const struct vm_runner first = *runner;
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC), pressed_ms = 0;
    for (;; usleep(LOOK_EVERY_US)) {
        TEXT(ignored, 1);
        uint64_t waited_ms = clock_now_ms(CLOCK_MONOTONIC) - begun_ms;
        vm_presence_follow(waiting->vm, runner);
        if (!runner->is_running || waited_ms >= waiting->timeout_ms)
            return !runner->is_running;
        show(waiting, waited_ms);
        if (waited_ms - pressed_ms >= CONTROL_PRESS_AGAIN_MS &&
            strcmp(runner->group, first.group) == 0) {
            ask(waiting->vm, "system_powerdown", &ignored);
            ask_agent(waiting);
            pressed_ms = waited_ms;
        }
    }
}

static bool shut_down(struct vm *vm, uint64_t timeout_ms, struct text *why)
{
    struct waiting waiting = {.vm = vm, .timeout_ms = timeout_ms};
    struct vm_runner runner = {.is_running = false};
    vm_presence_follow(vm, &runner);
    if (!ask(vm, "system_powerdown", why))
        return false;
    ask_agent(&waiting);
    bool is_off = wait_until_off(&waiting, &runner);
    agent_shutdown_end(&waiting.asker);
    if (waiting.shown_s != 0 && isatty(STDERR_FILENO))
        (void)fputs("\r\033[K", stderr);
    if (!is_off)
        text_fail(
            why, CODE_GUEST_SILENT,
            "%s: the guest has not shut down within %g s and is still running; it may ignore "
            "the power button and have no guest agent. Shut it down from inside, wait longer with "
            "--timeout, or power it off with --force",
            vm->name, (double)timeout_ms / MS_PER_S);
    return is_off;
}

// --- the subcommand ------------------------------------------------------------------------------

// The reply of a supervisor on another node can be lost when it exits while corosync is busy.
int tool_power_off(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    struct waiting waiting = {.vm = vm, .timeout_ms = QUIET_MS};
    struct vm_runner runner = {.is_running = false};
    TEXT(why, WHY_BYTES);
    char folder[VM_RUN_PATH_BYTES];
    TEXT(ignored, 1);
    CLEANUP_JSON struct json_object *tolerance =
        vm_tolerance_may_be_enabled(vm) ? standby_query(vm, &ignored) : NULL;
    bool lacks_lock = vm_presence_follow(vm, &runner);
    if (!ask(vm, "quit", &why) && !(runner.is_running && wait_until_off(&waiting, &runner)))
        return tool_fail_why(CODE_FAILED, &why);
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
    return TOOL_EXIT_OK;
}

static bool parse_timeout(const char *value, uint64_t *timeout_ms, struct text *why)
{
    static const struct value_rule rule = {.name = "--timeout", .example = "2min"};
    *timeout_ms = value == NULL ? TIMEOUT_MS : FOR_EVER_MS;
    return value == NULL || strcasecmp(value, "none") == 0 ||
           value_parse_duration(value, &rule, timeout_ms, why);
}

static int stop(struct vm *vm, const struct tool_options *options)
{
    const char *timeout = cli_value(options->call, "timeout");
    uint64_t timeout_ms;
    TEXT(why, WHY_BYTES);
    if (!parse_timeout(timeout, &timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (options->is_forced && timeout == NULL)
        return tool_power_off(vm, options);
    if (shut_down(vm, timeout_ms, &why))
        return TOOL_EXIT_OK;
    if (!options->is_forced)
        return tool_fail_why(CODE_FAILED, &why);
    int status = tool_power_off(vm, options);
    if (status == TOOL_EXIT_OK)
        tool_say_warning("%s did not shut down and was powered off.", vm->name);
    return status;
}

static int stop_protected(struct vm *vm, const struct tool_options *options)
{
    return tool_protected_stop(vm, options, stop);
}

// Does not look at the volume, which a fenced host may not have.
static int power_off_here(const struct cli_call *call)
{
    const char *name = call->operands[0];
    char found[PATH_MAX];
    TEXT(why, WHY_BYTES);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    if (!cli_has(call, "force") || cli_has(call, "timeout"))
        return tool_refuse("--here powers the VM off at once: give --force, and no --timeout");
    int status = tool_find_here(name, found);
    if (status != TOOL_EXIT_OK)
        return status;
    if (local_vm_power_off(found, &why))
        return TOOL_EXIT_OK;
    if (!local_vm_is_powered_off(found))
        return tool_fail(code_or(&why, CODE_FAILED), "%s: %s", name, why.bytes);
    tool_say_warning("%s is powered off. It can be started again when its volume responds.", name);
    return TOOL_EXIT_OK;
}

static int run_stop(const struct cli_call *call)
{
    return cli_has(call, "here") ? power_off_here(call) : tool_on_vm(call, stop_protected);
}

static int reboot_guest(struct vm *vm, const struct tool_options *options)
{
    uint64_t timeout_ms;
    TEXT(why, WHY_BYTES);
    if (!parse_timeout(cli_value(options->call, "timeout"), &timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (!reboot_run(vm, timeout_ms, &why))
        return tool_fail_why(CODE_FAILED, &why);
    pending_warn(vm, &tool_remarks);
    return TOOL_EXIT_OK;
}

static int run_reboot(const struct cli_call *call)
{
    return tool_on_vm(call, reboot_guest);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option timeout_options[] = {
    {.name = "timeout",
     .value = "TIME",
     .help = "How long to wait for the guest; a plain number is seconds, and none waits for ever "
             "(default: 5min)"},
    {0},
};

static const struct cli_option stop_options[] = {
    {.name = "force",
     .help = "Power the VM off instead of pressing its power button; with --timeout, only if the "
             "guest has not shut down by then"},
    {.name = "here",
     .help = "With --force: power off the instance on this host, even if the VM has been started "
             "elsewhere since this host was fenced"},
    {0},
};

const struct cli_command tool_stop_command = {
    .name = "stop",
    .operands = "NAME",
    .summary = "Shut a VM down and wait until it is off",
    .notes = "It presses the power button and asks the guest agent. If the guest has not shut down "
             "in time, the command fails and the VM keeps running.",
    .examples = "lunvm stop web\n"
                "lunvm stop web --timeout 1min --force\n",
    .options = {timeout_options, stop_options, tool_no_ha_options, tool_outcome_options},
    .run = run_stop,
};

const struct cli_command tool_reboot_command = {
    .name = "reboot",
    .operands = "NAME",
    .summary = "Restart the guest's system in an orderly way",
    .notes = "It asks the guest agent. Without one it presses the power button, and the VM boots "
             "again when the guest has shut down. The command ends when the boot begins.",
    .examples = "lunvm reboot web\n",
    .options = {timeout_options, tool_outcome_options},
    .run = run_reboot,
};
