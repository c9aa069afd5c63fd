// SPDX-License-Identifier: Apache-2.0
// Linked into a lunvm of the tests: whoever reaches a step for which there is a file /run/halt-STEP
// takes that away, makes /run/halted a link that says his process's number, and stands still until
// SIGCONT. While there is a file /run/only-on-demand a lazy load reads nothing ahead.
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "hypervisor/link/moving/step.h"

void real_reach(enum move_step step) __asm__("__real_move_step_reach");
void halting_reach(enum move_step step) __asm__("__wrap_move_step_reach");

void halting_reach(enum move_step step)
{
    char path[64], process[16];
    real_reach(step);
    snprintf(path, sizeof(path), "/run/halt-%s", move_step_name(step));
    snprintf(process, sizeof(process), "%d", getpid());
    if (unlink(path) == 0 && symlink(process, "/run/halted") == 0)
        raise(SIGSTOP);
}

int real_poll(struct pollfd *files, nfds_t count, int patience_ms) __asm__("__real_poll");
int patient_poll(struct pollfd *files, nfds_t count, int patience_ms) __asm__("__wrap_poll");

// The loader's thread polls two files. The supervisor's control thread polls one, and must go on.
int patient_poll(struct pollfd *files, nfds_t count, int patience_ms)
{
    int news = real_poll(files, count, patience_ms);
    while (news == 0 && count == 2 && gettid() != getpid() &&
           access("/run/only-on-demand", F_OK) == 0)
        news = real_poll(files, count, 50);
    return news;
}
