// SPDX-License-Identifier: Apache-2.0
// Verbs that ask the keeper of a running machine.
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

enum { HERE_ANSWER_MS = 30000 };

int tool_find_here(const char *name, char folder[PATH_MAX])
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    const char *found = NULL;
    local_vms_list(&folders);
    local_standbys_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        if (!local_vm_is_named(folders.each[i], name))
            continue;
        if (found != NULL)
            return tool_fail(CODE_AMBIGUOUS,
                             "%s: the name is ambiguous; give the VM's absolute path", name);
        found = folders.each[i];
    }
    if (found == NULL)
        return tool_fail(geteuid() == 0 ? CODE_NO_VM : CODE_PERMISSION, "%s: %s", name,
                         geteuid() == 0 ? "no VM with this name or absolute path runs on this host"
                                        : "permission denied: run as root to control the VM");
    text_copy(folder, PATH_MAX, found);
    return TOOL_EXIT_OK;
}

static int ask_here(const struct cli_call *call, const char *command)
{
    char folder[PATH_MAX];
    TEXT(why, 1024);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    int status = tool_find_here(call->operands[0], folder);
    if (status != TOOL_EXIT_OK ||
        local_vm_call(folder, command, NULL, clock_now_ms(CLOCK_MONOTONIC) + HERE_ANSWER_MS, &why))
        return status;
    return tool_fail(code_or(&why, CODE_FAILED), "%s: %s", call->operands[0], why.bytes);
}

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
    return cli_has(call, "here") ? ask_here(call, "stop") : tool_on_vm(call, pause_it);
}

static int run_resume(const struct cli_call *call)
{
    return cli_has(call, "here") ? ask_here(call, "cont") : tool_on_vm(call, resume);
}

static int run_reset(const struct cli_call *call)
{
    return cli_has(call, "here") ? ask_here(call, "system_reset") : tool_on_vm(call, reset);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option here_options[] = {
    {.name = "here",
     .help = "Act on the VM that runs on this host, without reading its volume, which may be "
             "stalled"},
    {0},
};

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
    .options = {here_options, tool_outcome_options},
    .run = run_pause,
};

const struct cli_command tool_resume_command = {
    .name = "resume",
    .operands = "NAME",
    .summary = "Resume a paused VM",
    .examples = "lunvm resume web\n",
    .options = {here_options, tool_outcome_options},
    .run = run_resume,
};

const struct cli_command tool_reset_command = {
    .name = "reset",
    .operands = "NAME",
    .summary = "Reset a VM without shutting the guest down",
    .notes = "A paused VM runs afterwards.",
    .examples = "lunvm reset web\n",
    .options = {here_options, tool_outcome_options},
    .run = run_reset,
};
