// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/lane_wait.h"

#include "base/host/clock.h"

void lane_wait_begin_for(struct lane_wait *wait, const char *operation, uint64_t inode,
                         uint32_t pid)
{
    atomic_store_explicit(&wait->inode, inode, memory_order_relaxed);
    atomic_store_explicit(&wait->pid, pid, memory_order_relaxed);
    lane_wait_begin(wait, operation, clock_now_ns(CLOCK_MONOTONIC));
}

static void renew_mark(struct lane_wait *wait, uint64_t since_ns, uint64_t boot_ns)
{
    uint64_t now_ns = clock_now_ns(CLOCK_MONOTONIC);
    uint64_t age_ns = now_ns > since_ns ? now_ns - since_ns : 0;
    wait->marked_since_ns = since_ns;
    wait->mark = (struct wait_mark){.since_ns = boot_ns > age_ns ? boot_ns - age_ns : 0};
}

bool lane_wait_read(struct lane_wait *wait, uint64_t boot_ns, struct request_wait *out)
{
    uint64_t since_ns = atomic_load_explicit(&wait->since_ns, memory_order_acquire);
    if (since_ns == 0)
        return false;
    if (since_ns != wait->marked_since_ns)
        renew_mark(wait, since_ns, boot_ns);
    *out = (struct request_wait){
        .operation = atomic_load_explicit(&wait->operation, memory_order_relaxed),
        .cause = atomic_load_explicit(&wait->cause, memory_order_relaxed),
        .inode = atomic_load_explicit(&wait->inode, memory_order_relaxed),
        .pid = atomic_load_explicit(&wait->pid, memory_order_relaxed),
        .coroutine = wait->coroutine,
        .mark = &wait->mark,
    };
    return true;
}
