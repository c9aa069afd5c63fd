// SPDX-License-Identifier: Apache-2.0
// lunvm monitor: the clock of the sampler, the alerts and the health's searches. This process
// never touches a volume.
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "fs/protocol/promises/abilities.h"
#include "hypervisor/manage/alerts/sender.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/health/parts.h"
#include "hypervisor/manage/history/sampler.h"
#include "hypervisor/manage/records/local_tasks.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/tool/monitor/monitor_command.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/log/vm_log.h"

enum { SAMPLE_MS = SAMPLE_INTERVAL_S * 1000 };

// Unless the last one still runs.
static void start_round(struct child *child, void (*round)(void))
{
    const struct child_options options = {.death_signal = SIGKILL, .closes_files = true};
    if (!child_wait(child, 0))
        return;
    child_release(child);
    if (child_fork(child, &options) == 0 && child->pid == 0) {
        round();
        _exit(0);
    }
}

static void search(void)
{
    static struct nodes nodes;
    host_records_nodes(&nodes);
    parts_search(nodes.each[nodes.own].name);
}

// Samples are taken at multiples of their interval by the time of day, which is where librrd's
// steps end.
_Noreturn static void keep_time(void)
{
    static struct sampler sampler;
    struct child local = {0}, stored = {0}, searcher = {0};
    uint64_t sampled = clock_now_ms(CLOCK_REALTIME) / SAMPLE_MS;
    for (uint64_t round_ms = clock_now_ms(CLOCK_MONOTONIC) + sender_interval_ms();;) {
        uint64_t time_ms = clock_now_ms(CLOCK_REALTIME), now_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (time_ms / SAMPLE_MS != sampled) {
            sampled = time_ms / SAMPLE_MS;
            sampler_step(&sampler, sampled * SAMPLE_INTERVAL_S);
            task_archive_retry();
        } else if (now_ms >= round_ms) {
            round_ms = now_ms + sender_interval_ms();
            start_round(&local, sender_run_local_round);
            start_round(&stored, sender_run_stored_round);
            start_round(&searcher, search);
        } else {
            poll(NULL, 0, (int)MIN(SAMPLE_MS - time_ms % SAMPLE_MS, round_ms - now_ms));
        }
    }
}

int monitor_run(const struct cli_call *call)
{
    (void)call;
    vm_log_begin();
    if (!record_lock_own())
        return errno == EAGAIN
                   ? tool_fail(CODE_BUSY, "the monitor is already running on this host")
                   : tool_fail(code_of_errno(errno), RECORD_RUN ": %s", strerror(errno));
    ability_hold(ABILITY_MONITOR);
    keep_time();
}
