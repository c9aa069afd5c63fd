// SPDX-License-Identifier: Apache-2.0
// Verbs that ask the keeper of a running machine.
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

static int ask(const struct vm *vm, const char *command)
{
    TEXT(why, 1024);
    int socket = vm_connect(vm, "control", &why);
    if (socket < 0)
        return tool_fail_why(CODE_FAILED, &why);
    return control_call(socket, command, NULL, NULL, &why)
               ? TOOL_EXIT_OK
               : tool_fail(code_or(&why, CODE_FAILED), "%s: %s", vm->name, why.bytes);
}

static int pause_it(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    return ask(vm, "stop");
}

static int resume(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    return ask(vm, "cont");
}

static int reset(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    return ask(vm, "system_reset");
}

static int cancel(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    return ask(vm, "migrate_cancel");
}

static int run_cancel(const struct cli_call *call)
{
    return tool_on_vm(call, cancel);
}

static int run_pause(const struct cli_call *call)
{
    return tool_on_vm(call, pause_it);
}

static int run_resume(const struct cli_call *call)
{
    return tool_on_vm(call, resume);
}

static int run_reset(const struct cli_call *call)
{
    return tool_on_vm(call, reset);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_cancel_command = {
    .name = "cancel",
    .operands = "NAME",
    .summary = "Cancel the live migration, the save or the restore of a VM",
    .examples = "lunvm cancel web\n",
    .options = {tool_outcome_options},
    .run = run_cancel,
};

const struct cli_command tool_pause_command = {
    .name = "pause",
    .operands = "NAME",
    .summary = "Pause the vCPUs of a VM",
    .examples = "lunvm pause web\n",
    .options = {tool_outcome_options},
    .run = run_pause,
};

const struct cli_command tool_resume_command = {
    .name = "resume",
    .operands = "NAME",
    .summary = "Resume a paused VM",
    .examples = "lunvm resume web\n",
    .options = {tool_outcome_options},
    .run = run_resume,
};

const struct cli_command tool_reset_command = {
    .name = "reset",
    .operands = "NAME",
    .summary = "Reset a VM without shutting the guest down",
    .notes = "A paused VM runs afterwards.",
    .examples = "lunvm reset web\n",
    .options = {tool_outcome_options},
    .run = run_reset,
};
