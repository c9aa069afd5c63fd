// SPDX-License-Identifier: Apache-2.0
// A virtual machine with two disks moves from node to node all the time, beside the clients and
// under all faults (rule 29). Its memory is a count of its writes; a copy of it on a node outlives
// workers, and ends with the power. Either side may be late. What must hold:
//
//   - never two copies run, nor one whose memory is older than what the guest has done;
//   - who runs finds the last write on both disks, and keeps the disks;
//   - it is off only after a node that had a copy lost its power, and can be started then.
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/volume/volume.h"
#include "hypervisor/link/moving/hand_over_rule.h"
#include "tests/sim/cluster/workload/ring3_disk.h"

enum { DISKS = 2, BLOCKS = 32 };

struct copy {
    struct ring3_guest *guest;
    bool is_there, runs;
    uint64_t count;        // 0: it boots
    uint64_t after[DISKS]; // the generations that it asks for
    uint64_t ticket;
    struct ring3_disk disks[DISKS];
};

struct ring3_guest {
    struct ring3 *ring3;
    uint64_t inodes[DISKS];
    uint64_t count, tickets;
    bool may_be_off, is_done;
    struct copy copies[RING3_MACHINES_MAX];
};

static bool one_in(const struct ring3_guest *guest, uint64_t count)
{
    return random_one_in(&guest->ring3->work_random, count);
}

static void rest(const struct ring3_guest *guest, uint64_t ms_max)
{
    environment_sleep(&guest->ring3->client_node.environment,
                      1 + random_below(&guest->ring3->work_random, ms_max * RING3_MS));
}

static bool lives(const struct copy *copy)
{
    return copy->is_there && ring3_disk_has_power(&copy->disks[0]) &&
           !copy->guest->ring3->result.is_failed;
}

static bool fail(const struct copy *copy, const char *what)
{
    ring3_fail(copy->guest->ring3, "the guest on n%u %s", copy->disks[0].machine->node_id, what);
    return false;
}

// --- whose it is ---------------------------------------------------------------------------------

// In no particular order.
static enum hand_over_outcome take(void *context, unsigned first, unsigned end)
{
    struct copy *copy = context;
    enum hand_over_outcome outcome = HAND_OVER_OURS;
    bool is_reversed = one_in(copy->guest, 2);
    for (unsigned i = first; i < DISKS; i++)
        ring3_disk_expect(&copy->disks[i]);
    for (unsigned i = first; i < end; i++) {
        unsigned disk = is_reversed ? first + end - 1 - i : i;
        int result = ring3_disk_take(&copy->disks[disk], copy->after[disk], copy->ticket);
        ring3_trace(copy->guest->ring3, "guest: n%u asks for disk %u after %llu: %d",
                    copy->disks[0].machine->node_id, disk, (unsigned long long)copy->after[disk],
                    result);
        if (result != 0)
            outcome =
                hand_over_combine(outcome, result == -ESTALE ? HAND_OVER_LOST : HAND_OVER_OPEN);
    }
    return outcome;
}

static bool gets_disks(struct copy *copy)
{
    enum hand_over_outcome outcome = HAND_OVER_OPEN;
    copy->ticket = ++copy->guest->tickets;
    while (lives(copy) && (outcome = hand_over_decide(DISKS, take, copy)) == HAND_OVER_OPEN)
        rest(copy->guest, 250);
    return outcome == HAND_OVER_OURS && lives(copy);
}

// --- running -------------------------------------------------------------------------------------

// Its count, to or from both disks; after an error it tries again.
static bool transfer(struct copy *copy, bool writes)
{
    for (unsigned i = 0; i < DISKS && lives(copy);) {
        uint64_t number = copy->count, block = number % BLOCKS;
        int result = writes ? ring3_disk_write(&copy->disks[i], block, number)
                            : ring3_disk_read(&copy->disks[i], block, &number);
        if (result == -EBUSY)
            return fail(copy, "has lost a disk");
        if (result == 0 && number != copy->count)
            return fail(copy, "does not find its last write");
        i += result == 0;
        rest(copy->guest, result == 0 ? 20 : 250);
    }
    return lives(copy);
}

static bool run(struct copy *copy)
{
    struct ring3_guest *guest = copy->guest;
    for (unsigned i = 0; i < RING3_MACHINES_MAX; i++) {
        if (guest->copies[i].runs && lives(&guest->copies[i]))
            return fail(copy, "runs beside another copy");
    }
    if (copy->count != 0 && copy->count != guest->count)
        return fail(copy, "runs with old memory");
    bool has_booted = copy->count == 0;
    guest->may_be_off = false;
    guest->ring3->result.hand_overs += !has_booted;
    copy->runs = true;
    guest->count++; // it is ahead of all other copies from now on
    bool goes_on = has_booted || transfer(copy, false);
    copy->count = guest->count;
    goes_on = goes_on && transfer(copy, true);
    copy->runs = false;
    guest->is_done = goes_on && guest->ring3->is_healing;
    return goes_on && !guest->is_done;
}

// --- moving --------------------------------------------------------------------------------------

static void keep(void *context);

// On any node that has none; of `source`, or one that boots.
static void start_copy(struct ring3_guest *guest, const struct copy *source)
{
    struct ring3 *ring3 = guest->ring3;
    struct ring3_machine *machine =
        &ring3->machines[random_below(&ring3->work_random, ring3->machine_count)];
    struct copy *copy = &guest->copies[machine->node_id - 1];
    if (copy->is_there || !machine->is_up)
        return;
    *copy = source != NULL ? *source : (struct copy){.guest = guest, .is_there = true};
    for (unsigned i = 0; i < DISKS; i++)
        copy->disks[i] = (struct ring3_disk){
            .machine = machine, .up_since_ns = machine->up_since_ns, .inode = guest->inodes[i]};
    coroutine_start(ring3->scheduler, "guest", keep, copy);
}

// It never hears "runs", which would only spare it the question: sooner or later it asks.
static void depart(struct copy *copy)
{
    bool is_offered = true;
    for (unsigned i = 0; i < DISKS; i++) {
        copy->after[i] = copy->disks[i].claim.generation;
        is_offered = ring3_disk_offer(&copy->disks[i]) == 0 && is_offered;
    }
    if (is_offered && lives(copy))
        start_copy(copy->guest, copy);
}

static void keep(void *context)
{
    struct copy *copy = context;
    struct ring3_guest *guest = copy->guest;
    for (;; depart(copy)) {
        rest(guest, one_in(guest, 4) ? 400 : 3);
        if (!gets_disks(copy) || !run(copy))
            break;
    }
    guest->may_be_off |= !lives(copy);
    for (unsigned i = 0; i < DISKS; i++)
        ring3_disk_end(&copy->disks[i]);
    copy->is_there = false;
}

// --- its administrator ---------------------------------------------------------------------------

static bool is_anywhere(const struct ring3_guest *guest)
{
    for (unsigned i = 0; i < RING3_MACHINES_MAX; i++) {
        if (guest->copies[i].is_there)
            return true;
    }
    return false;
}

static void administer(void *context)
{
    struct ring3_guest *guest = context;
    for (; !guest->is_done || is_anywhere(guest); rest(guest, 200)) {
        if (is_anywhere(guest))
            continue;
        if (!guest->may_be_off)
            ring3_fail(guest->ring3, "the guest is off, and none of its nodes has lost its power");
        start_copy(guest, NULL);
    }
    guest->ring3->clients_at_work--;
    free(guest);
}

void ring3_guest_start(struct ring3 *ring3, struct volume *volume)
{
    static const char *const names[DISKS] = {"disk0", "disk1"};
    struct ring3_guest *guest = memory_new(sizeof(*guest));
    struct attributes made;
    guest->ring3 = ring3;
    guest->may_be_off = true;
    for (unsigned i = 0; i < DISKS; i++) {
        CHECK(operation_create(volume, volume->geometry.root_inode, names[i], S_IFREG | 0600, 0,
                               &(struct credentials){.uid = 0}, -1, &made, NULL) == 0);
        guest->inodes[i] = made.inode;
    }
    ring3->clients_at_work++;
    coroutine_start(ring3->scheduler, "administrator", administer, guest);
}
