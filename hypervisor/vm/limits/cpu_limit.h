// SPDX-License-Identifier: Apache-2.0
// Limits the CPU time of a VM process, in a cgroup below the caller's. The supervisor and its other
// children stay outside, so a busy guest does not delay them. With cgroup v2 the new one is
// threaded, because only then may its parent have processes too (cgroup-v2.rst, "Threads").
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

struct text;

// Zeroed: there is no cgroup yet.
struct cpu_limit {
    char folder[PATH_MAX];
    bool is_unified; // cgroup v2
};

// `name` is that of the cgroup, and unique on this host. `percent` is of one CPU; 0 lifts the
// limit. False with one sentence in `why`.
bool cpu_limit_set(struct cpu_limit *limit, const char *name, pid_t process, unsigned percent,
                   struct text *why);
// After the process has ended.
void cpu_limit_end(struct cpu_limit *limit);
