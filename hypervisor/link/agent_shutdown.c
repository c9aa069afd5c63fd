// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/agent_shutdown.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/link/control_call.h"

void agent_shutdown_begin(struct child *asker, int (*connect_agent)(const void *context),
                          const void *context)
{
    if (child_fork(asker, &(struct child_options){.death_signal = SIGKILL}) != 0 || asker->pid != 0)
        return;
    TEXT(ignored, 1); // the caller watches whether the guest shuts down
    int socket = connect_agent(context);
    if (socket >= 0)
        agent_call(socket, "guest-shutdown", NULL, &ignored);
    _exit(EXIT_SUCCESS);
}

void agent_shutdown_end(struct child *asker)
{
    child_signal(asker, SIGKILL);
    child_release(asker);
}
