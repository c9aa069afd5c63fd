// SPDX-License-Identifier: Apache-2.0
// The link follows the run's network. It also fails by itself, in one direction or both, and is
// sometimes slower than its timeout. What a host sent before it died may still arrive.
#include "tests/sim/cluster/tolerant/tolerant.h"

enum { FAILS_ONE_IN = 60 }; // of the messages

static uint64_t now_ns(const struct copy *copy)
{
    return copy->vm->ring3->world->now_ns;
}

// Each end has a timeout of its own, so that either may give up while the other still waits.
static void open_end(struct copy *copy, struct copy *peer)
{
    uint64_t timeout_ns = (100 + tolerant_draw(copy->vm, 900)) * RING3_MS;
    copy->link = (struct link_end){.peer = peer,
                                   .peer_host = peer->disks[0].machine,
                                   .heard_ns = now_ns(copy),
                                   .timeout_ns = timeout_ns};
}

void link_connect(struct copy *primary, struct copy *standby)
{
    open_end(primary, standby);
    open_end(standby, primary);
}

static bool hears(const struct copy *copy)
{
    return !copy->link.is_deaf && ring3_machine_hears(copy->disks[0].machine, copy->link.peer_host);
}

void link_send(struct copy *from, uint64_t epoch)
{
    struct tolerant *vm = from->vm;
    struct copy *to = from->link.peer;
    uint64_t delay_ns_max = 5 * RING3_MS + from->disks[0].machine->delay_ns_max;
    if (to == NULL)
        return;
    if (tolerant_draw(vm, FAILS_ONE_IN) == 0) {
        uint64_t how = tolerant_draw(vm, 4);
        from->link.is_deaf |= (how & 1) != 0;
        to->link.is_deaf |= (how & 2) != 0;
        delay_ns_max = 2 * from->link.timeout_ns;
    }
    if (hears(to))
        to->link.incoming = (struct message){epoch, now_ns(from) + tolerant_draw(vm, delay_ns_max),
                                             from->memory, from->unconfirmed};
}

bool link_receive(struct copy *copy, struct message *message)
{
    struct link_end *link = &copy->link;
    if (link->incoming.epoch == 0 || link->incoming.arrives_ns > now_ns(copy))
        return false;
    *message = link->incoming;
    link->incoming.epoch = 0;
    link->heard_ns = now_ns(copy);
    return true;
}

bool link_is_lost(const struct copy *copy)
{
    const struct link_end *link = &copy->link;
    return (link->peer == NULL && hears(copy)) || now_ns(copy) > link->heard_ns + link->timeout_ns;
}

void link_close(struct copy *copy)
{
    if (copy->link.peer != NULL)
        copy->link.peer->link.peer = NULL;
    copy->link.peer = NULL;
}
