// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/sending.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "hypervisor/engine/native/moving/precopy.h"
#include "hypervisor/engine/native/moving/replicating.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/mover.h"
#include "hypervisor/link/moving/step.h"

enum { MEASURES_A_SECOND = 5 };

struct sending {
    struct precopy copy;
    int dirty_pages;
};

// The section "model" is left in the machine's stream.
static bool meet_machine(struct mover *mover)
{
    struct sending *own = mover->own;
    struct precopy *copy = &own->copy;
    struct departure *departure = mover->departure;
    uint64_t length = machine_all_memory(&copy->vm->machine);
    page_sender_init(&copy->sender, remote_ram_read, &copy->ram, departure->wish.compresses);
    if (!dirty_pages_map(&copy->dirty, own->dirty_pages, length) ||
        !remote_ram_get(&copy->ram, &mover->machine, departure->process, length) ||
        (departure->wish.kind != DEPARTURE_MEASURES &&
         !remote_ram_find_used(&copy->ram, &copy->dirty)))
        return section_stream_fail(&mover->machine, "cannot access the guest's memory: %s",
                                   strerror(errno));
    mover->lost_standby = copy->ram.lost_standby;
    departure->manifest.slots.video_address = copy->ram.video_address;
    departure->manifest.resident_bytes = dirty_pages_bytes(&copy->dirty);
    return section_expect(&mover->machine, "model");
}

// The destination's answer has its limits for the guest's MSRs.
static bool hear_fits(struct mover *mover)
{
    return section_expect(&mover->to, "fits") && section_pass(&mover->to, &mover->machine) &&
           section_expect(&mover->machine, "fits");
}

static bool put_model(struct mover *mover)
{
    struct sending *own = mover->own;
    if (!section_pass(&mover->machine, &mover->to))
        return false;
    return !mover_is_live(mover) || (hear_fits(mover) && precopy_add_streams(&own->copy));
}

// The guest is frozen afterwards.
static bool put_memory(struct mover *mover, struct precopy *copy)
{
    if (!precopy_converge(copy) || !mover_leave_nvram(mover))
        return false;
    move_step_reach(MOVE_copied);
    mover->frozen_ns = clock_now_ns(CLOCK_MONOTONIC);
    if (!section_say(&mover->machine, "freeze") || !section_expect(&mover->machine, "frozen"))
        return false;
    move_step_reach(MOVE_frozen);
    return precopy_finish(copy) && mover_await_nvram(mover);
}

// It comes behind the last pages: KVM writes to the guest's memory when it is given one.
static bool put_state(struct mover *mover)
{
    return section_say(&mover->machine, "state") && section_say(&mover->to, "state") &&
           section_pass_all(&mover->machine, &mover->to, NULL);
}

static bool put_guest(struct mover *mover)
{
    struct sending *own = mover->own;
    if (!put_memory(mover, &own->copy))
        return false;
    if (mover_is_live(mover))
        return put_state(mover);
    le64_t state = state_file_tell(&mover->to);
    return put_state(mover) && state_index_put(&own->copy.index, state, &mover->to);
}

static bool measure(struct mover *mover)
{
    struct sending *own = mover->own;
    usleep(1000000 / MEASURES_A_SECOND);
    bool is_done = precopy_harvest(&own->copy);
    mover->departure->dirty_bytes_per_s = mover->departure->left_bytes * MEASURES_A_SECOND;
    return is_done;
}

static void replicate(struct mover *mover)
{
    struct sending *own = mover->own;
    replicating_run(mover, &own->copy);
}

void departure_run(struct departure *departure, const struct disk_exports *exports, int machine,
                   int dirty_pages)
{
    static const struct mover_work work = {meet_machine, put_model, put_guest, measure, replicate};
    struct sending own = {.dirty_pages = dirty_pages};
    struct mover mover = {.departure = departure, .exports = exports, .work = &work, .own = &own};
    own.copy = (struct precopy){.departure = departure,
                                .vm = exports->vm,
                                .machine = &mover.machine,
                                .to = &mover.to,
                                .lock = PTHREAD_MUTEX_INITIALIZER};
    mover_run(&mover, machine);
    precopy_deinit(&own.copy);
}
