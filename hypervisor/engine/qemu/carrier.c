// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/carrier.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "hypervisor/engine/qemu/transfer.h"
#include "hypervisor/engine/qemu/unused_pages.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/mover.h"
#include "hypervisor/link/moving/step.h"
#include "hypervisor/link/moving/stripes.h"

enum { PATIENCE_S = 60, SIGN_OF_LIFE_MS = 2000 };

struct carrier {
    int stream; // QEMU's
    unsigned stream_count;
};

// --- sending -------------------------------------------------------------------------------------

// A destination allocates every page at first, also one that is in the balloon.
static bool meet(struct mover *mover)
{
    struct manifest *manifest = &mover->departure->manifest;
    if (!section_expect(&mover->machine, "facts"))
        return false;
    manifest->facts = json_tokener_parse((const char *)mover->machine.bytes);
    manifest->resident_bytes = mover->exports->vm->machine.memory_bytes + manifest->plugged_bytes;
    return manifest->facts != NULL ||
           section_stream_refuse(&mover->machine, CODE_STREAM,
                                 "the VM process has sent an invalid description of its guest");
}

static bool put_model(struct mover *mover)
{
    struct carrier *carrier = mover->own;
    const struct departure_wish *wish = &mover->departure->wish;
    if (wish->bytes_per_s == 0)
        carrier->stream_count = wish->stream_count;
    if (!section_say(&mover->to, "model"))
        return false;
    while (mover_is_live(mover)) {
        if (!section_get(&mover->to))
            return false;
        if (!section_is(&mover->to, "starts"))
            return section_require(&mover->to, "fits");
    }
    return true;
}

static bool put_wish(struct mover *mover)
{
    return section_put(&mover->machine, "wish", &mover->departure->wish,
                       sizeof(mover->departure->wish));
}

static bool take_progress(struct mover *mover)
{
    struct departure *departure = mover->departure;
    struct transfer_progress progress;
    if (!section_require(&mover->machine, "progress") || mover->machine.length != sizeof(progress))
        return false;
    memcpy(&progress, mover->machine.bytes, sizeof(progress));
    departure->copied_bytes = progress.copied_bytes;
    departure->left_bytes = progress.left_bytes;
    departure->bytes_per_s = progress.bytes_per_s;
    departure->dirty_bytes_per_s = progress.dirty_bytes_per_s;
    departure->round_count = progress.round_count;
    departure->throttle_percent = progress.throttle_percent;
    return true;
}

// These two put -1 into *file when nothing more will come from it.
static bool hear_driver(struct mover *mover, int *file)
{
    if (!section_get(&mover->machine))
        return false;
    if (!section_is(&mover->machine, "frozen"))
        return take_progress(mover);
    mover->frozen_ns = section_number(&mover->machine);
    *file = -1;
    move_step_reach(MOVE_frozen);
    return true;
}

static bool pass_piece(struct mover *mover, struct stripes *stripes, int *file)
{
    uint8_t *piece = stripes_take(stripes);
    if (piece == NULL)
        return false;
    ssize_t count = TEMP_FAILURE_RETRY(read(*file, piece, STRIPES_PIECE_BYTES));
    if (count == 0)
        *file = -1;
    if (count < 0)
        text_fail(&mover->why, CODE_MOVE, "cannot read QEMU's stream: %s", strerror(errno));
    return stripes_send(stripes, count > 0 ? (size_t)count : 0) && count >= 0;
}

static bool pass_stream(struct mover *mover, struct unused_pages *unused)
{
    const struct carrier *carrier = mover->own;
    struct pollfd files[] = {{mover->machine.file, POLLIN, 0}, {carrier->stream, POLLIN, 0}};
    struct stripes stripes;
    bool goes_on =
        stripes_begin(&stripes, &mover->to, carrier->stream_count, mover->departure->manifest.id) &&
        put_wish(mover);
    mover->departure->further_streams = stripes.count - 1;
    move_step_reach(MOVE_copied);
    while (goes_on && (files[0].fd >= 0 || files[1].fd >= 0)) {
        if (poll(files, 2, -1) > 0)
            goes_on = (files[0].revents == 0 || hear_driver(mover, &files[0].fd)) &&
                      (files[1].revents == 0 || pass_piece(mover, &stripes, &files[1].fd));
        if (files[0].fd >= 0) // QEMU waits meanwhile, which bounds what it allocates
            unused_pages_follow(unused);
    }
    return stripes_end(&stripes, goes_on);
}

// QEMU decides when the guest is frozen, so the NVRAM is left only afterwards.
static bool put_guest(struct mover *mover)
{
    struct unused_pages unused;
    unused_pages_find(&unused, mover->departure->process);
    unused_pages_leave(&unused);
    bool goes_on = pass_stream(mover, &unused);
    unused_pages_close(&unused);
    if (!goes_on || !mover_leave_nvram(mover) || !mover_await_nvram(mover))
        return false;
    if (mover_is_live(mover))
        return section_say(&mover->to, "end");
    le64_t end = state_file_tell(&mover->to);
    return section_say(&mover->to, "end") &&
           state_index_put(&(struct state_index){0}, end, &mover->to);
}

static bool measure(struct mover *mover)
{
    return put_wish(mover) && section_get(&mover->machine) && take_progress(mover);
}

void carrier_send(struct departure *departure, const struct disk_exports *exports, int sections,
                  int stream)
{
    static const struct mover_work work = {meet, put_model, put_guest, measure, NULL};
    struct carrier carrier = {.stream = stream};
    struct mover mover = {
        .departure = departure, .exports = exports, .work = &work, .own = &carrier};
    mover_run(&mover, sections);
}

// --- receiving -----------------------------------------------------------------------------------

static bool take_stream(struct arrival *arrival, int stream, struct text *here)
{
    move_step_reach(MOVE_fits);
    return stripes_receive(&arrival->from, arrival->is_live ? arrival->manifest.id : 0, stream,
                           here) &&
           shutdown(stream, SHUT_WR) == 0;
}

// QEMU allocates the pages of hugetlb first, which can outlast the link's patience. It gets a
// second for each 100 MiB.
static bool await_start(struct arrival *arrival, struct section_stream *driver)
{
    struct pollfd answer = {driver->file, POLLIN, 0};
    uint64_t rounds = arrival->manifest.resident_bytes / (100 << 20) * 1000 / SIGN_OF_LIFE_MS;
    for (rounds += PATIENCE_S * 1000 / SIGN_OF_LIFE_MS;
         rounds > 0 && poll(&answer, 1, SIGN_OF_LIFE_MS) == 0; rounds--) {
        if (!arrival_say(arrival, "starts"))
            return false;
    }
    return section_expect(driver, "fits");
}

static bool say_starts(void *arrival)
{
    return arrival_say(arrival, "starts");
}

// An empty page takes 9 bytes of the stream, so the sockets hold gigabytes of them. A destination
// that allocated each as it came would fall that far behind, and catch up while the guest is
// frozen.
static bool allocate(struct arrival *arrival, pid_t qemu)
{
    return !arrival->is_live || unused_pages_allocate(qemu, say_starts, arrival);
}

bool carrier_receive(struct arrival *arrival, pid_t qemu, int sections, int stream,
                     struct text *here)
{
    const struct timeval patience = {.tv_sec = PATIENCE_S};
    struct section_stream driver;
    setsockopt(sections, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    setsockopt(stream, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
    section_stream_open(&driver, sections, "", here);
    bool is_offered = arrival_greet(arrival) && section_expect(&arrival->from, "model") &&
                      await_start(arrival, &driver) && allocate(arrival, qemu) &&
                      arrival_say(arrival, "fits") && take_stream(arrival, stream, here) &&
                      section_expect(&driver, "loaded") && arrival_await_offer(arrival);
    section_stream_close(&driver);
    close(stream);
    return is_offered;
}
