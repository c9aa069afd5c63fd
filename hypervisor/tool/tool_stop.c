// SPDX-License-Identifier: Apache-2.0
// lunvm stop and lunvm reboot.
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/escape.h"
#include "base/text.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/operations/reboot.h"
#include "hypervisor/tool/tool_power.h"

enum { QUIET_MS = 2000 }; // a guest that shuts down at once needs no message
enum { MS_PER_S = 1000 };

struct waiting {
    const struct vm *vm;
    uint64_t timeout_ms;
    uint64_t shown_s; // 0: nothing has been shown
};

// One line, and on a terminal a count of the seconds below it.
static void show(void *context, uint64_t waited_ms, bool is_over)
{
    struct waiting *waiting = context;
    TEXT(limit, NAME_MAX);
    uint64_t waited_s = waited_ms / MS_PER_S;
    if (is_over && waiting->shown_s != 0 && isatty(STDERR_FILENO))
        (void)fputs("\r\033[K", stderr);
    if (is_over || waited_ms < QUIET_MS || waited_s == waiting->shown_s)
        return;
    if (waiting->timeout_ms != STOP_FOR_EVER_MS)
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

static bool parse_timeout(const char *value, uint64_t *timeout_ms, struct text *why)
{
    static const struct value_rule rule = {.name = "--timeout", .example = "2min"};
    *timeout_ms = value == NULL ? STOP_TIMEOUT_MS : STOP_FOR_EVER_MS;
    return value == NULL || strcasecmp(value, "none") == 0 ||
           value_parse_duration(value, &rule, timeout_ms, why);
}

static int stop(struct vm *vm, const struct tool_options *options)
{
    const char *timeout = cli_value(options->call, "timeout");
    struct waiting waiting = {.vm = vm};
    TEXT(why, TOOL_POWER_WHY_BYTES);
    if (!parse_timeout(timeout, &waiting.timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    const struct stop_wish wish = {.shuts_down = !options->is_forced || timeout != NULL,
                                   .timeout_ms = waiting.timeout_ms,
                                   .powers_off = options->is_forced,
                                   .skips_ha = tool_is_given(options, "no-ha"),
                                   .watch = show,
                                   .context = &waiting};
    return tool_conclude(stop_run(vm, &wish, &tool_remarks, &why), CODE_FAILED, &why);
}

// Does not look at the volume, which a fenced host may not have.
static int power_off_here(const struct cli_call *call)
{
    const char *name = call->operands[0];
    char found[PATH_MAX];
    TEXT(why, TOOL_POWER_WHY_BYTES);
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
    return cli_has(call, "here") ? power_off_here(call) : tool_on_vm(call, stop);
}

static int reboot_guest(struct vm *vm, const struct tool_options *options)
{
    uint64_t timeout_ms;
    TEXT(why, TOOL_POWER_WHY_BYTES);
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
