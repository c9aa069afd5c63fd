// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/driver_process.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/capabilities.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/text.h"
#include "hypervisor/engine/channel/inheritance.h"
#include "hypervisor/engine/qemu/program.h"
#include "hypervisor/engine/qemu/transfer.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/vm/log/vm_log.h"

enum { DESCRIPTORS = 2048, LOGGED_LINES_MAX = 1000 };
// The last review comes after the longest time that lunfsd waits for udev.
enum { REVIEW_MS_MIN = 25, REVIEW_MS_MAX = 12800 };

struct process {
    struct driver driver;
    struct parts parts;
    struct transfer transfer;
    struct driver_outcome *outcome;
    int qemu;   // a pidfd
    int output; // what QEMU prints
    pthread_t mover;
    bool has_mover;
    int review_ms;                 // until the disks are reviewed again; 0: they are not
    uint32_t unwanted;             // slots whose device the supervisor waits to see go
    atomic_bool is_paused;         // as the supervisor wants it
    _Atomic uint64_t order_number; // of the order that has said so
    atomic_bool is_moving;         // until ORDER_STAY; the guest's state is not reported meanwhile
    atomic_bool has_shut_down;
};

static void kill_qemu(const struct process *process)
{
    pidfd_send_signal(process->qemu, SIGKILL, NULL, 0);
}

// --- what QEMU says ------------------------------------------------------------------------------

// A QEMU that floods the log must not fill /run.
static void *read_output(void *context)
{
    struct process *process = context;
    struct driver_outcome *outcome = process->outcome;
    FILE *output = fdopen(process->output, "r");
    char line[sizeof(outcome->why)];
    for (size_t count = 0; output != NULL && fgets(line, sizeof(line), output) != NULL; count++) {
        line[strcspn(line, "\n")] = '\0';
        if (count < LOGGED_LINES_MAX)
            vm_log("%s", line);
        if (outcome->code == CODE_NONE)
            text_copy(outcome->why, sizeof(outcome->why), line);
    }
    return NULL;
}

// A pause is reported here too, because QEMU answers `stop` only when its disks have.
static void hear_stop(struct process *process)
{
    process->transfer.frozen_ns = clock_now_ns(CLOCK_MONOTONIC);
    if (process->is_moving || process->has_shut_down)
        return;
    if (process->is_paused) {
        driver_report(&process->driver, REPORT_PAUSED, 0, process->order_number);
        return;
    }
    vm_log("QEMU has stopped the guest after an internal error");
    kill_qemu(process);
}

// A signal also makes QEMU exit with 0, so only its reason counts.
static void hear(void *context, const char *event, struct json_object *data)
{
    struct process *process = context;
    if (strcmp(event, "SHUTDOWN") == 0) {
        const char *reason = json_text(data, "reason");
        process->has_shut_down = true;
        process->outcome->status = strcmp(reason, "guest-shutdown") == 0 ? EXIT_SUCCESS
                                   : strcmp(reason, "guest-reset") == 0  ? LIFE_RESET
                                                                         : EXIT_FAILURE;
    }
    if (strcmp(event, "STOP") == 0)
        hear_stop(process);
    if (strcmp(event, "MIGRATION") == 0 || strcmp(event, "MIGRATION_PASS") == 0)
        eventfd_write(process->transfer.news, 1);
    parts_hear(&process->parts, event, data);
}

static void *read_monitor(void *context)
{
    struct process *process = context;
    monitor_read(&process->driver.monitor, hear, process);
    if (!process->has_shut_down)
        kill_qemu(process);
    return NULL;
}

// --- orders --------------------------------------------------------------------------------------

static void order_disks(struct process *process, uint8_t order)
{
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++)
        parts_obey(&process->parts, &(struct message){order, (uint8_t)slot, 0},
                   (int[MESSAGE_FILES_MAX]){-1, -1});
}

// QEMU aborts if a disk is resized while it is inactive, which that of a stopped guest may be. So
// a review waits until the guest runs. It does nothing for a disk whose export has not changed.
static void review_disks(struct process *process, int again_ms)
{
    process->driver.is_review_due = false;
    if (!process->is_paused && !process->is_moving)
        order_disks(process, ORDER_REVIEW);
    if (process->driver.has_dead_disk) {
        vm_log("a disk's block device was removed while the guest had unflushed writes on it");
        kill_qemu(process);
    }
    process->review_ms = process->driver.is_review_due && again_ms <= REVIEW_MS_MAX ? again_ms : 0;
}

// A guest that is not in the state that the supervisor believes must not go on.
static void apply_state(struct process *process)
{
    bool is_paused = process->is_paused;
    if (driver_command(&process->driver, is_paused ? "stop" : "cont", NULL))
        driver_report(&process->driver, is_paused ? REPORT_PAUSED : REPORT_RUNS, 0,
                      process->order_number);
    else if (!process->has_shut_down)
        kill_qemu(process);
    review_disks(process, REVIEW_MS_MIN);
}

static void *run_transfer(void *context)
{
    transfer_run(context);
    return NULL;
}

// The supervisor orders one move at a time, and ends each with ORDER_STAY.
static void begin_move(struct process *process, enum transfer_way way,
                       const int files[MESSAGE_FILES_MAX])
{
    struct transfer *transfer = &process->transfer;
    CHECK(!process->has_mover);
    process->is_moving = process->has_mover = true;
    transfer->way = way;
    transfer->is_paused = process->is_paused;
    transfer->sections = files[0];
    transfer->stream = files[1];
    CHECK(pthread_create(&process->mover, NULL, run_transfer, transfer) == 0);
}

// QEMU obeys every ejection by the guest, also one that nobody has asked for. The
// description still has such a device, so it returns. A move has its thread in the parts, and
// fails.
static void settle_removals(struct process *process)
{
    for (unsigned slot = 0; slot < MACHINE_SLOTS_END && !process->has_mover; slot++) {
        uint32_t bit = 1U << slot;
        uint8_t what = (process->unwanted & bit) != 0 ? ORDER_RELEASE : ORDER_RETURN;
        if ((atomic_fetch_and(&process->driver.removed, ~bit) & bit) == 0)
            continue;
        process->unwanted &= ~bit;
        parts_obey(&process->parts, &(struct message){what, (uint8_t)slot, 0},
                   (int[MESSAGE_FILES_MAX]){-1, -1});
    }
}

static void stay(struct process *process)
{
    if (!process->has_mover)
        return;
    pthread_join(process->mover, NULL);
    process->has_mover = false;
    transfer_end(&process->transfer);
    parts_stay(&process->parts);
    apply_state(process);
    process->is_moving = false;
    parts_have_stayed(&process->parts);
    review_disks(process, REVIEW_MS_MIN);
    settle_removals(process);
}

static void obey(struct process *process, const struct message *order, int files[MESSAGE_FILES_MAX])
{
    if (order->what == ORDER_PAUSE || order->what == ORDER_RESUME) {
        process->order_number = order->number;
        process->is_paused = order->what == ORDER_PAUSE;
        if (!process->is_moving)
            apply_state(process);
    } else if (order->what == ORDER_ANSWER) {
        if (driver_command(&process->driver, "query-status", NULL))
            driver_report(&process->driver, REPORT_ALIVE, 0, 0);
    } else if (order->what == ORDER_MOVE) {
        begin_move(process, order->index, files);
    } else if (order->what == ORDER_STAY) {
        stay(process);
    } else if (order->what == ORDER_RELEASE) {
        settle_removals(process);
    } else if (order->what == ORDER_REVIEW) {
        review_disks(process, REVIEW_MS_MIN);
    } else if (order->what == ORDER_EXPECT_LOSS) {
        driver_expect_loss(&process->driver, order->number != 0);
        if (order->number == 0)
            review_disks(process, REVIEW_MS_MIN);
        else if (!process->is_moving)
            order_disks(process, ORDER_BRIDGE);
    } else {
        process->unwanted |= order->what == ORDER_EJECT ? 1U << order->index : 0;
        if (order->what == ORDER_PLUG) // a repeated ORDER_EJECT may have found the slot empty
            process->unwanted &= ~(1U << order->index);
        parts_obey(&process->parts, order, files);
    }
}

static bool start_guest(struct process *process, struct text *why)
{
    if (!monitor_do(&process->driver.monitor, "qmp_capabilities", NULL, why))
        return false;
    if (process->driver.facts != NULL)
        return true;
    if (!parts_start(&process->parts, why))
        return false;
    apply_state(process);
    return true;
}

static void *take_orders(void *context)
{
    struct process *process = context;
    struct pollfd sources[] = {{process->driver.deferred[0], POLLIN, 0},
                               {process->driver.channel, POLLIN, 0}};
    TEXT(why, 500);
    if (!start_guest(process, &why)) {
        if (why.code != CODE_VM_OFF) // else QEMU has said why
            vm_log_failure(&why);
        kill_qemu(process);
        return NULL;
    }
    while ((sources[1].revents & POLLHUP) == 0) {
        struct message order;
        int files[MESSAGE_FILES_MAX];
        int count = poll(sources, 2, process->review_ms != 0 ? process->review_ms : -1);
        if (count == 0)
            review_disks(process, 2 * process->review_ms);
        else if (count > 0 && (sources[1].revents & POLLHUP) == 0 &&
                 message_receive_files(sources[sources[0].revents == 0].fd, &order, files))
            obey(process, &order, files);
    }
    return NULL;
}

// --- the process ---------------------------------------------------------------------------------

static void start_qemu(struct process *process, struct assembly *assembly)
{
    struct driver *driver = &process->driver;
    int output[2];
    CHECK(pipe2(output, O_CLOEXEC) == 0);
    qemu_program_begin(assembly);
    monitor_init(&driver->monitor, assembly_add_pair(assembly, "monitor"));
    assembly_add_option(assembly, "-mon", "chardev=monitor,mode=control");
    if (driver->facts != NULL)
        assembly_add_option(assembly, "-incoming", "defer");
    parts_assemble(&process->parts, driver, assembly);
    qemu_program_start(assembly, output[1], &process->outcome->qemu);
    assembly_deinit(assembly);
    close(output[1]);
    process->output = output[0];
}

static void prepare(struct process *process, const struct machine_options *machine,
                    const struct life_files *files, int channel)
{
    const struct arrival *arrival = files->arrival;
    struct driver *driver = &process->driver;
    *driver = (struct driver){.machine = machine,
                              .facts = arrival != NULL ? arrival->manifest.facts : NULL,
                              .is_rolled_back = arrival != NULL && arrival->is_of_snapshot,
                              .is_restored = arrival != NULL && !arrival->is_live,
                              .console = STDOUT_FILENO,
                              .channel = channel,
                              .direct = &process->outcome->direct,
                              .lock = PTHREAD_MUTEX_INITIALIZER};
    driver->is_emulated = arrival != NULL ? json_flag(driver->facts, "emulated") : !qemu_has_kvm();
    process->is_paused = json_flag(driver->facts, "paused");
    process->is_moving = arrival != NULL;
    CHECK(dup2(files->console, driver->console) >= 0);
    inheritance_keep_own(machine, files, channel, -1);
    descriptors_reserve(DESCRIPTORS);
    process->transfer.parts = &process->parts;
    process->transfer.news = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    CHECK(process->transfer.news >= 0 &&
          socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, driver->deferred) == 0);
}

// QEMU gets a signal when the supervisor ends, but a guest that has broken out could undo that. So
// the locks stay held until QEMU is seen to be dead. False: it is killed, and waits for requests on
// the direct path, which lunfsd fails when the locks are free.
static bool await_end(const struct process *process, int supervisor)
{
    struct pollfd ends[] = {{process->qemu, POLLIN, 0}, {supervisor, POLLIN, 0}};
    TEMP_FAILURE_RETRY(poll(ends, 2, -1));
    kill_qemu(process);
    int patience_ms = process->driver.direct->count > 0 ? ENGINE_KILLED_PATIENCE_S * 1000 : -1;
    return TEMP_FAILURE_RETRY(poll(ends, 1, patience_ms)) > 0;
}

// Of root's rights it needs only that to kill another user's process.
static void drive(struct process *process, int supervisor)
{
    pthread_t output, monitor;
    CHECK(capabilities_keep(UINT64_C(1) << CAP_KILL) == 0 &&
          prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    CHECK(pthread_create(&output, NULL, read_output, process) == 0);
    parts_serve(&process->parts);
    CHECK(pthread_create(&monitor, NULL, read_monitor, process) == 0);
    driver_start_thread(take_orders, process);
    if (!await_end(process, supervisor))
        return;
    pthread_join(monitor, NULL);
    pthread_join(output, NULL);
}

// SIGTERM stays blocked, as in the supervisor, which gets it too and decides.
_Noreturn void driver_process_run(const struct machine_options *machine,
                                  const struct life_files *files, int channel,
                                  struct driver_outcome *outcome)
{
    struct process process = {.outcome = outcome};
    TEXT(why, sizeof(outcome->why));
    struct assembly assembly = {.why = &why};
    pid_t parent = getppid();
    prctl(PR_SET_NAME, "lunvm-qemu");
    signal(SIGPIPE, SIG_IGN);
    prepare(&process, machine, files, channel);
    outcome->is_emulated = process.driver.is_emulated;
    int supervisor = pidfd_open(parent, 0);
    CHECK(supervisor >= 0);
    start_qemu(&process, &assembly);
    if (assembly.has_failed) {
        vm_log_failure(&why);
        text_copy(outcome->why, sizeof(outcome->why), why.bytes);
        outcome->code = code_or(&why, CODE_START);
        _exit(EXIT_FAILURE);
    }
    process.qemu = pidfd_open(outcome->qemu, 0);
    CHECK(process.qemu >= 0);
    message_send(channel, &(struct message){0});
    drive(&process, supervisor);
    _exit(EXIT_SUCCESS);
}
