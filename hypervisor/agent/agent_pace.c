// SPDX-License-Identifier: Apache-2.0
// Every host records the result of each action, at a cost that grows with the number of VMs.
// pacemaker-based serves no client while results are queued (its corosync source has the higher
// priority in the main loop), and pacemakerd kills a daemon that has missed five checks in a row.
// `batch-limit` bounds that queue, but quick actions would never let it run empty. So an action
// begins only when this host's daemons have answered, and have then had as much time again. That
// leaves them about half idle, whatever the number of VMs and the speed of the host.
#include <stdlib.h>
#include <sys/param.h>

#include "base/host/clock.h"
#include "hypervisor/agent/agent_private.h"

enum { ASK_MS_MAX = 5000, TIMEOUT_SHARE = 16, US_PER_MS = 1000, DECIMAL = 10 };

// Only the time counts: a daemon that cannot be asked is not busy with our results.
static void ask(const char *const *arguments, uint64_t deadline_ms)
{
    const struct child_options silent = {
        .input = CHILD_NOTHING, .output = CHILD_NOTHING, .errors = CHILD_NOTHING};
    CLEANUP_CHILD struct child question = {.pid = 0};
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (now_ms < deadline_ms && child_start(&question, arguments, &silent) == 0)
        child_finish(&question, (int)(deadline_ms - now_ms));
}

void agent_keep_pace(void)
{
    uint64_t timeout_ms = strtoull(agent_parameter("CRM_meta_timeout"), NULL, DECIMAL);
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    uint64_t deadline_ms = begun_ms + MIN(ASK_MS_MAX, timeout_ms / TIMEOUT_SHARE);
    ask(CHILD_ARGUMENTS("cibadmin", "--query", "--no-children"), deadline_ms);
    ask(CHILD_ARGUMENTS("stonith_admin", "--list-registered"), deadline_ms);
    usleep((useconds_t)((clock_now_ms(CLOCK_MONOTONIC) - begun_ms) * US_PER_MS));
}
