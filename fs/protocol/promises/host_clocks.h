// SPDX-License-Identifier: Apache-2.0
// What the daemons of a volume know of their hosts' clocks, for whatever deletes by dates
// (rule 125). Each daemon watches its own for jumps. Nothing here touches the volume. Needs root.
#pragma once

#include "base/jobs/job_policy.h"

// Zeroed at first. It spares the daemons a question for each of a job's VMs.
struct host_clocks {
    struct clock_facts facts;
    uint64_t asked_ms;
};

// The present facts of the volume that holds `path`. A host that does not answer is left out,
// because the dates that it has written speak for it.
const struct clock_facts *host_clocks_read(struct host_clocks *clocks, const char *path);
