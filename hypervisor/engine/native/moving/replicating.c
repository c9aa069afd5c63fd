// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/replicating.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/socket_files.h"
#include "base/memory.h"
#include "hypervisor/engine/native/machine/checkpoint.h"
#include "hypervisor/engine/native/moving/page_changes.h"
#include "hypervisor/engine/native/moving/sent_pages.h"
#include "hypervisor/link/link.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES };

struct replicating {
    struct mover *mover;
    struct checkpoint checkpoint;
    uint64_t memory_pages;
    uint8_t *sent_state; // as the standby has it; it begins with zeroes
    struct sent_pages sent_pages;
    struct change_sender sender;
};

static bool send_page(struct replicating *r, uint64_t page, const uint8_t *bytes,
                      const uint8_t *theirs)
{
    bool is_sent = change_sender_add(&r->sender, page, bytes, theirs);
    r->mover->departure->epochs.sent_bytes = r->sender.sent_bytes;
    return is_sent;
}

static bool send_memory(struct replicating *r, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        uint64_t page = r->checkpoint.numbers[i];
        const uint8_t *bytes = checkpoint_copy(&r->checkpoint, i);
        if (page >= r->memory_pages)
            return section_stream_fail(&r->mover->machine, "a checkpoint does not match this VM");
        if (!send_page(r, page, bytes, sent_pages_find(&r->sent_pages, page)))
            return false;
        sent_pages_keep(&r->sent_pages, page, bytes);
    }
    return true;
}

static bool send_state(struct replicating *r, uint64_t bytes)
{
    for (uint64_t at = 0; at < bytes; at += PAGE) {
        if (!send_page(r, r->memory_pages + at / PAGE, r->checkpoint.state + at,
                       r->sent_state + at))
            return false;
        memcpy(r->sent_state + at, r->checkpoint.state + at, PAGE);
    }
    return change_sender_flush(&r->sender);
}

static bool send_epoch(struct replicating *r)
{
    struct mover *mover = r->mover;
    struct checkpoint_wire wire;
    if (!section_get(&mover->machine) ||
        !checkpoint_take_wire(&r->checkpoint, &mover->machine, &wire))
        return false;
    uint64_t begun_ns = clock_now_ns(CLOCK_MONOTONIC);
    if (!send_memory(r, le64_get(wire.page_count)) || !send_state(r, le64_get(wire.state_bytes)))
        return false;
    checkpoint_trim(&r->checkpoint, le64_get(wire.page_count));
    mover->departure->may_have_gone = true;
    if (!section_pass(&mover->machine, &mover->to) || !section_expect(&mover->to, "safe") ||
        !section_pass(&mover->to, &mover->machine))
        return false;
    epoch_figures_add(&mover->departure->epochs, le64_get(wire.pause_ns),
                      clock_now_ns(CLOCK_MONOTONIC) - begun_ns);
    return true;
}

static bool check_cards(struct mover *mover)
{
    return section_say(&mover->machine, "cards") && section_expect(&mover->machine, "cards") &&
           section_pass(&mover->machine, &mover->to) && section_expect(&mover->to, "fits");
}

static bool hold_output(struct replicating *r)
{
    struct section_stream *machine = &r->mover->machine;
    const struct iovec byte = {(void *)"", 1};
    CLEANUP_CLOSE int file = checkpoint_make(r->memory_pages * PAGE);
    if (file < 0 || !checkpoint_map(&r->checkpoint, file, r->memory_pages * PAGE) ||
        !section_say(machine, "hold") || !socket_files_send(machine->file, &byte, 1, &file, 1, 0))
        return section_stream_fail(machine, "cannot allocate a checkpoint: %s", strerror(errno));
    return section_expect(machine, "holds");
}

// If the VM process has hung up, that is the reason, whichever call has failed first.
static void hear_last_word(struct mover *mover)
{
    struct section_stream *machine = &mover->machine;
    if (section_is(machine, "error") ||
        poll(&(struct pollfd){machine->file, POLLRDHUP, 0}, 1, 0) != 1)
        return;
    text_init(&mover->why, mover->why.bytes, mover->why.capacity);
    while (section_get(machine))
        continue;
    mover->departure->has_lost_process = !section_is(machine, "error");
}

// The renewal comes when the disks write through, and so makes all earlier writes durable. The
// first checkpoint has what the pre-copy has left, and gets a migration's patience.
void replicating_run(struct mover *mover, struct precopy *copy)
{
    const struct departure_wish *wish = &mover->departure->wish;
    struct replicating r = {.mover = mover,
                            .memory_pages = copy->ram.length / PAGE,
                            .sent_state = memory_new(CHECKPOINT_STATE_BYTES)};
    sent_pages_init(&r.sent_pages, r.memory_pages);
    change_sender_init(&r.sender, &mover->to, wish->compresses);
    if (precopy_converge(copy) && check_cards(mover) && hold_output(&r) && mover_renew(mover) &&
        section_say(&mover->machine, "begin") && send_epoch(&r)) {
        link_set_patience(&mover->to, wish->timeout_ms);
        while (send_epoch(&r))
            continue;
    }
    hear_last_word(mover);
    change_sender_deinit(&r.sender);
    sent_pages_deinit(&r.sent_pages);
    checkpoint_unmap(&r.checkpoint);
    free(r.sent_state);
}
