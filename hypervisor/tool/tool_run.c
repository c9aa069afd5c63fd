// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "hypervisor/machine/life.h"
#include "hypervisor/machine/terminal.h"
#include "hypervisor/tool/tool.h"

static void on_end(int signal)
{
    terminal_end(); // NOLINT(bugprone-signal-handler): tcsetattr alone
    _exit(128 + signal);
}

static int live_once(const struct machine_options *machine)
{
    const struct life_files none = {-1, -1, {-1, -1}};
    int waited = 0;
    pid_t child = life_begin(machine, &none);
    if (child < 0)
        return tool_fail("no process can be started: %s", strerror(errno));
    while (waitpid(child, &waited, 0) < 0 && errno == EINTR)
        continue;
    return life_status(waited);
}

int tool_run(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    int status = tool_parse(verb, argc, argv, &options);
    if (status >= 0)
        return status;
    if ((status = tool_check_start(&options)) != 0)
        return status;
    memcpy(options.machine.disks, options.disks, sizeof(options.disks));
    options.machine.disk_count = options.disk_count;
    if (terminal_is_one())
        fputs("lunvm: Ctrl-] ends the machine\n", stderr);
    signal(SIGTERM, on_end);
    signal(SIGHUP, on_end);
    signal(SIGINT, on_end);
    terminal_begin();
    do {
        status = live_once(&options.machine);
    } while (status == LIFE_RESET && options.resets);
    terminal_end();
    for (unsigned i = 0; i < VIRTIO_CONSOLE_PORTS_MAX; i++) {
        if (options.machine.ports[i].path != NULL)
            unlink(options.machine.ports[i].path);
    }
    return status == LIFE_RESET ? TOOL_EXIT_OK : status;
}
