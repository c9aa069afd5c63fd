// SPDX-License-Identifier: Apache-2.0
// Verbs that ask the keeper of a running machine.
#include "base/text.h"
#include "hypervisor/keeper/control_call.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

static int ask(const struct vm *vm, const char *command)
{
    TEXT(why, 1024);
    int socket = vm_connect(vm, "control", &why);
    if (socket < 0)
        return tool_fail("%s", why.bytes);
    return control_call(socket, command, NULL, NULL, &why)
               ? TOOL_EXIT_OK
               : tool_fail("%s: %s", vm->name, why.bytes);
}

static int stop(struct vm *vm, const struct tool_options *options)
{
    int status = ask(vm, options->is_forced ? "quit" : "system_powerdown");
    if (status == TOOL_EXIT_OK)
        vm_wait(vm);
    return status;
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

int tool_cancel(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, cancel);
}

int tool_stop(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, stop);
}

int tool_pause(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, pause_it);
}

int tool_resume(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, resume);
}

int tool_reset(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, reset);
}
