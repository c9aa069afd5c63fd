// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/qemu_engine.h"

#include <errno.h>
#include <linux/sockios.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "hypervisor/engine/channel/nic_orders.h"
#include "hypervisor/engine/qemu/abilities.h"
#include "hypervisor/engine/qemu/carrier.h"
#include "hypervisor/engine/qemu/devices/processors.h"
#include "hypervisor/engine/qemu/driver_process.h"
#include "hypervisor/engine/qemu/program.h"
#include "hypervisor/engine/qemu/transfer.h"
#include "hypervisor/engine/qemu/unused_pages.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/mover.h"
#include "hypervisor/vm/vm.h"

enum { WAITING_BYTES_MAX = 32 << 10, LAST_WORDS_MS = 3000, STREAM_BUFFER_BYTES = 512 << 10 };

// In memory that is shared with the driver. The life's process is QEMU itself.
struct qemu_life {
    pid_t driver; // 0: it has been waited for
    struct driver_outcome outcome;
};

static bool check_host(const struct machine_options *machine, struct text *why)
{
    return qemu_can_build(&machine->hardware, why);
}

// --- a life --------------------------------------------------------------------------------------

static void begin(struct life *life, struct machine_options *machine,
                  const struct life_files *files)
{
    struct qemu_life *own =
        mmap(NULL, sizeof(*own), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct message ready;
    int pair[2];
    CHECK(own != MAP_FAILED && socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) == 0);
    own->outcome.status = EXIT_FAILURE;
    life->own = own;
    life->channel = pair[0];
    fflush(NULL);
    pid_t driver = fork();
    if (driver == 0)
        driver_process_run(machine, files, pair[1], &own->outcome);
    own->driver = driver > 0 ? driver : 0;
    close(pair[1]);
    TEMP_FAILURE_RETRY(recv(life->channel, &ready, sizeof(ready), 0));
    life->process = own->outcome.qemu > 0 ? own->outcome.qemu : -1;
}

// The driver ends after QEMU, when it has passed on all that QEMU said. False: it is still there.
static bool await_driver(const struct life *life)
{
    struct pollfd channel = {life->channel, POLLRDHUP, 0};
    return TEMP_FAILURE_RETRY(poll(&channel, 1, LAST_WORDS_MS)) > 0;
}

static void end_driver(const struct life *life)
{
    struct qemu_life *own = life->own;
    if (own->driver == 0)
        return;
    await_driver(life);
    kill(own->driver, SIGKILL);
    child_reap(own->driver);
    own->driver = 0;
}

static void end(struct life *life, const struct vm *vm)
{
    (void)vm;
    end_driver(life);
    close(life->channel);
    munmap(life->own, sizeof(struct qemu_life));
}

// The driver takes no orders while QEMU waits for a disk. Those that come at intervals must not
// take the room of the one that resumes the guest afterwards.
static bool has_room(const struct life *life, const struct message *order)
{
    int waiting = 0;
    bool recurs = order->what == ORDER_ASK || order->what == ORDER_LEND ||
                  order->what == ORDER_GROW || (order->what == ORDER_EJECT && order->number != 0);
    return !recurs || ioctl(life->channel, SIOCOUTQ, &waiting) != 0 || waiting < WAITING_BYTES_MAX;
}

static bool give_order(const struct life *life, const struct message *order, const int *files,
                       unsigned file_count)
{
    if (order->what == ORDER_EXPECT_LOSS)
        ((struct qemu_life *)life->own)->outcome.direct.is_barred = order->number != 0;
    return has_room(life, order) && message_send_files(life->channel, order, files, file_count);
}

static bool plug_card(const struct life *life, unsigned slot, const struct card_options *card,
                      const struct card_files *files)
{
    return nic_order_send(life->channel, slot, card, files);
}

// A QEMU without its driver has no disks and takes no orders.
static bool hear(const struct life *life, struct message *report)
{
    struct pollfd channel = {life->channel, POLLRDHUP, 0};
    if (life->process < 0)
        end_driver(life);
    if (message_receive(life->channel, report))
        return true;
    if (life->process > 0 && poll(&channel, 1, 0) > 0)
        kill(life->process, SIGKILL);
    return false;
}

static int status(const struct life *life, int waited)
{
    const struct qemu_life *own = life->own;
    return waited == 0 ? own->outcome.status : EXIT_FAILURE;
}

static bool is_emulated(const struct life *life)
{
    return ((const struct qemu_life *)life->own)->outcome.is_emulated;
}

static bool is_direct(const struct life *life)
{
    return ((const struct qemu_life *)life->own)->outcome.direct.count > 0;
}

// --- moves ---------------------------------------------------------------------------------------

// Our ends of the sockets of transfer.h. False with errno.
static bool call_driver(const struct life *life, enum transfer_way way, int *sections, int *stream)
{
    const int bytes = STREAM_BUFFER_BYTES;
    int first[2] = {-1, -1}, second[2] = {-1, -1};
    bool is_told = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, first) == 0 &&
                   socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, second) == 0;
    setsockopt(second[way == TRANSFER_LEAVES], SOL_SOCKET, SO_SNDBUFFORCE, &bytes, sizeof(bytes));
    is_told = is_told && give_order(life, &(struct message){ORDER_MOVE, (uint8_t)way, 0},
                                    (const int[]){first[1], second[1]}, 2);
    cleanup_close_descriptor(&first[1]);
    cleanup_close_descriptor(&second[1]);
    *sections = first[0];
    *stream = second[0];
    return is_told;
}

static pid_t depart(const struct life *life, struct departure *departure,
                    const struct disk_exports *exports)
{
    CLEANUP_CLOSE int sections = -1;
    CLEANUP_CLOSE int stream = -1;
    departure->process = life->process;
    pid_t child = call_driver(life, TRANSFER_LEAVES, &sections, &stream) ? mover_fork() : -1;
    if (child != 0)
        return child;
    carrier_send(departure, exports, sections, stream);
    _exit(0);
}

// A guest that was emulated stays so until it boots again.
static bool can_receive(struct arrival *arrival, const struct vm *vm)
{
    struct json_object *facts = arrival->manifest.facts;
    if (!json_object_is_type(facts, json_type_object))
        return section_stream_refuse(&arrival->from, CODE_STREAM,
                                     "the state is not that of a guest on QEMU");
    if (!json_flag(facts, "emulated") && !qemu_has_kvm()) {
        text_fail(&arrival->why, CODE_KVM, "the guest runs with KVM, which this host lacks");
        return false;
    }
    return (json_flag(facts, "emulated") || processors_can_receive(facts, &arrival->why)) &&
           check_host(&vm->machine, &arrival->why) && arrival_has_memory(arrival, vm);
}

// What QEMU has printed explains more than a socket that was closed.
static bool receive(struct life *life, struct arrival *arrival, const struct vm *vm)
{
    const struct driver_outcome *outcome = &((struct qemu_life *)life->own)->outcome;
    int sections, stream;
    TEXT(here, 600);
    (void)vm;
    call_driver(life, TRANSFER_ARRIVES, &sections, &stream);
    if (carrier_receive(arrival, life->process, sections, stream, &here))
        return true;
    if (here.length > 0 && await_driver(life) && *outcome->why != '\0')
        text_fail(&arrival->why, outcome->code != CODE_NONE ? outcome->code : CODE_START, "%s",
                  outcome->why);
    else if (here.length > 0)
        text_fail(&arrival->why, code_or(&here, CODE_START), "%s", here.bytes);
    return false;
}

static void end_receiving(struct life *life)
{
    if (life->process > 0)
        unused_pages_release_all(life->process);
}

const struct engine qemu_engine = {
    .name = "qemu",
    .emulates = true,
    .ejects_for_good = true,
    .begins_without_virtio = true,
    .abilities = 1u << ENGINE_MOVES | 1u << ENGINE_PARALLEL_STREAMS,
    .hindrances = qemu_hindrances,
    .check_host = check_host,
    .begin = begin,
    .order = give_order,
    .end = end,
    .plug_card = plug_card,
    .hear = hear,
    .status = status,
    .is_emulated = is_emulated,
    .is_direct = is_direct,
    .depart = depart,
    .can_receive = can_receive,
    .receive = receive,
    .end_receiving = end_receiving,
};
