// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/life.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/host/descriptors.h"
#include "base/text.h"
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

// A guest that breaks out finds nothing of the keeper's.
static void close_others(const int *kept, unsigned count)
{
    int next = STDERR_FILENO + 1, first = 0;
    while (first < INT_MAX) {
        first = INT_MAX;
        for (unsigned i = 0; i < count; i++) {
            if (kept[i] >= next && kept[i] < first)
                first = kept[i];
        }
        if (first > next)
            close_range((unsigned)next, (unsigned)first - 1, 0);
        next = first < INT_MAX ? first + 1 : first;
    }
}

static void keep_only_own(const struct machine_options *machine, const struct life_files *files,
                          int channel)
{
    int kept[3 + MACHINE_FILES + MACHINE_CARDS_MAX * CARD_QUEUES_MAX] = {channel, files->locks[0],
                                                                         files->locks[1]};
    unsigned count = 3 + MACHINE_FILES;
    memcpy(kept + 3, machine->files, sizeof(machine->files));
    for (unsigned i = 0; i < machine->card_count; i++) {
        const struct card_files *held = &machine->cards[i].held;
        memcpy(kept + count, held->taps, held->count * sizeof(*kept));
        count += held->count;
    }
    close_others(kept, count);
}

_Noreturn static void live(const struct machine_options *machine, const struct life_files *files,
                           int channel)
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
    keep_only_own(machine, files, channel);
    descriptors_reserve(DESCRIPTORS);
    enum machine_end end = machine_run(machine, channel, &why);
    char *rest = end == MACHINE_FAILED ? why.bytes : NULL;
    if (strsep(&rest, "\n") != NULL) // cuts `why` after its first line
        vm_log_failure(&why);
    while (rest != NULL)
        vm_log("%s", strsep(&rest, "\n"));
    _exit(statuses[end]);
}

pid_t life_begin(const struct machine_options *machine, const struct life_files *files, int channel)
{
    fflush(NULL);
    pid_t child = fork();
    if (child == 0)
        live(machine, files, channel);
    return child;
}

int life_status(int waited)
{
    return WIFEXITED(waited) ? WEXITSTATUS(waited) : EXIT_FAILURE;
}
