// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/life.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/descriptors.h"
#include "base/text.h"
#include "hypervisor/engine/channel/inheritance.h"
#include "hypervisor/engine/native/machine/machine.h"
#include "hypervisor/vm/log/vm_log.h"

enum { WHY_BYTES = 4096, DESCRIPTORS = 2048 };

// The parent may have kept its signals for a descriptor.
static void begin_as_new(void)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
}

_Noreturn static void live(const struct machine_options *machine, const struct life_files *files,
                           int channel, int usher)
{
    static const int statuses[] = {[MACHINE_OFF] = EXIT_SUCCESS,
                                   [MACHINE_RESET] = LIFE_RESET,
                                   [MACHINE_LEFT] = EXIT_FAILURE,
                                   [MACHINE_FAILED] = EXIT_FAILURE};
    TEXT(why, WHY_BYTES);
    begin_as_new();
    if (files->console >= 0 &&
        (dup2(files->console, STDIN_FILENO) < 0 || dup2(files->console, STDOUT_FILENO) < 0))
        _exit(EXIT_FAILURE);
    inheritance_keep_own(machine, files, channel, usher);
    disk_sockets_use_usher(usher);
    descriptors_reserve(DESCRIPTORS);
    enum machine_end end = machine_run(machine, channel, &why);
    char *rest = end == MACHINE_FAILED ? why.bytes : NULL;
    if (strsep(&rest, "\n") != NULL) // cuts `why` after its first line
        vm_log_failure(&why);
    while (rest != NULL)
        vm_log("%s", strsep(&rest, "\n"));
    _exit(statuses[end]);
}

pid_t life_begin(const struct machine_options *machine, const struct life_files *files, int channel,
                 struct usher *usher)
{
    CLEANUP_CLOSE int asking = usher_start(usher, machine);
    fflush(NULL);
    pid_t child = asking >= 0 ? fork() : -1;
    if (child == 0)
        live(machine, files, channel, asking);
    return child;
}

int life_status(int waited)
{
    return WIFEXITED(waited) ? WEXITSTATUS(waited) : EXIT_FAILURE;
}
