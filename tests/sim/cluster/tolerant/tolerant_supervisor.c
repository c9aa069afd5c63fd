// SPDX-License-Identifier: Apache-2.0
// The supervisors of the VM, and the administrator who boots it when it is off. Beside the run's
// faults they cancel starts, end standbys, fail over, reset the guest, and are killed.
//
//   primary   writes through ─ renews g+1 ─ checkpoints ··· link lost ─ renews g+2 ─► alone │ ends
//   standby                                 acknowledges ··· link lost ─ succeeds to g+1 ─► ends │
//   runs
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/lanes/receipt_table.h"
#include "fs/volume/volume.h"
#include "hypervisor/link/moving/hand_over_rule.h"
#include "tests/sim/cluster/tolerant/tolerant.h"

// How the guest's run on a host ends, or is interrupted.
enum ending { GOES_ON, IS_RESET, HANDS_OVER, ENDS };

uint64_t tolerant_draw(const struct tolerant *vm, uint64_t bound)
{
    return random_below(&vm->ring3->work_random, bound);
}

static bool one_in(const struct copy *copy, uint64_t count)
{
    return !copy->vm->ring3->is_healing && tolerant_draw(copy->vm, count) == 0;
}

static void sleep_up_to(const struct tolerant *vm, uint64_t ms_max)
{
    environment_sleep(&vm->ring3->client_node.environment,
                      1 + tolerant_draw(vm, ms_max * RING3_MS));
}

void tolerant_rest(const struct copy *copy, uint64_t ms_max)
{
    sleep_up_to(copy->vm, ms_max);
    while (ring3_machine_is_still(copy->disks[0].machine))
        sleep_up_to(copy->vm, 100);
}

static bool has_power(const struct copy *copy)
{
    return ring3_disk_has_power(&copy->disks[0]) && !copy->vm->ring3->result.is_failed;
}

bool tolerant_lives(const struct copy *copy)
{
    return !copy->is_killed && has_power(copy);
}

void tolerant_trace(const struct copy *copy, const char *what)
{
    ring3_trace(copy->vm->ring3, "VM: n%u %s", copy->disks[0].machine->node_id, what);
}

// False: the copy has ended meanwhile.
static bool outlives_rest(struct copy *copy, uint64_t ms_max)
{
    tolerant_rest(copy, ms_max);
    if (one_in(copy, 300)) {
        tolerant_trace(copy, "has its supervisor killed");
        copy->is_killed = true;
    }
    return tolerant_lives(copy);
}

// --- asking the disks ----------------------------------------------------------------------------

static int ask_disk(struct copy *copy, unsigned index)
{
    struct ring3_disk *disk = &copy->disks[index];
    uint64_t generation = copy->generations[index];
    if (copy->ticket == 0)
        return ring3_disk_renew(disk, generation, copy->has_standby);
    return generation != 0 ? ring3_disk_succeed(disk, generation, copy->ticket)
                           : ring3_disk_take(disk, 0, copy->ticket);
}

// Sometimes slowly, so that the other side's worker has time to return between two disks.
static enum hand_over_outcome ask_disks(void *context, unsigned first, unsigned end)
{
    struct copy *copy = context;
    enum hand_over_outcome outcome = HAND_OVER_OURS;
    if (first > 0 && copy->ticket != 0 && one_in(copy, 3))
        tolerant_rest(copy, 4000);
    for (unsigned i = first; i < end; i++) {
        int result = tolerant_lives(copy) ? ask_disk(copy, i) : -ENOTCONN;
        ring3_trace(copy->vm->ring3, "VM: n%u %s disk %u after %llu: %d",
                    copy->disks[0].machine->node_id, copy->ticket == 0 ? "renews" : "asks for", i,
                    (unsigned long long)copy->generations[i], result);
        if (result != 0)
            outcome =
                hand_over_combine(outcome, result == -ESTALE ? HAND_OVER_LOST : HAND_OVER_OPEN);
    }
    return outcome;
}

static enum hand_over_outcome ask_once(struct copy *copy)
{
    if (copy->ticket == 0 && SABOTAGE(standby_renews_all_at_once))
        return ask_disks(copy, 0, DISKS);
    return hand_over_decide(DISKS, ask_disks, copy);
}

static bool gets_disks(struct copy *copy)
{
    enum hand_over_outcome outcome = ask_once(copy);
    while (outcome == HAND_OVER_OPEN && outlives_rest(copy, 200))
        outcome = ask_once(copy);
    return outcome == HAND_OVER_OURS && tolerant_lives(copy);
}

// --- the primary ---------------------------------------------------------------------------------

static struct copy *start_copy(struct tolerant *vm);

static void part(struct copy *copy)
{
    if (copy->partner != NULL)
        copy->partner->partner = NULL;
    copy->partner = NULL;
}

static void win(struct copy *copy)
{
    if (copy->partner != NULL)
        copy->partner->is_beaten = true;
    part(copy);
}

// A start that is cancelled leaves the renewal open.
static bool renews_for_standby(struct copy *copy)
{
    const struct memory earlier = copy->memory;
    enum hand_over_outcome outcome = ask_once(copy);
    while (outcome == HAND_OVER_OPEN && outlives_rest(copy, 200) && !one_in(copy, 4))
        outcome = ask_once(copy);
    for (unsigned i = 0; i < DISKS * BLOCKS && outcome == HAND_OVER_OURS; i++)
        check_promise(copy->vm, &earlier.written[i / BLOCKS][i % BLOCKS]);
    return outcome == HAND_OVER_OURS && tolerant_lives(copy);
}

static bool has_all_disks(const struct copy *copy)
{
    return copy->disks[0].claim.node_id != 0 && copy->disks[1].claim.node_id != 0;
}

static bool commits_epoch(struct copy *copy)
{
    struct message acknowledgement;
    uint64_t epoch = guest_end_epoch(copy);
    link_send(copy, epoch);
    if (SABOTAGE(standby_output_early))
        guest_release(copy, epoch);
    while (outlives_rest(copy, 20) && has_all_disks(copy)) {
        if (link_receive(copy, &acknowledgement)) {
            guest_release(copy, acknowledgement.epoch);
            copy->vm->ring3->result.standbys += copy->role != ROLE_READY;
            copy->role = ROLE_READY;
            return true;
        }
        if (link_is_lost(copy))
            break;
    }
    return false;
}

// Until the link is lost, or the administrator or the guest ends it.
static enum ending send_checkpoints(struct copy *copy)
{
    if (SABOTAGE(standby_valid_early))
        commits_epoch(copy);
    if (!renews_for_standby(copy))
        return GOES_ON;
    while (commits_epoch(copy) && outlives_rest(copy, 60) && !copy->vm->ring3->is_healing) {
        if (one_in(copy, 40))
            return tolerant_draw(copy->vm, 2) == 0   ? HANDS_OVER
                   : tolerant_draw(copy->vm, 2) == 0 ? IS_RESET
                                                     : GOES_ON;
    }
    return GOES_ON;
}

static bool continues_alone(struct copy *copy)
{
    bool had_standby = copy->role == ROLE_READY;
    if (one_in(copy, 4)) // it takes itself for cut off, and lets the standby ask first
        tolerant_rest(copy, 3000);
    if (!tolerant_lives(copy))
        return false;
    copy->role = ROLE_DECIDING;
    copy->has_standby = false;
    for (unsigned i = 0; i < DISKS; i++)
        copy->generations[i]++;
    if (!SABOTAGE(standby_alone_unrenewed) && !gets_disks(copy))
        return false;
    tolerant_trace(copy, "continues alone");
    check_runs_alone(copy);
    win(copy);
    copy->role = ROLE_ALONE;
    copy->vm->ring3->result.went_alone += had_standby;
    return true;
}

static struct kept_pages *kept_on_host_of(const struct copy *copy)
{
    return &copy->vm->kept[copy->disks[0].machine->node_id - 1];
}

// A new standby begins with the pages that the last one has left on its host, or needs them all.
static void catch_up(struct copy *copy, struct copy *standby)
{
    struct kept_pages *kept = kept_on_host_of(standby);
    if (kept->ticket != 0 &&
        (kept->ticket == copy->last_standby || SABOTAGE(standby_catch_up_from_any)))
        memcpy(standby->memory.pages, kept->pages, sizeof(kept->pages));
    else
        copy->dirty = UINT32_MAX;
    kept->ticket = 0;
    copy->last_standby = standby->ticket;
}

static void pair(struct copy *copy, struct copy *standby)
{
    catch_up(copy, standby);
    copy->caches = !one_in(copy, 4);
    copy->ticket = 0;
    copy->has_standby = true;
    copy->partner = standby;
    standby->partner = copy;
    standby->role = ROLE_STANDBY;
    for (unsigned i = 0; i < DISKS; i++) {
        copy->generations[i] = copy->disks[i].claim.generation;
        standby->generations[i] = copy->generations[i] + 1;
    }
    link_connect(copy, standby);
    tolerant_trace(standby, "becomes the standby");
}

static enum ending run_with_standby(struct copy *copy, struct copy *standby)
{
    pair(copy, standby);
    guest_write_through(copy);
    enum ending ending = send_checkpoints(copy);
    if (ending != GOES_ON) {
        tolerant_trace(copy, ending == IS_RESET ? "is reset" : "fails over");
        copy->guest_runs = false;
    }
    link_close(copy);
    if (ending == HANDS_OVER) {
        check_death(copy);
        return HANDS_OVER;
    }
    if (!continues_alone(copy))
        return ENDS;
    guest_go_alone(copy);
    return ending;
}

static enum ending run_guest(struct copy *copy)
{
    struct tolerant *vm = copy->vm;
    enum ending ending = GOES_ON;
    copy->role = ROLE_ALONE;
    guest_start(copy);
    while (ending == GOES_ON && outlives_rest(copy, 200) && !vm->is_done) {
        struct copy *standby =
            vm->ring3->is_healing || guest_has_cached_writes(copy) ? NULL : start_copy(vm);
        vm->is_done = vm->ring3->is_healing && copy->memory.open_count == 0;
        if (standby != NULL)
            ending = run_with_standby(copy, standby);
    }
    return ending;
}

// --- the standby ---------------------------------------------------------------------------------

static void take_checkpoint(struct copy *copy, bool keeps)
{
    struct message checkpoint;
    if (!link_receive(copy, &checkpoint))
        return;
    for (unsigned i = 0; i < PAGES; i++) {
        if ((checkpoint.dirty >> i & 1) == 0)
            checkpoint.memory.pages[i] = copy->memory.pages[i];
    }
    if (keeps)
        copy->memory = checkpoint.memory;
    link_send(copy, checkpoint.epoch);
}

static bool takes_over(struct copy *copy)
{
    while (outlives_rest(copy, 20) && !link_is_lost(copy))
        take_checkpoint(copy, true);
    if (SABOTAGE(standby_acknowledges_unkept)) {
        copy->link.timeout_ns = 3000 * RING3_MS;
        while (outlives_rest(copy, 20) && !link_is_lost(copy))
            take_checkpoint(copy, false);
    }
    link_close(copy);
    if (!tolerant_lives(copy) || copy->memory.now.branch == 0)
        return false;
    kept_on_host_of(copy)->ticket = copy->ticket;
    memcpy(kept_on_host_of(copy)->pages, copy->memory.pages, sizeof(copy->memory.pages));
    copy->role = ROLE_DECIDING;
    if (!SABOTAGE(standby_runs_without_disks) && !gets_disks(copy))
        return false;
    tolerant_trace(copy, "takes over");
    win(copy);
    copy->vm->ring3->result.take_overs++;
    return check_take_over(copy);
}

// --- a copy's life -------------------------------------------------------------------------------

// The daemon does this by itself if the supervisor is gone, as soon as it has the export again.
static void give_disks_up(struct copy *copy)
{
    bool skips_offer = copy->is_killed
                           ? SABOTAGE(standby_abandoned_ends)
                           : copy->role == ROLE_DECIDING && SABOTAGE(standby_loser_ends_disks);
    unsigned first = (unsigned)tolerant_draw(copy->vm, DISKS);
    for (unsigned i = 0; i < DISKS; i++) {
        struct ring3_disk *disk = &copy->disks[(first + i) % DISKS];
        do {
            tolerant_rest(copy, 100);
        } while (has_power(copy) &&
                 ring3_disk_give_up(disk, disk->has_standby && !skips_offer) != 0);
        ring3_disk_end(disk);
        free(disk->receipts);
    }
}

static void supervise(void *context)
{
    struct copy *copy = context;
    bool runs =
        copy->role == ROLE_STANDBY ? takes_over(copy) : gets_disks(copy) && check_boot(copy);
    while (runs && run_guest(copy) == IS_RESET) {
        guest_stop(copy);
        runs = check_boot(copy);
    }
    tolerant_trace(copy, "ends");
    if (!tolerant_lives(copy))
        check_death(copy);
    part(copy);
    guest_stop(copy);
    give_disks_up(copy);
    copy->is_there = false;
}

// On any host that has none; NULL: not this time. It boots, unless the caller makes it a standby.
static struct copy *start_copy(struct tolerant *vm)
{
    struct ring3 *ring3 = vm->ring3;
    struct ring3_machine *host = &ring3->machines[tolerant_draw(vm, ring3->machine_count)];
    struct copy *copy = &vm->copies[host->node_id - 1];
    if (copy->is_there || !host->is_up)
        return NULL;
    *copy = (struct copy){.vm = vm, .is_there = true, .ticket = ++vm->tickets};
    for (unsigned i = 0; i < DISKS; i++)
        copy->disks[i] = (struct ring3_disk){.machine = host,
                                             .up_since_ns = host->up_since_ns,
                                             .inode = vm->inodes[i],
                                             .receipts = memory_new(sizeof(struct receipts))};
    coroutine_start(ring3->scheduler, "supervisor", supervise, copy);
    return copy;
}

// --- its administrator ---------------------------------------------------------------------------

static bool is_anywhere(const struct tolerant *vm)
{
    for (unsigned i = 0; i < vm->ring3->machine_count; i++) {
        if (vm->copies[i].is_there)
            return true;
    }
    return false;
}

static void administer(void *context)
{
    struct tolerant *vm = context;
    for (; !vm->is_done || is_anywhere(vm); sleep_up_to(vm, 200)) {
        if (is_anywhere(vm))
            continue;
        if (!vm->may_be_off)
            ring3_fail(vm->ring3, "the VM is off, although it had a copy that could have run");
        start_copy(vm);
    }
    vm->ring3->clients_at_work--;
    free(vm->forks);
    free(vm);
}

void ring3_tolerant_start(struct ring3 *ring3, struct volume *volume)
{
    static const char *const names[DISKS] = {"tolerant0", "tolerant1"};
    const struct attributes sized = {.stat.st_size = (off_t)BLOCKS * BLOCK_BYTES};
    struct tolerant *vm = memory_new(sizeof(*vm));
    struct attributes made;
    vm->ring3 = ring3;
    vm->may_be_off = true;
    for (unsigned i = 0; i < DISKS; i++) {
        CHECK(operation_create(volume, volume->geometry.root_inode, names[i], S_IFREG | 0600, 0,
                               &(struct credentials){.uid = 0}, -1, &made, NULL) == 0);
        vm->inodes[i] = made.inode;
        CHECK(operation_set_attributes(volume, made.inode, &sized, SET_SIZE, &made) == 0);
    }
    ring3->clients_at_work++;
    coroutine_start(ring3->scheduler, "administrator", administer, vm);
}
