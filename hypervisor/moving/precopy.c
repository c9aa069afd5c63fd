// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/moving/precopy.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/base/text.h"
#include "hypervisor/machine/host_clock.h"
#include "hypervisor/moving/convergence.h"

enum { SPOOLED_SECTIONS = 32 }; // of which the other side is told at once

static bool is_spooled(const struct precopy *copy)
{
    return copy->spool.bytes != NULL;
}

static bool open_spool(struct precopy *copy)
{
    char path[VM_PATH_BYTES];
    vm_path(copy->vm, VM_SPOOL, path);
    int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    section_stream_open(&copy->spool, file, VM_SPOOL, copy->to->why);
    return file >= 0 || section_stream_fail(&copy->spool, "%s", strerror(errno));
}

// --- a round -------------------------------------------------------------------------------------

bool precopy_harvest(struct precopy *copy)
{
    if (!section_say(copy->machine, "harvest") || !section_expect(copy->machine, "harvested"))
        return false;
    copy->departure->left_bytes = dirty_pages_bytes(&copy->dirty);
    return true;
}

static void keep_pace(uint64_t bytes_per_s, uint64_t bytes, uint64_t since_ns)
{
    uint64_t due_ns = since_ns + (uint64_t)(1e9 * (double)bytes / (double)bytes_per_s);
    const struct timespec due = {(time_t)(due_ns / 1000000000), (long)(due_ns % 1000000000)};
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
}

// `bytes_per_s`: at most; 0: as fast as it goes.
static bool copy_dirty(struct precopy *copy, uint64_t bytes_per_s)
{
    struct departure *departure = copy->departure;
    struct page_sender *sender = &copy->sender;
    uint64_t begun_ns = host_clock_ns(CLOCK_MONOTONIC), sent_before = sender->sent_bytes;
    bool is_over = false;
    for (unsigned count = 1; !is_over; count++) {
        if (!page_sender_send(sender, &copy->dirty, is_spooled(copy) ? &copy->spool : copy->to,
                              &is_over))
            return false;
        departure->left_bytes -= sender->copied_bytes - departure->copied_bytes;
        departure->copied_bytes = sender->copied_bytes;
        if (is_spooled(copy) && (is_over || bytes_per_s > 0 || count % SPOOLED_SECTIONS == 0) &&
            !(section_say(&copy->spool, "end") && section_say(copy->to, "spooled")))
            return false;
        if (bytes_per_s > 0)
            keep_pace(bytes_per_s, sender->sent_bytes - sent_before, begun_ns);
    }
    return true;
}

// Nothing is on its way any more: it would not be measured, and the frozen guest would wait for it.
static bool drain(struct precopy *copy)
{
    if (copy->departure->wish.kind != DEPARTURE_MIGRATES)
        return fdatasync(copy->to->file) == 0 ||
               section_stream_fail(copy->to, "%s", strerror(errno));
    return section_say(copy->to, "round") && section_expect(copy->to, "round");
}

// --- all of them ---------------------------------------------------------------------------------

static bool run_rounds(struct precopy *copy, enum convergence_verdict *verdict)
{
    struct departure *departure = copy->departure;
    struct convergence convergence = {.goal_ns = departure->wish.downtime_ms * 1000000};
    do {
        uint64_t begun_ns = host_clock_ns(CLOCK_MONOTONIC), bytes = departure->left_bytes;
        if (!section_put_number(copy->machine, "throttle", convergence.throttle_percent) ||
            !copy_dirty(copy, departure->wish.bytes_per_s) || !drain(copy) ||
            !precopy_harvest(copy))
            return false;
        *verdict = convergence_judge(&convergence, bytes, host_clock_ns(CLOCK_MONOTONIC) - begun_ns,
                                     departure->left_bytes);
        departure->round_count++;
        departure->bytes_per_s = convergence.bytes_per_s;
        departure->dirty_bytes_per_s = convergence.dirty_bytes_per_s;
        departure->throttle_percent = convergence.throttle_percent;
    } while (*verdict == CONVERGENCE_AGAIN);
    return true;
}

bool precopy_converge(struct precopy *copy)
{
    struct departure_wish *wish = &copy->departure->wish;
    enum convergence_verdict verdict;
    if (!dirty_pages_add_used(&copy->dirty, copy->sender.memory))
        return section_stream_fail(copy->machine, "the guest's memory: %s", strerror(errno));
    if ((wish->is_through_lun && !open_spool(copy)) || !precopy_harvest(copy) ||
        !run_rounds(copy, &verdict))
        return false;
    if (verdict == CONVERGENCE_STUCK && wish->if_busy == DEPARTURE_THROUGH_LUN &&
        !is_spooled(copy)) {
        wish->bytes_per_s = 0; // it was the network's
        return open_spool(copy) && run_rounds(copy, &verdict);
    }
    return verdict == CONVERGENCE_REACHED || wish->if_busy != DEPARTURE_CANCEL ||
           section_stream_fail(copy->machine,
                               "the guest writes to its memory faster than that is copied: allow "
                               "more --downtime, or say --if-busy force");
}

bool precopy_finish(struct precopy *copy)
{
    return precopy_harvest(copy) && copy_dirty(copy, 0);
}
