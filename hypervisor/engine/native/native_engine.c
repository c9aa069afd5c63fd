// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/native_engine.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/descriptors.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/channel/nic_orders.h"
#include "hypervisor/engine/native/machine/life.h"
#include "hypervisor/engine/native/moving/kept_memory.h"
#include "hypervisor/engine/native/moving/page_streams.h"
#include "hypervisor/engine/native/moving/receiving.h"
#include "hypervisor/engine/native/moving/sending.h"
#include "hypervisor/engine/native/moving/shared_base.h"
#include "hypervisor/engine/native/parts/parts.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/mover.h"

struct native_life {
    struct arrival_target target; // zeroed if the guest has booted
    int base;                     // of a linked clone; else -1
    struct usher usher;
};

static bool check_host(const struct machine_options *machine, struct text *why)
{
    CLEANUP_CLOSE int kvm = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    (void)machine;
    if (kvm < 0)
        text_fail(why, CODE_KVM, "/dev/kvm: %s; only --engine qemu runs without KVM",
                  strerror(errno));
    return kvm >= 0;
}

static void begin(struct life *life, struct machine_options *machine,
                  const struct life_files *files)
{
    struct native_life *own = life->own = memory_new(sizeof(*own));
    int pair[2] = {-1, -1};
    own->base = -1;
    CHECK(!files->is_supervised ||
          socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) == 0);
    machine->parts = parts_all;
    life->channel = pair[0];
    CLEANUP_CLOSE int kept = files->arrival != NULL ? kept_memory_take(files->arrival) : -1;
    machine->files[MACHINE_FILE_MEMORY] = kept >= 0 ? kept : 0;
    life->process = life_begin(machine, files, pair[1], &own->usher);
    machine->files[MACHINE_FILE_MEMORY] = 0;
    if (files->is_supervised)
        close(pair[1]);
}

static void end_receiving(struct life *life)
{
    struct native_life *own = life->own;
    remote_ram_close(&own->target.ram);
}

static void end(struct life *life, const struct vm *vm)
{
    struct native_life *own = life->own;
    end_receiving(life);
    usher_stop(&own->usher);
    lazy_load_free(own->target.load);
    shared_base_put(vm, own->base);
    if (life->channel >= 0)
        close(life->channel);
    free(own);
}

// --- orders and reports
// ---------------------------------------------------------------------------

static bool give_order(const struct life *life, const struct message *order, const int *files,
                       unsigned file_count)
{
    return message_send_files(life->channel, order, files, file_count);
}

static bool plug_card(const struct life *life, unsigned slot, const struct card_options *card,
                      const struct card_files *files)
{
    return nic_order_send(life->channel, slot, card, files);
}

static bool hear(const struct life *life, struct message *report)
{
    return message_receive(life->channel, report);
}

static int status(const struct life *life, int waited)
{
    (void)life;
    return life_status(waited);
}

// --- moves
// ----------------------------------------------------------------------------------------

// The mover's socket to the machine's process; -1 and errno. `file` goes with ORDER_MOVE, unless
// -1.
static int call_machine(const struct life *life, int file)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return -1;
    const int files[] = {pair[1], file};
    give_order(life, &(struct message){ORDER_MOVE, 0, 0}, files, file >= 0 ? 2 : 1);
    close(pair[1]);
    return pair[0];
}

static pid_t depart(const struct life *life, struct departure *departure,
                    const struct disk_exports *exports)
{
    const struct native_life *own = life->own;
    CLEANUP_CLOSE int dirty_pages = dirty_pages_make(machine_all_memory(&exports->vm->machine));
    CLEANUP_CLOSE int machine = dirty_pages >= 0 ? call_machine(life, dirty_pages) : -1;
    departure->process = life->process;
    pid_t child = machine >= 0 ? mover_fork() : -1;
    if (child != 0)
        return child;
    lazy_load_wait(own->target.load);
    // It may last for months, and would keep the supervisor's clients from seeing their end.
    if (departure->wish.kind == DEPARTURE_REPLICATES)
        descriptors_keep_only((const int[]){machine, dirty_pages, exports->vm->lock}, 3);
    departure_run(departure, exports, machine, dirty_pages);
    _exit(0);
}

static bool can_receive(struct arrival *arrival, const struct vm *vm)
{
    return (arrival->manifest.is_linked && shared_base_is_here(arrival->manifest.id)) ||
           kept_memory_sort_out(arrival) || arrival_has_memory(arrival, vm);
}

static bool receive(struct life *life, struct arrival *arrival, const struct vm *vm)
{
    struct native_life *own = life->own;
    if (arrival->manifest.is_linked) {
        own->base = shared_base_get(vm, arrival->manifest.id, arrival->name, &arrival->why);
        if (own->base < 0)
            return false;
    }
    own->target = (struct arrival_target){.process = life->process,
                                          .socket = call_machine(life, own->base),
                                          .channel = life->channel};
    return arrival_receive(arrival, vm, &own->target);
}

static bool has_tpm(const struct machine_options *machine)
{
    return machine->hardware.has_tpm;
}

static bool has_passt(const struct machine_options *machine)
{
    for (unsigned i = 0; i < machine->card_count; i++) {
        if (machine->cards[i].tap != NULL && strcmp(machine->cards[i].tap, CARD_USER) == 0)
            return true;
    }
    return false;
}

// Both keep state of the guest in another process of the host, which no checkpoint has.
static const struct engine_hindrance hindrances[] = {
    {"a TPM", 1u << ENGINE_FAULT_TOLERANCE, has_tpm},
    {"a NIC on the network \"" CARD_USER "\"", 1u << ENGINE_FAULT_TOLERANCE, has_passt},
    {NULL, 0, NULL},
};

const struct engine native_engine = {
    .name = "compact",
    .abilities = (1u << ENGINE_ABILITIES) - 1,
    .hindrances = hindrances,
    .check_host = check_host,
    .begin = begin,
    .order = give_order,
    .end = end,
    .plug_card = plug_card,
    .hear = hear,
    .status = status,
    .depart = depart,
    .can_receive = can_receive,
    .receive = receive,
    .end_receiving = end_receiving,
    .serve_stream = page_streams_serve,
};
