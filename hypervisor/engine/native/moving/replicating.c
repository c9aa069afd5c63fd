// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/replicating.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/socket_files.h"
#include "base/memory.h"
#include "hypervisor/engine/native/machine/machine_epochs.h"
#include "hypervisor/engine/native/moving/memory_audit.h"
#include "hypervisor/engine/native/moving/page_changes.h"
#include "hypervisor/engine/native/moving/sent_pages.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    PAGE = GUEST_RAM_PAGE_BYTES,
    OPEN_BEATS_MAX = 8,
    CHECKPOINT_PATIENCE_MS = EPOCH_QUIET_MS_MAX + DEPARTURE_TIMEOUT_MS_MAX
};

struct replicating {
    struct mover *mover;
    struct checkpoint checkpoint;
    uint64_t memory_pages;
    uint8_t *sent_state; // as the standby has it; it begins with zeroes
    struct sent_pages sent_pages;
    struct change_sender sender;
    struct twin_wire *twins; // of this checkpoint
    size_t twin_count;
    const struct remote_ram *ram;
    struct memory_audit audit;
    unsigned open_beats;
    uint64_t heard_ms; // from the standby
};

static bool hear(struct replicating *r, const char *name)
{
    struct section_stream *to = &r->mover->to;
    do {
        if (!section_get(to))
            return false;
        r->heard_ms = clock_now_ms(CLOCK_MONOTONIC);
        r->mover->departure->epochs.heartbeats++;
    } while (section_is(to, "busy"));
    return section_require(to, name);
}

// Until at most so many beats are unanswered.
static bool hear_beats(struct replicating *r, unsigned open_max)
{
    for (; r->open_beats > open_max; r->open_beats--) {
        if (!hear(r, "beat"))
            return false;
    }
    return true;
}

static bool beat(struct replicating *r, unsigned open_max)
{
    r->open_beats++;
    return change_sender_flush(&r->sender) && section_say(&r->mover->to, "beat") &&
           hear_beats(r, open_max);
}

static bool send_page(struct replicating *r, uint64_t page, const uint8_t *bytes,
                      const uint8_t *theirs)
{
    bool is_sent = change_sender_add(&r->sender, page, bytes, theirs);
    r->mover->departure->epochs.sent_bytes = r->sender.sent_bytes;
    return is_sent;
}

static bool is_cached_data(const struct replicating *r, uint64_t page)
{
    uint64_t first = r->memory_pages + checkpoint_cache_page(0);
    return page >= first && (page - first) % CACHE_IMAGE_PAGES >= CACHE_DATA_PAGE;
}

// It follows the guest's pages, so their copies are those of this epoch.
static bool send_cached_data(struct replicating *r, uint64_t page, const uint8_t *bytes)
{
    uint64_t source;
    if (r->twin_count == TWINS_MAX || !sent_pages_find_equal(&r->sent_pages, bytes, &source) ||
        source >= r->memory_pages)
        return send_page(r, page, bytes, NULL);
    r->twins[r->twin_count++] = (struct twin_wire){le64_make(page), le64_make(source)};
    return true;
}

static bool send_copy(struct replicating *r, uint64_t page, const uint8_t *bytes)
{
    if (page >= r->checkpoint.capacity)
        return section_stream_fail(&r->mover->machine, "a checkpoint does not match this VM");
    if (is_cached_data(r, page))
        return send_cached_data(r, page, bytes);
    const uint8_t *theirs =
        memory_audit_doubts(&r->audit, page) ? NULL : sent_pages_find(&r->sent_pages, page);
    bool is_sent = send_page(r, page, bytes, theirs);
    sent_pages_keep(&r->sent_pages, page, bytes);
    return is_sent;
}

// A page that the guest has given back is zeroes here, and no write has made it so.
static bool send_repairs(struct replicating *r)
{
    const uint8_t *bytes;
    for (unsigned i = 0; (bytes = memory_audit_take_stale(&r->audit, &i)) != NULL;) {
        if (!send_page(r, r->audit.first + i, bytes, NULL))
            return false;
        sent_pages_keep(&r->sent_pages, r->audit.first + i, bytes);
        r->mover->departure->epochs.repaired_pages += !memory_is_zero(bytes, PAGE);
    }
    return true;
}

// The beats show each side that the other works. Unchanged pages send nothing, and small changes of
// more pages than the standby takes within the timeout would fit into the sockets' buffers.
static bool send_copies(struct replicating *r, uint64_t count)
{
    struct section_stream *to = &r->mover->to;
    r->twin_count = 0;
    if (memory_audit_pass_epoch(&r->audit, r->checkpoint.numbers, count) && !send_repairs(r))
        return false;
    for (uint64_t i = 0; i < count; i++) {
        if (!send_copy(r, r->checkpoint.numbers[i], checkpoint_copy(&r->checkpoint, i)) ||
            ((i + 1) % CHANGES_BUSY_PAGES == 0 && !beat(r, OPEN_BEATS_MAX)))
            return false;
    }
    r->sender.sent_bytes += r->twin_count * sizeof(*r->twins);
    return r->twin_count == 0 ||
           section_put(to, "twins", r->twins, r->twin_count * sizeof(*r->twins));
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

// Until the first checkpoint the standby's memory is of no epoch.
static bool audits(const struct replicating *r)
{
    return r->mover->has_auditor && r->mover->departure->epochs.count > 0;
}

static bool audit_if_due(struct replicating *r)
{
    struct section_stream *to = &r->mover->to;
    if (!audits(r) || memory_audit_rest_ms(&r->audit, 1) > 0)
        return true;
    r->mover->departure->epochs.compared_bytes += (uint64_t)AUDIT_PAGES * PAGE;
    return memory_audit_ask(&r->audit, r->ram, to) && hear(r, "sums") &&
           memory_audit_take(&r->audit, to);
}

static bool await_checkpoint(struct replicating *r)
{
    struct section_stream *machine = &r->mover->machine;
    int every_ms = (int)MIN(r->mover->departure->wish.timeout_ms / 4, EPOCH_LIMIT_MS);
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + CHECKPOINT_PATIENCE_MS;
    for (;;) {
        if (!audit_if_due(r))
            return false;
        int rest_ms = audits(r) ? memory_audit_rest_ms(&r->audit, every_ms) : every_ms;
        if (poll(&(struct pollfd){machine->file, POLLIN, 0}, 1, rest_ms) == 1)
            return section_get(machine);
        if (clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms)
            return section_stream_fail(machine, "the VM process has made no checkpoint for %d s",
                                       CHECKPOINT_PATIENCE_MS / 1000);
        if (rest_ms == every_ms && !beat(r, 0))
            return false;
    }
}

// The standby reads nothing while it applies a large one, so the next could time out on its way.
static bool send_epoch(struct replicating *r)
{
    struct mover *mover = r->mover;
    struct checkpoint_wire wire;
    if (!await_checkpoint(r) || !checkpoint_take_wire(&r->checkpoint, &mover->machine, &wire))
        return false;
    uint64_t begun_ns = clock_now_ns(CLOCK_MONOTONIC), count = le64_get(wire.page_count);
    if (!send_copies(r, count) || !send_state(r, le64_get(wire.state_bytes)))
        return false;
    checkpoint_trim(&r->checkpoint, count);
    mover->departure->may_have_gone = true;
    if (!section_pass(&mover->machine, &mover->to) || !hear_beats(r, 0) || !hear(r, "safe") ||
        !section_pass(&mover->to, &mover->machine))
        return false;
    mover->departure->epochs.dirty_bytes += count * PAGE;
    epoch_figures_add(&mover->departure->epochs, le64_get(wire.pause_ns),
                      clock_now_ns(CLOCK_MONOTONIC) - begun_ns);
    return count < CHANGES_BUSY_PAGES || beat(r, 0);
}

// If the standby has the memory of the last one, the pre-copy begins with what that has missed.
static bool choose_pages(struct mover *mover, struct precopy *copy)
{
    if (mover->lost_standby == 0)
        return true;
    if (!section_say(&mover->to, "kept") || !section_expect(&mover->to, "kept"))
        return false;
    copy->catches_up = section_number(&mover->to) != 0;
    if (copy->catches_up)
        vm_log("the standby on %s catches up", mover->departure->wish.name);
    return !copy->catches_up || section_say(&mover->machine, "missed");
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
    const struct epochs_hold hold = {r->mover->departure->manifest.id};
    CLEANUP_CLOSE int file = checkpoint_make(r->memory_pages * PAGE);
    if (file < 0 || !checkpoint_map(&r->checkpoint, file, r->memory_pages * PAGE) ||
        !section_put(machine, "hold", &hold, sizeof(hold)) ||
        !socket_files_send(machine->file, &byte, 1, &file, 1, 0))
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

// The renewal comes when all new writes are cached, and so makes all earlier writes durable. The
// first checkpoint has what the pre-copy has left, and gets a migration's patience.
void replicating_run(struct mover *mover, struct precopy *copy)
{
    const struct departure_wish *wish = &mover->departure->wish;
    struct replicating r = {.mover = mover,
                            .ram = &copy->ram,
                            .memory_pages = copy->ram.length / PAGE,
                            .sent_state = memory_new(CHECKPOINT_STATE_BYTES),
                            .twins = memory_new(TWINS_MAX * sizeof(*r.twins))};
    sent_pages_init(&r.sent_pages, MIN(r.memory_pages, (uint64_t)sysconf(_SC_PHYS_PAGES)),
                    r.memory_pages + CHECKPOINT_EXTRA_PAGES);
    change_sender_init(&r.sender, &mover->to, wish->compresses);
    if (choose_pages(mover, copy) && precopy_converge(copy) && check_cards(mover) &&
        hold_output(&r) && mover_renew(mover) && section_say(&mover->machine, "begin") &&
        send_epoch(&r)) {
        link_set_patience(&mover->to, wish->timeout_ms);
        while (send_epoch(&r))
            continue;
        bool was_silent = clock_now_ms(CLOCK_MONOTONIC) - r.heard_ms >= wish->timeout_ms;
        mover->departure->may_catch_up = was_silent || link_was_broken(&mover->to);
    }
    hear_last_word(mover);
    change_sender_deinit(&r.sender);
    memory_audit_deinit(&r.audit);
    sent_pages_deinit(&r.sent_pages);
    checkpoint_unmap(&r.checkpoint);
    free(r.sent_state);
    free(r.twins);
}
