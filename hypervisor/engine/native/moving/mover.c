// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/mover.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/engine/native/moving/precopy.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/hand_over.h"
#include "hypervisor/link/moving/step.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/nvram/nvram_file.h"

static const uint64_t skew_ns_max = 2000000000; // by so much a guest's clock may jump
enum { MEASURES_A_SECOND = 5 };

struct mover {
    struct departure *departure;
    const struct disk_exports *exports;
    struct text why;
    struct section_stream machine, to;
    struct precopy copy;
    struct hand_over hand_over;
    uint64_t frozen_ns, offered_ns;
};

// --- what all ways share -------------------------------------------------------------------------

// The section "model" is left in the machine's stream.
static bool meet_machine(struct mover *mover, int dirty_pages)
{
    struct precopy *copy = &mover->copy;
    struct departure *departure = mover->departure;
    uint64_t length = machine_all_memory(&copy->vm->machine);
    page_sender_init(&copy->sender, remote_ram_read, &copy->ram, departure->wish.compresses);
    if (!dirty_pages_map(&copy->dirty, dirty_pages, length) ||
        !remote_ram_get(&copy->ram, &mover->machine, departure->process, length) ||
        (departure->wish.kind != DEPARTURE_MEASURES &&
         !remote_ram_find_used(&copy->ram, &copy->dirty)))
        return section_stream_fail(&mover->machine, "cannot access the guest's memory: %s",
                                   strerror(errno));
    departure->manifest.slots.video_address = copy->ram.video_address;
    departure->manifest.resident_bytes = dirty_pages_bytes(&copy->dirty);
    return section_expect(&mover->machine, "model");
}

static bool put_manifest(struct mover *mover)
{
    struct manifest *manifest = &mover->departure->manifest;
    manifest->protocol = link_protocol();
    CHECK(getrandom(&manifest->id, sizeof(manifest->id), 0) == sizeof(manifest->id));
    if (!hand_over_prepare(mover->exports, manifest->generations, &mover->why))
        return false;
    hand_over_init(&mover->hand_over, mover->exports, manifest->generations, 0);
    return manifest_put(manifest, mover->copy.vm, &mover->to);
}

// A write of this host that is still under way could replace a later one of the destination.
static bool leave_nvram(struct mover *mover)
{
    mover->departure->leaves_nvram = true;
    return nvram_files_await_idle(mover->copy.vm, &mover->why);
}

// The guest is frozen afterwards.
static bool put_memory(struct mover *mover)
{
    bool is_live = mover->departure->wish.kind == DEPARTURE_MIGRATES;
    if (!precopy_converge(&mover->copy) || (is_live && !leave_nvram(mover)))
        return false;
    move_step_reach(MOVE_copied);
    mover->frozen_ns = clock_now_ns(CLOCK_MONOTONIC);
    if (!section_say(&mover->machine, "freeze") || !section_expect(&mover->machine, "frozen"))
        return false;
    move_step_reach(MOVE_frozen);
    return precopy_finish(&mover->copy) &&
           (is_live || nvram_files_await_saved(mover->copy.vm, &mover->why));
}

// It comes behind the last pages: KVM writes to the guest's memory when it is given one.
static bool put_state(struct mover *mover)
{
    return section_say(&mover->machine, "state") && section_say(&mover->to, "state") &&
           section_pass_all(&mover->machine, &mover->to, NULL);
}

static bool offer(struct mover *mover)
{
    move_step_reach(MOVE_sent);
    mover->offered_ns = clock_now_ns(CLOCK_MONOTONIC);
    mover->departure->may_be_offered = true;
    if (!hand_over_offer(&mover->hand_over, &mover->why))
        return false;
    move_step_reach(MOVE_offered);
    return true;
}

// --- to another node -----------------------------------------------------------------------------

// One that speaks only the first version does not say so.
static bool hear_welcome(struct section_stream *to, uint64_t *protocol)
{
    *protocol = LINK_PROTOCOL_FIRST;
    if (!section_get(to))
        return false;
    if (!section_is(to, "protocol"))
        return section_require(to, "welcome");
    *protocol = section_number(to);
    return section_expect(to, "welcome");
}

// The destination's answer has its limits for the guest's MSRs, unless it is an older version.
static bool hear_fits(struct mover *mover)
{
    return section_expect(&mover->to, "fits") && section_pass(&mover->to, &mover->machine) &&
           section_expect(&mover->machine, "fits");
}

// Its clock was read between two looks at ours, however long it took to answer.
static bool knock(struct mover *mover)
{
    uint64_t protocol, asked_ns = clock_now_ns(CLOCK_REALTIME);
    move_step_reach(MOVE_connected);
    if (!put_manifest(mover) || !hear_welcome(&mover->to, &protocol))
        return false;
    uint64_t its_ns = section_number(&mover->to), now_ns = clock_now_ns(CLOCK_REALTIME);
    if (its_ns + skew_ns_max < asked_ns || its_ns > now_ns + skew_ns_max)
        return section_stream_fail(
            &mover->to, "its clock differs from this node's by %+.1f s; synchronize both with NTP",
            ((double)its_ns - (double)now_ns) / 1e9);
    move_step_reach(MOVE_welcomed);
    return section_pass(&mover->machine, &mover->to) && hear_fits(mover) &&
           (protocol < LINK_PROTOCOL_STREAMS || precopy_add_streams(&mover->copy));
}

static bool migrate(struct mover *mover)
{
    if (!link_connect(&mover->to, mover->departure->wish.name, &mover->why) ||
        !vm_lock_share(mover->copy.vm, &mover->why) || !knock(mover) || !put_memory(mover) ||
        !put_state(mover) || !section_expect(&mover->to, "loaded") || !offer(mover))
        return false;
    mover->departure->may_have_gone = true;
    if (!section_say(&mover->to, "go"))
        return false;
    move_step_reach(MOVE_said_go);
    return section_expect(&mover->to, "runs");
}

// --- into a file ---------------------------------------------------------------------------------

// It has no name until it is whole, and its disks are as it knows them.
static bool write_state(struct mover *mover)
{
    struct section_stream *to = &mover->to;
    if (!state_file_create(to, mover->copy.vm, &mover->why) || !put_manifest(mover) ||
        !section_pass(&mover->machine, to) || !put_memory(mover))
        return false;
    le64_t state = state_file_tell(to);
    return put_state(mover) && state_index_put(&mover->copy.index, state, to) &&
           state_file_sync(to);
}

static bool save(struct mover *mover)
{
    return write_state(mover) && offer(mover) &&
           state_file_name(&mover->to, mover->copy.vm->directory, VM_STATE);
}

static bool snapshot(struct mover *mover)
{
    const struct vm *vm = mover->copy.vm;
    const char *name = mover->departure->wish.name;
    char directory[VM_PATH_BYTES];
    snapshot_path(vm, name, "", directory);
    return snapshot_prepare(vm, name, &mover->why) && write_state(mover) &&
           snapshot_create(vm, name, &mover->why) &&
           state_file_name(&mover->to, directory, SNAPSHOT_STATE);
}

// --- nowhere -------------------------------------------------------------------------------------

static bool measure(struct mover *mover)
{
    usleep(1000000 / MEASURES_A_SECOND);
    bool is_done = precopy_harvest(&mover->copy);
    mover->departure->dirty_bytes_per_s = mover->departure->left_bytes * MEASURES_A_SECOND;
    return is_done;
}

void departure_run(struct departure *departure, const struct disk_exports *exports, int machine,
                   int dirty_pages)
{
    static bool (*const ways[])(struct mover * mover) = {[DEPARTURE_MIGRATES] = migrate,
                                                         [DEPARTURE_SAVES] = save,
                                                         [DEPARTURE_SNAPSHOTS] = snapshot,
                                                         [DEPARTURE_MEASURES] = measure};
    struct mover mover = {.departure = departure, .exports = exports};
    mover.copy = (struct precopy){.departure = departure,
                                  .vm = exports->vm,
                                  .machine = &mover.machine,
                                  .to = &mover.to,
                                  .lock = PTHREAD_MUTEX_INITIALIZER};
    text_init(&mover.why, departure->why, sizeof(departure->why));
    section_stream_open(&mover.machine, machine, "", &mover.why);
    departure->is_done = meet_machine(&mover, dirty_pages) && ways[departure->wish.kind](&mover);
    if (departure->is_done && mover.frozen_ns != 0)
        departure->downtime_us = (clock_now_ns(CLOCK_MONOTONIC) - mover.frozen_ns) / 1000;
    if (departure->is_done && mover.offered_ns != 0)
        departure->hand_over_us = (clock_now_ns(CLOCK_MONOTONIC) - mover.offered_ns) / 1000;
    if (departure->is_done && departure->may_have_gone) // who is told finds it over there
        section_expect(&mover.to, "settled");
    departure->code = mover.why.code;
    hand_over_deinit(&mover.hand_over);
    precopy_deinit(&mover.copy);
    section_stream_close(&mover.machine);
    link_close(&mover.to);
}
