// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/link/terminal.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

// False: Ctrl-] was typed. At the end of what is typed *is_typing becomes false, and the other end
// says the rest and hangs up.
static bool pass_typed(int line, bool *is_typing)
{
    uint8_t bytes[256];
    int count = terminal_read(bytes, sizeof(bytes));
    if (count == -EINTR)
        return true;
    if (count > 0 && terminal_is_one() && memchr(bytes, TERMINAL_LEAVE, (size_t)count) != NULL)
        return false;
    if (count > 0)
        return send(line, bytes, (size_t)count, MSG_NOSIGNAL) == count;
    *is_typing = false;
    return shutdown(line, SHUT_WR) == 0;
}

static bool pass_said(int line)
{
    uint8_t bytes[4096];
    ssize_t count = recv(line, bytes, sizeof(bytes), 0);
    for (ssize_t i = 0; i < count; i++)
        terminal_write(bytes[i]);
    return count > 0 || (count < 0 && errno == EINTR);
}

static void talk(int line)
{
    bool goes_on = true, is_typing = true;
    while (goes_on) {
        struct pollfd files[] = {{is_typing ? STDIN_FILENO : -1, POLLIN, 0}, {line, POLLIN, 0}};
        if (poll(files, 2, -1) < 0)
            continue;
        if (files[1].revents != 0)
            goes_on = pass_said(line);
        if (goes_on && files[0].revents != 0)
            goes_on = pass_typed(line, &is_typing);
    }
}

static int open_console(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, 1024);
    (void)options;
    int line = vm_connect(vm, "console", &why);
    if (line < 0)
        return tool_fail_why(CODE_SCREEN, &why);
    if (terminal_is_one())
        fputs("lunvm: press Ctrl-] to disconnect\n", stderr);
    terminal_begin();
    talk(line);
    terminal_end();
    close(line);
    return TOOL_EXIT_OK;
}

static int run_console(const struct cli_call *call)
{
    return tool_on_vm(call, open_console);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_console_command = {
    .name = "console",
    .operands = "NAME",
    .summary = "Connect this terminal to the serial console of a VM",
    .notes = "Ctrl-] disconnects.",
    .examples = "lunvm console web\n",
    .run = run_console,
};
