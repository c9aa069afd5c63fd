// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/precopy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"

enum { SPOOLED_SECTIONS = 32 };      // of which the other side is told at once
enum { SHARED_BYTES_MIN = 4 << 20 }; // for less a frozen guest does not wait for further streams

static bool is_spooled(const struct precopy *copy)
{
    return copy->spool.bytes != NULL;
}

static bool open_spool(struct precopy *copy)
{
    vm_remove_file(copy->vm, VM_SPOOL); // the guest's memory goes into no file of a user's
    int file = vm_open(copy->vm, VM_SPOOL, O_WRONLY | O_CREAT | O_EXCL, 0600);
    section_stream_open(&copy->spool, file, VM_SPOOL, copy->to->why);
    return file >= 0 ||
           section_stream_refuse(&copy->spool, code_of_errno(errno), "%s", strerror(errno));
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

// False: the round has no more. Any thread.
static bool take_pages(struct precopy *copy, struct page_list *list)
{
    list->count = 0;
    list->is_first_round = copy->departure->round_count == 0 && !copy->catches_up;
    pthread_mutex_lock(&copy->lock);
    while (list->count < PAGES_MAX && dirty_pages_take(&copy->dirty, &copy->next_page))
        list->pages[list->count++] = copy->next_page;
    pthread_mutex_unlock(&copy->lock);
    copy->departure->left_bytes -= list->count * GUEST_RAM_PAGE_BYTES;
    copy->departure->copied_bytes += list->count * GUEST_RAM_PAGE_BYTES;
    return list->count > 0;
}

static bool tell_spooled(struct precopy *copy)
{
    return !is_spooled(copy) ||
           (section_say(&copy->spool, "end") && section_say(copy->to, "spooled"));
}

// `bytes_per_s`: at most; 0: as fast as it goes.
static bool copy_on_first(struct precopy *copy, uint64_t bytes_per_s)
{
    struct page_sender *sender = &copy->sender;
    struct page_list list;
    uint64_t begun_ns = clock_now_ns(CLOCK_MONOTONIC), sent_before = sender->sent_bytes;
    for (unsigned count = 1; take_pages(copy, &list); count++) {
        if (!departure_is_live(copy->departure))
            state_index_add(&copy->index, &list, copy->to);
        if (!page_sender_send(sender, &list, is_spooled(copy) ? &copy->spool : copy->to) ||
            ((bytes_per_s > 0 || count % SPOOLED_SECTIONS == 0) && !tell_spooled(copy)))
            return false;
        if (bytes_per_s > 0)
            keep_pace(bytes_per_s, sender->sent_bytes - sent_before, begun_ns);
    }
    return tell_spooled(copy);
}

// Its `why` says if it has failed.
static void *copy_on_further(void *context)
{
    struct precopy_stream *stream = context;
    struct page_list list;
    while (take_pages(stream->copy, &list)) {
        if (!page_sender_send(&stream->sender, &list, &stream->to))
            return NULL;
    }
    if (section_say(&stream->to, "round"))
        section_expect(&stream->to, "round");
    return NULL;
}

static bool is_well(const struct precopy_stream *stream)
{
    return stream->why.length == 0 ||
           section_stream_refuse(stream->copy->machine, stream->why.code, "%s", stream->why.bytes);
}

static bool copy_dirty(struct precopy *copy, bool is_frozen)
{
    bool is_shared =
        !is_spooled(copy) && (!is_frozen || copy->departure->left_bytes >= SHARED_BYTES_MIN);
    unsigned count = 0;
    copy->next_page = 0;
    while (is_shared && count < copy->further_count &&
           pthread_create(&copy->further[count].thread, NULL, copy_on_further,
                          &copy->further[count]) == 0)
        count++;
    bool is_copied = copy_on_first(copy, is_frozen ? 0 : copy->departure->wish.bytes_per_s);
    for (unsigned i = 0; i < count; i++) {
        pthread_join(copy->further[i].thread, NULL);
        is_copied = is_copied && is_well(&copy->further[i]);
    }
    return is_copied;
}

// Nothing is on its way any more: it would not be measured, and the frozen guest would wait for it.
static bool drain(struct precopy *copy)
{
    if (!departure_is_live(copy->departure))
        return fdatasync(copy->to->file) == 0 ||
               section_stream_fail(copy->to, "%s", strerror(errno));
    return section_say(copy->to, "round") && section_expect(copy->to, "round");
}

// --- all of them ---------------------------------------------------------------------------------

bool precopy_add_streams(struct precopy *copy)
{
    const struct departure_wish *wish = &copy->departure->wish;
    if (wish->stream_count <= 1 || wish->is_through_lun || wish->bytes_per_s > 0)
        return true;
    if (!streams_announce(copy->to, wish->stream_count - 1))
        return false;
    while (copy->further_count < wish->stream_count - 1) {
        struct precopy_stream *stream = &copy->further[copy->further_count++];
        stream->copy = copy;
        text_init(&stream->why, stream->why_bytes, sizeof(stream->why_bytes));
        page_sender_init(&stream->sender, remote_ram_read, &copy->ram, wish->compresses);
        if (!streams_connect(&stream->to, copy->to, "stream", copy->departure->manifest.id,
                             &stream->why))
            return is_well(stream);
    }
    copy->departure->further_streams = copy->further_count;
    return true;
}

static bool run_rounds(struct precopy *copy, struct convergence *convergence,
                       enum convergence_verdict *verdict)
{
    struct departure *departure = copy->departure;
    *convergence = departure_judge(&departure->wish);
    do {
        uint64_t begun_ns = clock_now_ns(CLOCK_MONOTONIC);
        struct convergence_round round = {.copied_bytes = departure->left_bytes,
                                          .throttle_percent = convergence->throttle_percent};
        departure->throttle_percent = round.throttle_percent;
        if (!section_put_number(copy->machine, "throttle", round.throttle_percent) ||
            !copy_dirty(copy, false) || !drain(copy) || !precopy_harvest(copy))
            return false;
        round.took_ns = clock_now_ns(CLOCK_MONOTONIC) - begun_ns;
        round.left_bytes = departure->left_bytes;
        *verdict = convergence_judge(convergence, &round);
        departure->round_count++;
        departure->bytes_per_s = convergence->bytes_per_s;
        departure->dirty_bytes_per_s = convergence->dirty_bytes_per_s;
    } while (*verdict == CONVERGENCE_AGAIN);
    return true;
}

bool precopy_converge(struct precopy *copy)
{
    struct departure_wish *wish = &copy->departure->wish;
    struct convergence convergence;
    enum convergence_verdict verdict;
    if ((wish->is_through_lun && !open_spool(copy)) || !precopy_harvest(copy) ||
        !run_rounds(copy, &convergence, &verdict))
        return false;
    if (verdict == CONVERGENCE_STUCK && wish->if_busy == DEPARTURE_THROUGH_LUN &&
        !is_spooled(copy)) {
        wish->bytes_per_s = 0; // it was the network's
        return open_spool(copy) && run_rounds(copy, &convergence, &verdict);
    }
    if (verdict == CONVERGENCE_REACHED || wish->if_busy != DEPARTURE_CANCEL)
        return true;
    departure_fail_busy(&convergence, copy->machine->why);
    return false;
}

bool precopy_finish(struct precopy *copy)
{
    return precopy_harvest(copy) && copy_dirty(copy, true);
}

void precopy_deinit(struct precopy *copy)
{
    for (unsigned i = 0; i < copy->further_count; i++) {
        link_close(&copy->further[i].to);
        page_sender_deinit(&copy->further[i].sender);
    }
    free(copy->index.runs);
    page_sender_deinit(&copy->sender);
    dirty_pages_unmap(&copy->dirty);
    section_stream_close(&copy->spool);
    remote_ram_close(&copy->ram);
}
