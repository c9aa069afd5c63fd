// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper.h"

#include <errno.h>
#include <event2/event.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_clock.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_screen.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/files/vm_generation.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_folder.h"
#include "hypervisor/vm/trash/trash.h"

static struct event *watch(struct keeper *keeper, int file, event_callback_fn call)
{
    struct event *event = event_new(keeper->base, file, EV_READ | EV_PERSIST, call, keeper);
    CHECK(event != NULL && event_add(event, NULL) == 0);
    return event;
}

static void tick(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none, (void)what;
    bool has_duties = keeper->ejecting != 0 || keeper->released != 0 ||
                      keeper->description.is_due || keeper->description.has_waiters;
    keeper_lock_tick(keeper);
    if (keeper->has_stale_settings && keeper_description_is_ours(keeper))
        keeper_settings_catch_up(keeper);
    keeper_devices_tick(keeper);
    keeper_description_tick(keeper);
    // The lock is sure only when lunfsd is back.
    if (disk_exports_has_leftovers(&keeper->exports) && keeper_description_is_ours(keeper))
        disk_exports_end_leftovers(&keeper->exports);
    keeper_cdrom_tick(keeper);
    keeper_deputy_tick(keeper);
    keeper->is_quiet = keeper_pulse_tick(keeper) && !has_duties;
}

// The deputy may have answered `quit` before it knew of this VM process. To publish after each tick
// would double the CPU time of an idle supervisor.
void keeper_take_turn(struct keeper *keeper)
{
    if (!keeper->is_quiet)
        keeper_deputy_publish(keeper);
    keeper->is_quiet = false;
    keeper_deputy_catch_up(keeper);
    event_base_loop(keeper->base, EVLOOP_ONCE);
    keeper->is_quiet &= event_base_get_max_events(keeper->base, EVENT_BASE_COUNT_ACTIVE, true) == 1;
}

// --- signals -------------------------------------------------------------------------------------

// SIGPIPE is taken and dropped: the VM must not end because a library writes to a closed socket.
static int take_signals(void)
{
    sigset_t ours;
    sigemptyset(&ours);
    sigaddset(&ours, SIGPIPE);
    sigaddset(&ours, SIGCHLD);
    sigaddset(&ours, SIGTERM);
    CHECK(sigprocmask(SIG_BLOCK, &ours, NULL) == 0);
    int signals = signalfd(-1, &ours, SFD_CLOEXEC | SFD_NONBLOCK);
    CHECK(signals >= 0);
    return signals;
}

// A killed process runs no more, but it exits only when its requests on the direct path are
// answered. Ending its exports fails them. A next life keeps the exports, so it must wait.
static void stop_waiting(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none, (void)what;
    if ((keeper->is_cut && keeper->begins) || !engine_is_direct(&keeper->life) ||
        keeper_move_is_receiving(&keeper->move))
        return;
    vm_log("the VM process is killed, and still waits for a disk");
    keeper->life.process = -1;
    event_base_loopbreak(keeper->base);
}

static void limit_exit(const struct keeper *keeper)
{
    if (keeper->exit_limit != NULL && !evtimer_pending(keeper->exit_limit, NULL))
        evtimer_add(keeper->exit_limit, &(struct timeval){.tv_sec = ENGINE_KILLED_PATIENCE_S});
}

void keeper_cut(struct keeper *keeper)
{
    keeper->is_cut = true;
    if (keeper->life.process > 0)
        kill(keeper->life.process, SIGKILL);
    limit_exit(keeper);
}

static void reap(struct keeper *keeper)
{
    int waited;
    if (keeper->life.process <= 0 ||
        waitpid(keeper->life.process, &waited, WNOHANG) != keeper->life.process)
        return;
    keeper->waited = waited;
    if (WIFSIGNALED(waited) && !keeper->is_cut)
        vm_log("the VM process was killed by a signal: %s", strsignal(WTERMSIG(waited)));
    keeper->life.process = -1;
    event_base_loopbreak(keeper->base);
}

void keeper_hear_received(struct keeper *keeper)
{
    CHECK(event_add(keeper->reports, NULL) == 0);
    reap(keeper);
    control_socket_resume(keeper->control);
}

static void on_signal(int signals, short what, void *context)
{
    struct keeper *keeper = context;
    struct signalfd_siginfo signal;
    (void)what;
    if (read(signals, &signal, sizeof(signal)) != sizeof(signal))
        return;
    keeper_deputy_catch_up(keeper);
    if (signal.ssi_signo == SIGTERM)
        keeper_outcome_crash(keeper, RUN_CRASHED, "its supervisor was terminated");
    // The receiver writes to that process by its ID, which must not go to another one.
    if (!keeper_move_is_receiving(&keeper->move))
        reap(keeper);
    keeper_move_hear_child(keeper);
    keeper_primary_hear_child(keeper);
    keeper_standby_hear_child(keeper);
    keeper_nvram_hear_child(keeper);
    keeper_description_hear_child(keeper);
}

// --- one life ------------------------------------------------------------------------------------

bool keeper_order(const struct keeper *keeper, enum order order, uint64_t number)
{
    return engine_order(&keeper->life, order, 0, number);
}

bool keeper_life_is_alive(const struct keeper *keeper)
{
    siginfo_t end = {.si_pid = 0};
    return keeper->life.process > 0 &&
           (waitid(P_PID, (id_t)keeper->life.process, &end, WEXITED | WNOHANG | WNOWAIT) != 0 ||
            end.si_pid == 0);
}

bool keeper_has_next_life(const struct keeper *keeper)
{
    return !keeper->deputy.has_quit &&
           (keeper->is_cut ? keeper->begins : keeper->status == LIFE_RESET);
}

bool keeper_is_standby(const struct keeper *keeper)
{
    return keeper->move.arrival != NULL && keeper->move.arrival->is_standby;
}

void keeper_tell_started(struct keeper *keeper)
{
    if (keeper->started < 0)
        return;
    send(keeper->started, "", 1, MSG_NOSIGNAL); // he may not have waited
    close(keeper->started);
    keeper->started = -1;
}

// What happens to the guest then.
static void announce_action(const struct keeper *keeper, const char *event, const char *action)
{
    struct json_object *data = json_object_new_object();
    json_add_text(data, "action", action);
    control_socket_announce(keeper->control, event, data);
}

// What the guest asks its disk for waits in any case; whether the guest does is the machine's
// policy.
static void on_disk_gone(struct keeper *keeper)
{
    static const char *const actions[] = {
        [VM_LOSS_PAUSE] = "stop", [VM_LOSS_RUN] = "report", [VM_LOSS_STOP] = "quit"};
    enum vm_loss policy = keeper->vm->on_disk_loss;
    announce_action(keeper, "BLOCK_IO_ERROR", actions[policy]);
    keeper_move_hear_trouble(keeper);
    keeper_primary_hear_trouble(keeper);
    if (policy == VM_LOSS_PAUSE && !keeper->is_stopped)
        keeper->is_held = keeper_order(keeper, ORDER_PAUSE, 0);
    if (policy == VM_LOSS_STOP)
        keeper_outcome_crash(keeper, RUN_CRASHED, "it lost a disk");
    // Its volume may be full. A guest can be faster than the service, and a host may have none.
    trash_tend_detached();
}

static void on_disks_back(struct keeper *keeper)
{
    keeper_lock_check(keeper);
    if (keeper->is_held) {
        keeper_hold_hear_running(keeper);
        keeper_order(keeper, ORDER_RESUME, 0);
    }
    keeper->is_held = false;
}

static void take_state(struct keeper *keeper, uint8_t report)
{
    enum keeper_state before = keeper->state;
    bool has_booted = before == KEEPER_STARTS && keeper->move.arrival == NULL;
    if (has_booted)
        keeper_limits_begin(keeper);
    keeper->state = report == REPORT_PAUSED ? KEEPER_PAUSED : KEEPER_RUNS;
    if (before == KEEPER_STARTS)
        keeper->is_stopped |= report == REPORT_PAUSED;
    keeper_deputy_publish(keeper);
    if (has_booted)
        keeper_pending_confirm(keeper);
    keeper_move_hear_state(keeper);
    if (keeper->move.arrival == NULL)
        keeper_outcome_begin(keeper);
    if (before == KEEPER_STARTS && !has_booted) // not before, or it would slow the migration down
        keeper_limits_begin(keeper);
    keeper_tell_started(keeper);
    if (before != keeper->state && before != KEEPER_STARTS)
        control_socket_announce(keeper->control, report == REPORT_PAUSED ? "STOP" : "RESUME", NULL);
    control_socket_settle(keeper->control, report);
    if (before == KEEPER_STARTS) // what has waited since the life before
        control_socket_resume(keeper->control);
}

// A guest that writes a crash dump is left to finish it.
static void on_panic(struct keeper *keeper, bool is_dumping)
{
    bool ends = keeper->outcome.panic_ends && !is_dumping;
    announce_action(keeper, "GUEST_PANICKED", ends ? "poweroff" : "run");
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_ERROR, "vm.panic",
             "had a guest kernel panic%s",
             ends         ? " and is powered off"
             : is_dumping ? " and writes a crash dump"
                          : "");
    if (ends)
        keeper_outcome_crash(keeper, RUN_PANICKED, "the guest's kernel panicked");
}

static void on_watchdog(struct keeper *keeper)
{
    announce_action(keeper, "WATCHDOG", keeper->outcome.watchdog_ends ? "poweroff" : "reset");
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_ERROR, "vm.watchdog",
             "is %s: its watchdog expired",
             keeper->outcome.watchdog_ends ? "powered off" : "reset");
    if (keeper->outcome.watchdog_ends)
        keeper_outcome_crash(keeper, RUN_WATCHDOG, "the guest's watchdog expired");
}

// The first port is that of the guest agent.
static void hear_port(struct keeper *keeper, const struct message *report)
{
    if (report->index == 0)
        keeper->freeze.lacks_agent = report->number == 0;
}

static void on_report(int channel, short what, void *context)
{
    struct keeper *keeper = context;
    struct message report;
    (void)what;
    keeper_deputy_catch_up(keeper);
    if (poll(&(struct pollfd){channel, POLLRDHUP, 0}, 1, 0) > 0) // the engine kills what is left
        limit_exit(keeper);
    while (keeper->life.engine->hear(&keeper->life, &report)) {
        keeper_deputy_catch_up(keeper);
        if (report.what == REPORT_PANICKED)
            on_panic(keeper, report.number != 0);
        else if (report.what == REPORT_ALIVE)
            keeper_pulse_hear(keeper);
        else if (report.what == REPORT_PORT)
            hear_port(keeper, &report);
        else if (report.what == REPORT_WATCHDOG)
            on_watchdog(keeper);
        else if (report.what == REPORT_MEMORY && report.index < VIRTIO_MEM_KINDS)
            keeper->memory[report.index] = report.number;
        else if (report.what == REPORT_VCPUS)
            keeper_vcpus_hear(keeper, report.number);
        else if (report.what == REPORT_NVRAM)
            keeper_nvram_hear_change(keeper);
        else if (report.what == REPORT_CLOCK)
            keeper_clock_hear(keeper);
        else if (report.what == REPORT_TPM_LOST)
            keeper_tpm_hear_loss(keeper);
        else if (report.what == REPORT_DISK_GONE)
            on_disk_gone(keeper);
        else if (report.what == REPORT_FULL && report.index < MACHINE_SLOTS_END)
            keeper->is_slot_full[report.index] = report.number != 0;
        else if (report.what == REPORT_DISKS_BACK)
            on_disks_back(keeper);
        else if (report.what == REPORT_PLUGGED || report.what == REPORT_REFUSED ||
                 report.what == REPORT_NO_ADDRESSES || report.what == REPORT_LEFT)
            keeper_devices_hear(keeper, report.what, report.index);
        else if (!keeper_cdrom_hear(keeper, &report))
            take_state(keeper, report.what);
    }
}

// A migration and the restore of a saved VM continue the one history that the guest has.
static void find_generation(struct keeper *keeper)
{
    const struct arrival *arrival = keeper->move.arrival;
    TEXT(why, PATH_MAX + 300);
    if (keeper->has_generation)
        return;
    keeper->has_generation = arrival == NULL || arrival_is_rollback(arrival);
    if (!keeper->has_generation)
        vm_generation_recall(keeper->vm);
    else if (!vm_generation_settle(keeper->vm, &why))
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_WARNING, "vm.generation",
                 "starts, but %s", why.bytes);
}

static void live(struct keeper *keeper)
{
    struct machine_options *machine = &keeper->vm->machine;
    const struct life_files files = {keeper->line.its_end,
                                     {keeper_hold_lend_lock(keeper), keeper->vm->here},
                                     true,
                                     keeper->move.arrival};
    keeper->state = KEEPER_STARTS;
    keeper->is_stopped = keeper->is_held = false;
    keeper->is_cut = keeper->begins = keeper->is_quiet = false;
    keeper->waited = W_EXITCODE(EXIT_FAILURE, 0);
    keeper->vcpus_before = 0;
    memset(keeper->memory, 0, sizeof(keeper->memory));
    memset(keeper->is_slot_full, 0, sizeof(keeper->is_slot_full));
    keeper_pulse_hear(keeper);
    keeper_deputy_publish(keeper);
    find_generation(keeper);
    keeper_devices_begin(keeper);
    keeper_freeze_begin_life(keeper);
    keeper_nvram_hear_change(keeper);
    keeper_clock_begin(keeper);
    keeper_tpm_renew(keeper);
    keeper->exit_limit = evtimer_new(keeper->base, stop_waiting, keeper);
    CHECK(keeper->exit_limit != NULL);
    engine_begin(engine_of(machine), &keeper->life, machine, &files);
    machine->arrives = NULL; // the next one boots
    keeper->reports =
        event_new(keeper->base, keeper->life.channel, EV_READ | EV_PERSIST, on_report, keeper);
    CHECK(keeper->reports != NULL);
    if (keeper_is_standby(keeper))
        keeper_standby_begin(keeper);
    else if (keeper->move.arrival != NULL)
        keeper_move_receive(keeper);
    if (!keeper_move_is_receiving(&keeper->move))
        CHECK(event_add(keeper->reports, NULL) == 0);
    while (keeper->life.process > 0 || keeper_move_is_receiving(&keeper->move))
        keeper_take_turn(keeper);
    on_report(keeper->life.channel, EV_READ, keeper); // what it said last
    keeper->status =
        keeper_outcome_judge(keeper, keeper->life.engine->status(&keeper->life, keeper->waited));
    keeper->trial.has_failed = keeper->trial.undo != NULL && !keeper->is_cut;
    if (keeper->trial.has_failed)
        keeper->status = LIFE_RESET;
    keeper->is_over = !keeper_has_next_life(keeper);
    keeper_deputy_publish(keeper);
    event_free(keeper->reports);
    keeper_freeze_end_life(keeper);
    keeper_hold_end(keeper);
    keeper_primary_end(keeper);
    keeper_standby_end(keeper);
    keeper_clock_end(keeper);
    keeper_cdrom_end_boot(keeper);
    keeper_move_end(keeper);
    keeper_devices_end(keeper);
    keeper_tpm_end(keeper);
    event_free(keeper->exit_limit);
    keeper->exit_limit = NULL;
    engine_end(&keeper->life, keeper->vm);
}

// True: another one follows.
static bool tell_end(struct keeper *keeper)
{
    keeper_deputy_catch_up(keeper);
    bool begins = keeper_has_next_life(keeper);
    const char *why = keeper->move.has_left      ? "host-moved"
                      : keeper->trial.has_failed ? "host-error"
                      : begins && keeper->is_cut ? "host-qmp-system-reset"
                      : begins                   ? "guest-reset"
                      : keeper->is_cut           ? "host-qmp-quit"
                      : keeper->status == 0      ? "guest-shutdown"
                                                 : "host-error";
    struct json_object *data = json_object_new_object();
    if (keeper->started < 0) // else whoever starts it is shown the log
        vm_log("the VM %s: %s", begins ? "was reset" : "stopped on this host", why);
    json_add_flag(data, "guest", strncmp(why, "guest", 5) == 0);
    json_add_text(data, "reason", why);
    if (!begins)
        keeper_outcome_post(keeper);
    control_socket_fail(keeper->control, 0, begins ? CODE_CANCELLED : CODE_VM_OFF,
                        "the VM has stopped");
    control_socket_announce(keeper->control, begins ? "RESET" : "SHUTDOWN", data);
    return begins;
}

// --- all of them ---------------------------------------------------------------------------------

static bool report_socket(const char *path, int error)
{
    if (error != 0)
        vm_log("%s: %s", path, strerror(-error));
    return error == 0;
}

// A machine that arrives has its disks later, and `running` names its source until then.
static bool prepare(struct keeper *keeper, struct text *why)
{
    struct vm *vm = keeper->vm;
    const struct arrival *arrival = keeper->move.arrival;
    if (!keeper_nvram_open(keeper, why) || !keeper_cdrom_begin(keeper, why) ||
        !keeper_tpm_begin(keeper, why))
        return false;
    vm->machine.expects_standby =
        (arrival != NULL && arrival->is_standby) || vm_tolerance_may_be_enabled(vm);
    if (arrival == NULL)
        return disk_exports_begin(&keeper->exports, vm, why);
    vm->machine.arrives = &arrival->manifest.slots;
    vm->machine.stands_by = arrival->is_standby;
    vm->machine.is_lazy = arrival->may_be_lazy && engine_can(engine_of(&vm->machine), &vm->machine,
                                                             ENGINE_LAZY_RESTORE, NULL);
    return disk_exports_expect(&keeper->exports, vm, vm->machine.arrives, why);
}

static void unprepare(struct keeper *keeper)
{
    keeper_tpm_end(keeper);
    keeper_nvram_close(keeper);
    keeper_nvram_release(keeper);
    disk_exports_end(&keeper->exports);
    keeper_cdrom_end(keeper);
}

static bool prepare_with_changes(struct keeper *keeper, struct text *why)
{
    TEXT(problem, PATH_MAX + 500);
    if (keeper->move.arrival != NULL || !keeper_pending_try(keeper))
        return prepare(keeper, why);
    if (prepare(keeper, &problem))
        return true;
    unprepare(keeper);
    keeper_pending_undo(keeper, problem.bytes);
    return prepare(keeper, why);
}

// Between two lives. False: there is no next one.
static bool renew(struct keeper *keeper)
{
    bool has_failed = keeper->trial.has_failed;
    TEXT(why, PATH_MAX + 500);
    keeper_deputy_publish(keeper); // what follows may wait for the volume
    if (!has_failed && !keeper_pending_is_due(keeper))
        return true;
    unprepare(keeper);
    if (has_failed)
        keeper_pending_undo(keeper, "the VM process did not start with them; see `lunvm log`");
    if (has_failed ? prepare(keeper, &why) : prepare_with_changes(keeper, &why))
        return keeper_has_next_life(keeper);
    vm_log_failure(&why);
    keeper->status = EXIT_FAILURE;
    keeper_outcome_crash(keeper, RUN_CRASHED, "it could not boot again");
    return false;
}

static bool is_still_wanted(const struct keeper *keeper, struct text *why)
{
    bool has_quit = keeper->deputy.has_quit;
    if (has_quit)
        text_fail(why, CODE_CANCELLED, "the VM was powered off while it was starting");
    return !has_quit;
}

static void keep(struct keeper *keeper)
{
    TEXT(why, PATH_MAX + 500);
    if (keeper->move.arrival != NULL && keeper->move.arrival->is_live)
        CHECK(vm_choose_runner(&keeper->runner));
    else
        vm_find_runner(keeper->vm, &keeper->runner);
    keeper->vm->runner = &keeper->runner;
    keeper_deputy_meet_nodes(keeper);
    struct event *ticks = event_new(keeper->base, -1, EV_PERSIST, tick, keeper);
    CHECK(ticks != NULL && event_add(ticks, &(struct timeval){.tv_sec = 1}) == 0);
    if (prepare_with_changes(keeper, &why) && is_still_wanted(keeper, &why)) {
        live(keeper);
        while (tell_end(keeper)) {
            if (keeper_exports_await(keeper) && renew(keeper))
                live(keeper);
        }
    } else {
        vm_log_failure(&why);
        keeper_move_refuse(keeper, &why);
    }
    keeper->is_over = true;
    keeper_deputy_publish(keeper);
    event_free(ticks);
    keeper_description_end(keeper);
    keeper_lock_end(keeper);
    keeper_tpm_end(keeper);
    keeper_nvram_close(keeper);
    keeper_devices_release(keeper);
    cpu_limit_end(&keeper->cpu_limit);
    if (!keeper->primary.fails_over)
        disk_exports_end(&keeper->exports);
    keeper_outcome_end(keeper);
    keeper_cdrom_end(keeper);
}

static int open_console(struct keeper *keeper, const char *path)
{
    struct side_loop *loop = keeper->deputy.loop;
    side_loop_enter(loop);
    int error = console_line_open(&keeper->line, side_loop_get_base(loop), path);
    side_loop_leave(loop);
    return error;
}

_Noreturn void keeper_run(struct vm *vm, struct arrival *arrival, int started,
                          const struct keeper_upcalls *upcalls)
{
    static struct keeper keeper;
    char console[VM_RUN_PATH_BYTES], control[VM_RUN_PATH_BYTES], agent[VM_RUN_PATH_BYTES];
    keeper = (struct keeper){.vm = vm,
                             .upcalls = upcalls,
                             .base = event_base_new(),
                             .started = started,
                             .move = {.arrival = arrival},
                             .lock = {.daemons = mount_health_stamp()},
                             .primary = {.since_s = time(NULL)},
                             .status = EXIT_FAILURE,
                             .guest_patience_s = KEEPER_GUEST_PATIENCE_S};
    CHECK(keeper.base != NULL);
    vm_run_path(vm, "console", console);
    vm_run_path(vm, "control", control);
    vm_run_path(vm, "agent", agent);
    vm->machine.name = vm->name;
    vm->machine.ports[0] = (struct virtio_console_options){KEEPER_AGENT_PORT, agent};
    watch(&keeper, take_signals(), on_signal);
    bool has_control = report_socket(control, keeper_deputy_begin(&keeper, control));
    bool has_console = has_control && report_socket(console, open_console(&keeper, console));
    if (has_console && keeper_screen_open(&keeper))
        keep(&keeper);
    keeper_screen_close(&keeper);
    keeper_deputy_end(&keeper);
    if (has_console)
        console_line_close(&keeper.line, console);
    unlink(agent);
    unlinkat(vm->here, VM_RUN_LINK, 0);
    unlinkat(vm->here, VM_RUN_STATUS, 0);
    run_folder_remove_links(vm);
    exit(keeper.status);
}
