// SPDX-License-Identifier: Apache-2.0
// The LUN's reservations in a history: what guards' helpers ask for, a while later, in the order of
// production (base/block/reservation.h); and which writes the LUN takes. It knows machines, not
// lives: what a dead life has under way is let in if the machine's next life has registered. But
// not over a boot: a login ends the session before it, with its commands (RFC 7143, 6.3.5).
//
//   n1 asks        n2's key is gone          the LUN is drained: n1 is told
//   ───────────────┼─────────────────────────┼──────────────────────────────
//   n2's writes    land, if they were        are refused
//                  there by then
//
// The LUN drops the abort that comes with a preempt: unless it is drained, the writes that it has
// accepted land for as long as an I/O may take. In half of the histories it can be drained only
// together with a preempt, as with NVMe.
#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "fs/cluster/fencing/fence.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"

struct ring3_request {
    struct world_event event; // first
    LIST_ENTRY(ring3_request) link;
    struct ring3_life *life;
    struct guard_message message;
    bool is_done; // the message is the answer
};

static struct ring3_life *life_of(struct ring3 *ring3, const struct ring3_machine *machine,
                                  uint64_t incarnation)
{
    struct ring3_life *life;
    LIST_FOREACH (life, &ring3->lives, link) {
        if (life->machine == machine && life->incarnation == incarnation)
            return life;
    }
    return NULL;
}

static const struct ring3_machine *machine_of(const struct ring3 *ring3,
                                              const struct block_device *path)
{
    const struct ring3_life *life;
    LIST_FOREACH (life, &ring3->lives, link) {
        if (life->path == path || life->beat_path == path)
            return life->machine;
    }
    return NULL;
}

static bool admits(void *context, const struct block_device *path, uint64_t submitted_ns)
{
    const struct ring3 *ring3 = context;
    const struct ring3_machine *machine = machine_of(ring3, path);
    if (machine == NULL)
        return sim_reservations_admit(&ring3->reservations, SIM_NEXUS_NONE);
    if (submitted_ns <= machine->session_since_ns && machine->session_since_ns != 0)
        return false;
    return sim_reservations_admit(&ring3->reservations, machine->host.first) ||
           (submitted_ns < machine->key_gone_ns && ring3->world->now_ns < machine->abort_until_ns);
}

// --- what becomes of keys ----------------------------------------------------------------------

// A key has gone from a machine, by the request that is being done.
struct loss {
    struct ring3 *ring3;
    const struct guard_message *message;
    uint64_t drained_ns; // when a drain would end
    bool drains;
};

static void lose_key(void *context, unsigned nexus)
{
    const struct loss *loss = context;
    const struct guard_message *message = loss->message;
    struct ring3_machine *machine = ring3_machine_of(loss->ring3, nexus);
    struct ring3_life *life = machine->registered;
    machine->registered = NULL;
    machine->key_gone_ns = loss->ring3->world->now_ns;
    machine->abort_until_ns = machine->key_gone_ns + loss->ring3->io_max_ns;
    if (life == NULL)
        return;
    ring3_trace(loss->ring3, "the LUN takes the key of life %u away", life->number);
    // A founder clears all keys. Who has no slot yet registers again; who beats was left behind.
    if (message->status != RESERVATION_SHUT_OUT && life->heartbeat == NULL) {
        life->key = RING3_KEY_CLEARED;
        return;
    }
    if (message->status == RESERVATION_SHUT_OUT && life->incarnation != message->incarnation)
        ring3_fail(loss->ring3, "life %u has lost its key for an earlier life of n%u", life->number,
                   nexus);
    life->key = RING3_KEY_SHUT_OUT;
    if (!life->is_over)
        ring3_life_mark_dead(life);
}

static void note_registration(struct ring3_life *life, const struct guard_message *message)
{
    struct ring3_machine *machine = life->machine;
    machine->session_since_ns = machine->up_since_ns;
    machine->registered = life_of(life->ring3, machine, message->incarnation);
    if (machine->registered == NULL)
        machine->registered = life;
    if (life->key == RING3_KEY_CLEARED) // it has no slot yet
        life->key = RING3_KEY_KEPT;
}

static int drain(void *context, bool follows_preempt)
{
    struct loss *loss = context;
    struct ring3 *ring3 = loss->ring3;
    if (!follows_preempt && ring3->options.seed % 2 == 0)
        return -EOPNOTSUPP;
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        if (ring3->machines[i].abort_until_ns > loss->drained_ns)
            ring3->machines[i].abort_until_ns = loss->drained_ns;
    }
    loss->drains = true;
    return 0;
}

static int act(struct ring3_life *life, struct loss *loss)
{
    const struct guard_message *message = loss->message;
    enum reservation_action action = (enum reservation_action)message->status;
    struct sim_host host = life->machine->host;
    host.preempted = lose_key;
    host.drain = drain;
    host.context = loss;
    struct reservation_commands commands = sim_host_commands(&host);
    int result = reservation_act(&commands, action, message->key, message->victim_key);
    if (result == 0 && (action == RESERVATION_REGISTER || action == RESERVATION_RENEW))
        note_registration(life, message);
    return result;
}

// --- requests ------------------------------------------------------------------------------------

static bool path_fails(struct ring3_life *life)
{
    const struct ring3_path *path = &life->machine->path;
    return path->failing != 0 && random_one_in(&life->ring3->world->random, path->error_one_in);
}

static void tell(struct ring3_request *request)
{
    struct ring3_life *life = request->life;
    LIST_REMOVE(request, link);
    if (life->machine->is_up)
        ring3_guard_tell(life->guard, &request->message);
    free(request);
}

// Aborting takes a while at times, always less than an I/O may.
static uint64_t draw_abort_ns(struct ring3 *ring3)
{
    uint64_t most_ns = ring3->options.has_drills ? ring3->late_ns_max : ring3->io_max_ns;
    return random_one_in(&ring3->world->random, 2) ? ring3_between(ring3, 0, most_ns / 2) : 0;
}

static void fires(struct world_event *event)
{
    struct ring3_request *request = (struct ring3_request *)event;
    struct ring3_life *life = request->life;
    const struct ring3_machine *machine = life->machine;
    if (ring3_machine_is_still(machine)) {
        world_event_put_off(life->ring3->world, event, &machine->still_until_ns);
        return;
    }
    if (request->is_done || !machine->is_up) {
        tell(request);
        return;
    }
    struct loss loss = {.ring3 = life->ring3,
                        .message = &request->message,
                        .drained_ns = life->ring3->world->now_ns + draw_abort_ns(life->ring3)};
    int result = path_fails(life) ? -EIO : act(life, &loss);
    ring3_trace(life->ring3, "life %u asks the LUN for %u, key %llx, victim %llx: %d", life->number,
                request->message.status, (unsigned long long)request->message.key,
                (unsigned long long)request->message.victim_key, result);
    request->message.status = (uint32_t)-result;
    request->is_done = true;
    world_event_arm(life->ring3->world, event, loss.drains ? loss.drained_ns : 0);
}

void ring3_reservation_ask(struct ring3_life *life, const struct guard_message *message)
{
    struct ring3 *ring3 = life->ring3;
    struct ring3_request *request = calloc(1, sizeof(*request));
    CHECK(request != NULL);
    request->event.fire = fires;
    request->life = life;
    request->message = *message;
    LIST_INSERT_HEAD(&ring3->requests, request, link);
    bool is_slow = !ring3->is_healing && random_one_in(&ring3->world->random, 8);
    ring3_arm_in(ring3, &request->event,
                 ring3_between(ring3, RING3_MS / 2, (is_slow ? 2500 : 20) * RING3_MS));
}

bool ring3_reservation_is_asked(const struct ring3_machine *machine)
{
    const struct ring3_request *request;
    LIST_FOREACH (request, &machine->ring3->requests, link) {
        if (request->life->machine == machine && !request->is_done)
            return true;
    }
    return false;
}

// --- a history's --------------------------------------------------------------------------------

void ring3_reservations_start(struct ring3 *ring3)
{
    LIST_INIT(&ring3->requests);
    if (!ring3->has_reservations)
        return;
    for (unsigned i = 0; i < ring3->machine_count; i++)
        ring3->machines[i].host = (struct sim_host){
            .reservations = &ring3->reservations, .first = ring3->machines[i].node_id, .count = 1};
    sim_disk_set_admission(ring3->disk, admits, ring3);
}

// Who checks the volume now does so from a host that has a key.
void ring3_reservations_check(struct ring3 *ring3)
{
    if (ring3->has_reservations && !ring3->reservations.is_reserved)
        ring3_fail(ring3, "the reservation has gone with the last mount");
    sim_disk_set_admission(ring3->disk, NULL, NULL);
}

void ring3_reservations_end(struct ring3 *ring3)
{
    struct ring3_request *request;
    while ((request = LIST_FIRST(&ring3->requests)) != NULL) {
        world_event_disarm(ring3->world, &request->event);
        LIST_REMOVE(request, link);
        free(request);
    }
}
