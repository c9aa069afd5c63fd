// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper.h"

#include <event2/event.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_clock.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_screen.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/files/vm_generation.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_folder.h"
#include "hypervisor/vm/trash/trash.h"

// A killed process runs no more, but it exits only when its requests on the direct path are
// answered. Ending its exports fails them. A next life keeps the exports, so it must wait. After a
// hang-up the engine kills what is left.
static void limit_exit(struct keeper *keeper)
{
    enum keeper_end end = keeper_get_core(keeper).end;
    bool is_killed = end != END_NONE ? keeper_end_is_final(end) : keeper->shell.has_hung_up;
    if (!is_killed || keeper->life.process <= 0 || ++keeper->exit_s <= ENGINE_KILLED_PATIENCE_S ||
        !engine_is_direct(&keeper->life) || keeper_move_is_receiving(&keeper->move))
        return;
    vm_log("the VM process is killed, and still waits for a disk");
    keeper_shell_forget_process(keeper);
}

static void tick(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none, (void)what;
    bool has_duties = keeper->ejecting != 0 || keeper->released != 0 || keeper->description.is_due;
    limit_exit(keeper);
    keeper_lock_tick(keeper);
    if (keeper->has_stale_settings && keeper_description_is_ours(keeper))
        keeper_settings_catch_up(keeper);
    keeper_devices_tick(keeper);
    keeper_description_tick(keeper);
    // The lock is sure only when lunfsd is back.
    if (disk_exports_has_leftovers(&keeper->exports) && keeper_description_is_ours(keeper))
        disk_exports_end_leftovers(&keeper->exports);
    keeper_cdrom_tick(keeper);
    keeper_shell_tick(keeper);
    keeper->is_quiet = keeper_pulse_tick(keeper) && !has_duties;
}

// To publish after each tick would double the CPU time of an idle supervisor.
void keeper_take_turn(struct keeper *keeper)
{
    if (!keeper->is_quiet)
        keeper_publish(keeper);
    keeper->is_quiet = false;
    event_base_loop(keeper->base, EVLOOP_ONCE);
    keeper->is_quiet &= event_base_get_max_events(keeper->base, EVENT_BASE_COUNT_ACTIVE, true) == 1;
}

// --- signals -------------------------------------------------------------------------------------

// SIGPIPE is taken and dropped: the VM must not end because a library writes to a closed socket.
// SIGTERM is for the control thread.
static int take_signals(void)
{
    sigset_t ours;
    sigemptyset(&ours);
    sigaddset(&ours, SIGPIPE);
    sigaddset(&ours, SIGCHLD);
    sigaddset(&ours, SIGTERM);
    CHECK(sigprocmask(SIG_BLOCK, &ours, NULL) == 0);
    sigdelset(&ours, SIGTERM);
    return signalfd(-1, &ours, SFD_CLOEXEC | SFD_NONBLOCK);
}

// The control thread must not signal an ID that has gone to another process.
static void reap(struct keeper *keeper)
{
    pid_t process = keeper->life.process;
    if (process <= 0 || keeper_life_is_alive(keeper))
        return;
    keeper_shell_forget_process(keeper);
    CHECK(waitpid(process, &keeper->waited, WNOHANG) == process);
    enum keeper_end end = keeper_get_core(keeper).end;
    if (WIFSIGNALED(keeper->waited) && (end == END_NONE || end == END_DIED))
        vm_log("the VM process was killed by a signal: %s", strsignal(WTERMSIG(keeper->waited)));
}

void keeper_hear_received(struct keeper *keeper)
{
    keeper_shell_listen(keeper);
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

static void on_disk_gone(struct keeper *keeper)
{
    keeper_move_hear_trouble(keeper);
    keeper_primary_hear_trouble(keeper);
    keeper_tell(keeper, ON_DISK_GONE, keeper->vm->on_disk_loss);
    // Its volume may be full. A guest can be faster than the service, and a host may have none.
    trash_tend_detached();
}

static void on_disks_back(struct keeper *keeper)
{
    keeper_lock_check(keeper);
    keeper_tell(keeper, ON_DISKS_BACK, 0);
}

static void on_state(struct keeper *keeper, bool is_first)
{
    bool has_booted = is_first && keeper->move.arrival == NULL;
    if (has_booted)
        keeper_limits_begin(keeper);
    keeper_publish(keeper);
    if (has_booted)
        keeper_pending_confirm(keeper);
    keeper_move_hear_state(keeper);
    if (keeper->move.arrival == NULL && !keeper->is_recorded)
        run_record_begin(keeper->vm, &keeper->runner);
    keeper->is_recorded |= keeper->move.arrival == NULL;
    if (is_first && !has_booted) // not before, or it would slow the migration down
        keeper_limits_begin(keeper);
    keeper_tell_started(keeper);
}

static void on_panic(const struct keeper *keeper, bool ends, bool is_dumping)
{
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_ERROR, "vm.panic",
             "had a guest kernel panic%s",
             ends         ? " and is powered off"
             : is_dumping ? " and writes a crash dump"
                          : "");
}

static void on_report(struct keeper *keeper, const struct message *report)
{
    if (report->what == REPORT_RUNS || report->what == REPORT_PAUSED)
        on_state(keeper, report->index != 0);
    else if (report->what == REPORT_PANICKED)
        on_panic(keeper, report->index != 0, report->number != 0);
    else if (report->what == REPORT_ALIVE)
        keeper_pulse_hear(keeper);
    else if (report->what == REPORT_PORT && report->index == 0) // that of the guest agent
        keeper->freeze.lacks_agent = report->number == 0;
    else if (report->what == REPORT_WATCHDOG)
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_ERROR, "vm.watchdog",
                 "is %s: its watchdog expired", report->index != 0 ? "powered off" : "reset");
    else if (report->what == REPORT_MEMORY && report->index < VIRTIO_MEM_KINDS)
        keeper->memory[report->index] = report->number;
    else if (report->what == REPORT_VCPUS)
        keeper_vcpus_hear(keeper, report->number);
    else if (report->what == REPORT_NVRAM)
        keeper_nvram_hear_change(keeper);
    else if (report->what == REPORT_CLOCK)
        keeper_clock_hear(keeper);
    else if (report->what == REPORT_TPM_LOST)
        keeper_tpm_hear_loss(keeper);
    else if (report->what == REPORT_DISK_GONE)
        on_disk_gone(keeper);
    else if (report->what == REPORT_FULL && report->index < MACHINE_SLOTS_END)
        keeper->is_slot_full[report->index] = report->number != 0;
    else if (report->what == REPORT_DISKS_BACK)
        on_disks_back(keeper);
    else if (!keeper_cdrom_hear(keeper, report))
        keeper_devices_hear(keeper, report->what, report->index);
}

// False: there was none.
static bool take_reports(struct keeper *keeper)
{
    struct keeper_reports reports;
    keeper_shell_take_reports(keeper, &reports);
    for (unsigned i = 0; i < reports.count; i++)
        on_report(keeper, &reports.each[i]);
    return reports.count > 0;
}

static void on_bell(int bell, short what, void *context)
{
    struct keeper *keeper = context;
    eventfd_t count;
    (void)what;
    eventfd_read(bell, &count);
    take_reports(keeper);
    keeper_shell_take_commands(keeper);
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
    keeper->is_quiet = false;
    keeper->waited = W_EXITCODE(EXIT_FAILURE, 0);
    keeper->vcpus_before = keeper->exit_s = 0;
    memset(keeper->memory, 0, sizeof(keeper->memory));
    memset(keeper->is_slot_full, 0, sizeof(keeper->is_slot_full));
    keeper_pulse_hear(keeper);
    keeper_publish(keeper);
    find_generation(keeper);
    keeper_devices_begin(keeper);
    keeper_freeze_begin_life(keeper);
    keeper_nvram_hear_change(keeper);
    keeper_clock_begin(keeper);
    keeper_tpm_renew(keeper);
    engine_begin(engine_of(machine), &keeper->life, machine, &files);
    machine->arrives = NULL; // the next one boots
    keeper_tell(keeper, ON_SPAWNED, keeper->trial.undo != NULL);
    if (keeper_is_standby(keeper))
        keeper_standby_begin(keeper);
    else if (keeper->move.arrival != NULL)
        keeper_move_receive(keeper);
    if (!keeper_move_is_receiving(&keeper->move))
        keeper_shell_listen(keeper);
    while (keeper->life.process > 0 || keeper_move_is_receiving(&keeper->move))
        keeper_take_turn(keeper);
    while (take_reports(keeper)) // what it said last
        continue;
    keeper_tell(keeper, ON_EXITED,
                (uint64_t)keeper->life.engine->status(&keeper->life, keeper->waited));
    keeper_publish(keeper);
    keeper_freeze_end_life(keeper);
    keeper_hold_end(keeper);
    keeper_primary_end(keeper);
    keeper_standby_end(keeper);
    keeper_clock_end(keeper);
    keeper_cdrom_end_boot(keeper);
    keeper_move_end(keeper);
    keeper_devices_end(keeper);
    keeper_tpm_end(keeper);
    engine_end(&keeper->life, keeper->vm);
}

// A panic and a watchdog have their own events, and so has a command that stops the VM. This
// does not wait for the volume, whose loss may be the cause.
static void post_end(const struct keeper *keeper)
{
    const struct keeper_core core = keeper_get_core(keeper);
    const struct keeper_verdict verdict = keeper_core_judge(&core, clock_now_ms(CLOCK_MONOTONIC));
    const struct vm *vm = keeper->vm;
    if (keeper->is_recorded && verdict.end == RUN_CRASHED)
        vm_event(vm->directory, vm->id, EVENT_ERROR, "vm.crash", "crashed: %s", verdict.reason);
    else if (keeper->is_recorded && core.end == END_GUEST_SHUTDOWN)
        vm_event(vm->directory, vm->id, EVENT_INFO, "vm.poweroff", "was powered off by its guest");
}

// After a live migration the record is the destination's. If that has died, the run stays open.
static void record_end(struct keeper *keeper)
{
    const struct keeper_core core = keeper_get_core(keeper);
    const struct keeper_verdict verdict = keeper_core_judge(&core, clock_now_ms(CLOCK_MONOTONIC));
    if (keeper->is_recorded && (core.end != END_LEFT || vm_is_saved(keeper->vm)))
        run_record_end(keeper->vm, &keeper->runner, verdict.end, verdict.by, verdict.reason);
}

static enum keeper_end tell_end(struct keeper *keeper)
{
    enum keeper_end end = keeper_tell(keeper, ON_COLLECTED, 0).ended;
    bool begins = !keeper_end_is_final(end);
    struct json_object *data = json_object_new_object();
    if (keeper->started < 0) // else whoever starts it is shown the log
        vm_log("the VM %s: %s", begins ? "was reset" : "stopped on this host",
               keeper_end_to_text(end));
    json_add_flag(data, "guest", end == END_GUEST_RESET || end == END_GUEST_SHUTDOWN);
    json_add_text(data, "reason", keeper_end_to_text(end));
    if (!begins)
        post_end(keeper);
    control_socket_fail(keeper->control, 0, begins ? CODE_CANCELLED : CODE_VM_OFF,
                        "the VM has stopped");
    control_socket_announce(keeper->control, begins ? "RESET" : "SHUTDOWN", data);
    return end;
}

// --- all of them ---------------------------------------------------------------------------------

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
static bool renew(struct keeper *keeper, bool has_failed)
{
    TEXT(why, PATH_MAX + 500);
    keeper_publish(keeper); // what follows may wait for the volume
    if (!has_failed && !keeper_pending_is_due(keeper))
        return true;
    unprepare(keeper);
    if (has_failed)
        keeper_pending_undo(keeper, "the VM process did not start with them; see `lunvm log`");
    if (has_failed ? prepare(keeper, &why) : prepare_with_changes(keeper, &why))
        return keeper_has_next_life(keeper);
    vm_log_failure(&why);
    keeper_cut(keeper, END_CANNOT_BOOT);
    return false;
}

static bool is_still_wanted(const struct keeper *keeper, struct text *why)
{
    bool has_quit = keeper_is_ending(keeper);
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
    keeper_shell_meet_nodes(keeper);
    struct event *ticks = NULL;
    keeper_start_timer(keeper, &ticks, 1000, tick);
    if (prepare_with_changes(keeper, &why) && is_still_wanted(keeper, &why)) {
        live(keeper);
        for (enum keeper_end end = tell_end(keeper); !keeper_end_is_final(end);
             end = tell_end(keeper)) {
            if (keeper_exports_await(keeper) && renew(keeper, end == END_TRIAL_FAILED))
                live(keeper);
        }
    } else {
        vm_log_failure(&why);
        keeper_move_refuse(keeper, &why);
        keeper_cut(keeper, END_CANNOT_BOOT);
        keeper_tell(keeper, ON_COLLECTED, 0);
    }
    keeper_stop_timer(&ticks);
    keeper_description_end(keeper);
    keeper_lock_end(keeper);
    keeper_tpm_end(keeper);
    keeper_nvram_close(keeper);
    keeper_devices_release(keeper);
    cpu_limit_end(&keeper->cpu_limit);
    if (!keeper->primary.fails_over)
        disk_exports_end(&keeper->exports);
    record_end(keeper);
    keeper_cdrom_end(keeper);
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
                             .guest_patience_s = KEEPER_GUEST_PATIENCE_S};
    CHECK(keeper.base != NULL);
    vm_run_path(vm, "console", console);
    vm_run_path(vm, "control", control);
    vm_run_path(vm, "agent", agent);
    vm->machine.name = vm->name;
    vm->machine.ports[0] = (struct virtio_console_options){KEEPER_AGENT_PORT, agent};
    keeper_watch(&keeper, keeper.base, take_signals(), on_signal);
    bool has_console = keeper_shell_begin(&keeper, control, console);
    keeper_watch(&keeper, keeper.base, keeper.shell.bell, on_bell);
    if (has_console && keeper_screen_open(&keeper))
        keep(&keeper);
    keeper_screen_close(&keeper);
    keeper_shell_end(&keeper);
    if (has_console)
        console_line_close(&keeper.line, console);
    unlink(agent);
    unlinkat(vm->here, VM_RUN_LINK, 0);
    unlinkat(vm->here, VM_RUN_STATUS, 0);
    run_folder_remove_links(vm);
    exit(keeper.shell.core.end == END_GUEST_SHUTDOWN ? EXIT_SUCCESS : EXIT_FAILURE);
}
