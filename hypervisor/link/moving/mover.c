// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/mover.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/link/moving/state_file.h"
#include "hypervisor/link/moving/step.h"
#include "hypervisor/link/network.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/nvram/nvram_file.h"

static const uint64_t skew_ns_max = 2000000000; // by so much a guest's clock may jump

// --- what all ways share -------------------------------------------------------------------------

// `told` gets the generations that the other side will ask for.
static bool find_disks(struct mover *mover, uint64_t told[MACHINE_DISKS_MAX])
{
    const struct departure_wish *wish = &mover->departure->wish;
    if (wish->kind == DEPARTURE_REPLICATES) {
        hand_over_init(&mover->hand_over, mover->exports, wish->generations, 0);
        departure_renewed_generations(wish, told);
        return true;
    }
    if (!hand_over_prepare(mover->exports, told, &mover->why))
        return false;
    hand_over_init(&mover->hand_over, mover->exports, told, 0);
    return true;
}

static bool put_manifest(struct mover *mover)
{
    struct manifest *manifest = &mover->departure->manifest;
    manifest->protocol = LINK_PROTOCOL;
    CHECK(getrandom(&manifest->id, sizeof(manifest->id), 0) == sizeof(manifest->id));
    return find_disks(mover, manifest->generations) &&
           manifest_put(manifest, mover->exports->vm, &mover->to);
}

// A write of this host that is still under way could replace a later one of the destination.
bool mover_leave_nvram(struct mover *mover)
{
    if (!mover_is_live(mover))
        return true;
    mover->departure->leaves_nvram = true;
    return nvram_files_await_idle(mover->exports->vm, &mover->why);
}

bool mover_await_nvram(struct mover *mover)
{
    return mover_is_live(mover) || nvram_files_await_saved(mover->exports->vm, &mover->why);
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

static bool refuse_outdated(struct section_stream *to)
{
    return section_stream_refuse(to, CODE_OTHER_RELEASE, OUTDATED_HOST);
}

// The destination says nothing while it checks the VM and its disks, which takes long on a busy
// host.
static bool hear_welcome(struct section_stream *to)
{
    enum { CHECKS_PATIENCE_MS = 90000 };
    link_set_patience(to, CHECKS_PATIENCE_MS);
    const bool has_answered = section_get(to);
    link_set_patience(to, LINK_PATIENCE_S * UINT64_C(1000));
    if (!has_answered)
        return false;
    return section_is(to, "protocol") && section_number(to) >= LINK_PROTOCOL
               ? section_expect(to, "welcome")
               : refuse_outdated(to);
}

// Its clock was read between two looks at ours, however long it took to answer.
static bool knock(struct mover *mover)
{
    uint64_t asked_ns = clock_now_ns(CLOCK_REALTIME);
    move_step_reach(MOVE_connected);
    if (!put_manifest(mover) || !hear_welcome(&mover->to))
        return false;
    uint64_t its_ns = section_number(&mover->to), now_ns = clock_now_ns(CLOCK_REALTIME);
    if (its_ns + skew_ns_max < asked_ns || its_ns > now_ns + skew_ns_max)
        return section_stream_fail(
            &mover->to, "its clock differs from this node's by %+.1f s; synchronize both with NTP",
            ((double)its_ns - (double)now_ns) / 1e9);
    move_step_reach(MOVE_welcomed);
    return mover->work->put_model(mover);
}

static bool connect_to_node(struct mover *mover)
{
    struct departure *departure = mover->departure;
    struct text detour;
    bool is_on_network;
    text_init(&detour, departure->detour, sizeof(departure->detour));
    if (!network_connect(&mover->to, departure->wish.name, &is_on_network, &detour, &mover->why))
        return false;
    if (is_on_network && departure->wish.stream_count == 0) // they could fill corosync's link
        departure->wish.stream_count = departure->wish.network_stream_count;
    departure->has_detour = detour.length > 0;
    if (departure->has_detour)
        vm_log("using corosync's links in place of the migration network: %s", detour.bytes);
    return true;
}

static bool migrate(struct mover *mover)
{
    if (!connect_to_node(mover) || !vm_lock_share(mover->exports->vm, &mover->why) ||
        !knock(mover) || !mover->work->put_guest(mover) || !section_expect(&mover->to, "loaded") ||
        !offer(mover))
        return false;
    mover->departure->may_have_gone = true;
    if (!section_say(&mover->to, "go"))
        return false;
    move_step_reach(MOVE_said_go);
    return section_expect(&mover->to, "runs");
}

// --- to a standby --------------------------------------------------------------------------------

// The flush of a busy disk can take longer than the daemon waits for one answer.
bool mover_renew(struct mover *mover)
{
    enum { PATIENCE_MS = 10000, AGAIN_US = 100000 };
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + PATIENCE_MS;
    enum hand_over_outcome outcome;
    mover->departure->may_be_offered = true;
    while ((outcome = hand_over_renew(&mover->hand_over, true)) == HAND_OVER_OPEN &&
           clock_now_ms(CLOCK_MONOTONIC) < deadline_ms)
        usleep(AGAIN_US);
    return outcome == HAND_OVER_OURS ||
           section_stream_refuse(&mover->machine, CODE_EXPORT,
                                 "cannot renew the ownership of the disks; see the VM's log in "
                                 "/run/lunvm on its host");
}

static bool ask_for_standby(struct mover *mover)
{
    struct section_stream *to = &mover->to;
    const struct standby_wire wire = {le64_make(STANDBY_WIRE), le64_make(mover->lost_standby)};
    if (!section_put_number(to, "standby", mover->departure->wish.timeout_ms) ||
        !section_expect(to, "standby"))
        return false;
    mover->has_auditor = section_number(to) >= STANDBY_AUDITS;
    return section_number(to) >= STANDBY_WIRE ? section_put(to, "wire", &wire, sizeof(wire))
                                              : refuse_outdated(to);
}

static bool replicate(struct mover *mover)
{
    if (connect_to_node(mover) && vm_lock_share(mover->exports->vm, &mover->why) &&
        ask_for_standby(mover) && knock(mover))
        mover->work->replicate(mover);
    return false;
}

// --- into a file ---------------------------------------------------------------------------------

// It has no name until it is whole, and its disks are as it knows them.
static bool write_state(struct mover *mover)
{
    struct section_stream *to = &mover->to;
    return state_file_create(to, mover->exports->vm, &mover->why) && put_manifest(mover) &&
           mover->work->put_model(mover) && mover->work->put_guest(mover) && state_file_sync(to);
}

static bool save(struct mover *mover)
{
    return write_state(mover) && offer(mover) &&
           state_file_name(&mover->to, mover->exports->vm->directory, VM_STATE);
}

static bool snapshot(struct mover *mover)
{
    const struct vm *vm = mover->exports->vm;
    const char *name = mover->departure->wish.name;
    char directory[VM_PATH_BYTES];
    snapshot_path(vm, name, "", directory);
    snapshot_prepare_maps(vm);
    return snapshot_prepare(vm, name, &mover->why) && write_state(mover) &&
           snapshot_create(vm, name, &mover->why) &&
           state_file_name(&mover->to, directory, SNAPSHOT_STATE);
}

// --- the process ---------------------------------------------------------------------------------

pid_t mover_fork(void)
{
    pid_t parent = getpid(), child = fork();
    if (child == 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent))
        _exit(0);
    return child;
}

void mover_run(struct mover *mover, int machine)
{
    struct departure *departure = mover->departure;
    bool (*const ways[])(struct mover * mover) = {[DEPARTURE_MIGRATES] = migrate,
                                                  [DEPARTURE_SAVES] = save,
                                                  [DEPARTURE_SNAPSHOTS] = snapshot,
                                                  [DEPARTURE_MEASURES] = mover->work->measure,
                                                  [DEPARTURE_REPLICATES] = replicate};
    text_init(&mover->why, departure->why, sizeof(departure->why));
    section_stream_open(&mover->machine, machine, "", &mover->why);
    departure->is_done = mover->work->meet(mover) && ways[departure->wish.kind](mover);
    if (departure->is_done && mover->frozen_ns != 0)
        departure->downtime_us = (clock_now_ns(CLOCK_MONOTONIC) - mover->frozen_ns) / 1000;
    if (departure->is_done && mover->offered_ns != 0)
        departure->hand_over_us = (clock_now_ns(CLOCK_MONOTONIC) - mover->offered_ns) / 1000;
    if (departure->is_done && departure->may_have_gone) // who is told finds it over there
        section_expect(&mover->to, "settled");
    departure->code = mover->why.code;
    hand_over_deinit(&mover->hand_over);
    section_stream_close(&mover->machine);
    link_close(&mover->to);
}
