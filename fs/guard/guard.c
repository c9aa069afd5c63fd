// SPDX-License-Identifier: Apache-2.0
// The guard's loop: looks, asks guard_rules what to do, does it. One thread, no LUN I/O, nothing
// that blocks: it must get its turn before the worker's lease ends.
#include "fs/guard/guard.h"

#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/cluster/membership/membership_corosync.h"
#include "fs/fuse/fuse_state.h"
#include "fs/guard/guard_commands.h"
#include "fs/guard/guard_processes.h"
#include "fs/guard/guard_rules.h"
#include "fs/guard/guard_watchdog.h"
#include "fs/guard/sandbox.h"
#include "fs/protocol/log_daemon.h"
#include "fs/protocol/startup.h"
#include "fs/protocol/supervisor_link.h"

enum {
    COROSYNC_RETRY_MS = 1000,
    // After the worker's end: how long corosync may be away until the guard gives up telling.
    ANNOUNCE_PATIENCE_MS = 60000,
    DRAIN_WARNING_MS = 10000,
};

struct guard {
    const struct guard_config *config;
    struct log *log;
    struct guard_page *page;
    struct guard_processes processes;
    struct corosync_guard *corosync;
    uint64_t corosync_retry_ms;
    struct {
        enum guard_message_type answer;
        uint32_t id;
    } runs[GUARD_COMMANDS_MAX]; // what the helper runs for the worker
    unsigned run_count;
    struct guard_watchdog watchdog;
    struct guard_rules rules;
    int worker_status; // waitpid's, once gone
    uint64_t gone_at_ms;
    bool worker_gone, worker_hung, has_reported, is_live, has_slot, has_left, got_lock, announced;
    bool drain_warned;
    bool was_asked_to_end, suggests_retry;
    uint32_t slot;
    uint64_t incarnation;
};

// --- what it is like -------------------------------------------------------------------------

// The guard must get its turn on a busy machine too, and never wait for memory that only its mount
// can help to free.
static void become_important(struct guard *guard)
{
    struct sched_param lowest = {.sched_priority = 1};
    if (sched_setscheduler(0, SCHED_RR, &lowest) != 0)
        log_warning(guard->log, "cannot set real-time priority for the guard: %s", strerror(errno));
    if (mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) != 0)
        log_warning(guard->log, "cannot lock memory: %s", strerror(errno));
}

static void confine(struct guard *guard)
{
    int result = sandbox_enter(SANDBOX_GUARD, 0, &guard->page->refused[SANDBOX_GUARD]);
    if (result != 0)
        log_warning(guard->log, "cannot sandbox the guard: %s", strerror(-result));
}

// What a process asked the kernel for and may not: either an intruder is at work, or a library does
// what none did when fs/guard/sandbox_calls.def was written.
static void tell_refused(struct guard *guard)
{
    static const char *const names[] = {[SANDBOX_GUARD] = "guard", [SANDBOX_WORKER] = "worker"};
    char call[SANDBOX_CALL_BYTES];
    for (int process = 0; process < SANDBOX_PROCESSES; process++) {
        while (sandbox_next_refused(&guard->page->refused[process], call))
            log_error(guard->log, 0, "the sandbox blocked a system call of the %s: %s",
                      names[process], call);
    }
}

// --- what the guard hears --------------------------------------------------------------------

static void answer_run(struct guard *guard, enum guard_message_type type, uint32_t id,
                       uint32_t status)
{
    struct guard_message answer = {.type = type, .id = id, .status = status};
    int result = guard_message_send(guard->processes.worker_socket, &answer);
    if (result != 0)
        log_warning(guard->log, "cannot report the result of a fence command: %s",
                    strerror(-result));
}

// Of what nobody will do.
static void refuse_run(struct guard *guard, enum guard_message_type answer, uint32_t id)
{
    answer_run(guard, answer, id, answer == GUARD_RESERVATION ? EPIPE : FENCE_STATUS_UNKNOWN);
}

// It runs beside the guard, which waits for nothing.
static void pass_on_run(struct guard *guard, const struct guard_message *message,
                        enum guard_message_type answer)
{
    bool is_taken = guard->run_count < GUARD_COMMANDS_MAX &&
                    guard_message_send(guard->processes.helper_socket, message) == 0;
    if (!is_taken) {
        refuse_run(guard, answer, message->id);
        return;
    }
    guard->runs[guard->run_count].answer = answer;
    guard->runs[guard->run_count++].id = message->id;
}

static void run_ended(struct guard *guard, const struct guard_message *result)
{
    for (unsigned i = 0; i < guard->run_count; i++) {
        if (guard->runs[i].id != result->id || guard->runs[i].answer != result->type)
            continue;
        guard->runs[i] = guard->runs[--guard->run_count];
        answer_run(guard, result->type, result->id, result->status);
        return;
    }
}

static void take_message(struct guard *guard, const struct guard_message *message)
{
    switch (message->type) {
    case GUARD_FENCE_RUN:
        pass_on_run(guard, message, GUARD_FENCE_RESULT);
        break;
    case GUARD_RESERVATION:
        pass_on_run(guard, message, GUARD_RESERVATION);
        break;
    case GUARD_CORE_HUNG:
        guard->worker_hung = true;
        break;
    case GUARD_IDENTITY:
        guard->has_slot = true;
        guard->slot = message->slot;
        guard->incarnation = message->incarnation;
        break;
    case GUARD_LEFT:
        guard->has_left = true;
        break;
    case GUARD_FENCE_RESULT: // the guard's and the helper's to say
    case GUARD_MOUNT:
    case GUARD_UNMOUNT:
    case GUARD_ABORT_MOUNT:
    case GUARD_CORRECT_SIZE:
        break;
    }
}

// What a worker said before it died still counts, so this is drained before its end is judged.
static void hear_worker(struct guard *guard)
{
    struct guard_message message;
    int *socket = &guard->processes.worker_socket;
    int got = 0;
    while (*socket >= 0 && (got = guard_message_receive(*socket, &message)) > 0)
        take_message(guard, &message);
    if (got >= 0)
        return;
    close(*socket);
    *socket = -1;
}

// Without it the mount goes on; others are fenced by their leases alone.
static void hear_helper(struct guard *guard)
{
    struct guard_message message;
    int *socket = &guard->processes.helper_socket;
    int got = 0;
    while (*socket >= 0 && (got = guard_message_receive(*socket, &message)) > 0) {
        if (message.type == GUARD_FENCE_RESULT || message.type == GUARD_RESERVATION)
            run_ended(guard, &message);
    }
    if (got >= 0)
        return;
    log_error(guard->log, 0,
              "the helper process has exited: this node can no longer run fence commands or "
              "reservation commands; unmount the volume and mount it again");
    close(*socket);
    *socket = -1;
    while (guard->run_count > 0) {
        guard->run_count--;
        refuse_run(guard, guard->runs[guard->run_count].answer, guard->runs[guard->run_count].id);
    }
}

static void tell_helper(struct guard *guard, enum guard_message_type type, uint32_t id)
{
    struct guard_message message = {.type = type, .id = id};
    int result = guard_message_send(guard->processes.helper_socket, &message);
    if (result != 0)
        log_error(guard->log, 0, "cannot send a request to the helper process: %s",
                  strerror(-result));
}

static void note_join_failure(struct guard *guard, const char *sentence)
{
    log_error(guard->log, 0, "not mounted: %s", sentence);
    if (guard->config->supervision == NULL)
        return;
    struct fuse_state *state = guard->config->supervision->state->state;
    text_copy(state->join_failure, sizeof(state->join_failure), sentence);
}

// Then the supervisor decides, and tells the waiting parent.
static bool may_try_again(const struct guard *guard)
{
    const struct supervision *supervision = guard->config->supervision;
    return supervision != NULL && !supervision->is_mounted && !guard->was_asked_to_end;
}

// The worker's report goes on to whoever waits for it.
static void hear_report(struct guard *guard)
{
    struct startup_report report;
    if (guard->processes.report < 0)
        return;
    bool has_report = startup_receive(guard->processes.report, &report);
    if (has_report && report.exit_code == STARTUP_WAITING) {
        startup_forward_waiting(guard->config->parent_descriptor, &report);
        return;
    }
    close(guard->processes.report);
    guard->processes.report = -1;
    if (!has_report)
        return;
    guard->has_reported = true;
    guard->is_live = report.exit_code == MOUNT_EXIT_OK;
    if (!guard->is_live)
        note_join_failure(guard, report.sentence);
    else
        startup_notify_systemd("READY=1\nSTATUS=mounted");
    if (report.exit_code == STARTUP_TRY_AGAIN) {
        guard->suggests_retry = may_try_again(guard);
        report.exit_code = MOUNT_EXIT_FAILURE;
    }
    if (!guard->suggests_retry)
        startup_send(guard->config->parent_descriptor, report.exit_code, "%s", report.sentence);
}

static void worker_ended(struct guard *guard, int status)
{
    guard->worker_gone = true;
    guard->worker_status = status;
    guard->gone_at_ms = clock_now_ms(CLOCK_BOOTTIME);
    hear_worker(guard);
    if (WIFSIGNALED(status))
        log_error(guard->log, 0, "the worker was killed by signal %d (%s)", WTERMSIG(status),
                  strsignal(WTERMSIG(status)));
    else
        log_debug(guard->log, "the worker ended with status %d", WEXITSTATUS(status));
}

static void reap(struct guard *guard)
{
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == guard->processes.worker)
            worker_ended(guard, status);
    }
}

// --- ending on request -----------------------------------------------------------------------

static void kill_worker(struct guard *guard)
{
    if (!guard->worker_gone &&
        pidfd_send_signal(guard->processes.worker_descriptor, SIGKILL, NULL, 0) != 0)
        log_error(guard->log, 0, "cannot kill the worker: %s", strerror(errno));
}

// A mount that is not live yet serves nobody: its worker is simply ended. With the worker gone
// there is only the proof of its drain to give up: the others will fence its slot.
static void end_on_request(struct guard *guard)
{
    log_notice(guard->log, "received a request to stop");
    guard->was_asked_to_end = true;
    guard->suggests_retry = false;
    if (guard->worker_gone)
        guard->rules.phase = GUARD_OVER;
    else if (guard->is_live)
        tell_helper(guard, GUARD_UNMOUNT, 0);
    else
        kill_worker(guard);
}

static void hear_signals(struct guard *guard)
{
    struct signalfd_siginfo signal;
    while (read(guard->processes.signals, &signal, sizeof(signal)) == (ssize_t)sizeof(signal)) {
        if (signal.ssi_signo == SIGCHLD)
            reap(guard);
        else
            end_on_request(guard);
    }
}

// --- corosync --------------------------------------------------------------------------------

static void open_corosync(struct guard *guard)
{
    if (guard->config->volume_id == NULL || guard->corosync != NULL ||
        clock_now_ms(CLOCK_BOOTTIME) < guard->corosync_retry_ms)
        return;
    guard->corosync_retry_ms = clock_now_ms(CLOCK_BOOTTIME) + COROSYNC_RETRY_MS;
    if (corosync_guard_open(guard->config->volume_id, &guard->corosync) != 0)
        guard->corosync = NULL;
}

static void hear_corosync(struct guard *guard)
{
    if (guard->corosync == NULL || corosync_guard_dispatch(guard->corosync) == 0)
        return;
    corosync_guard_close(guard->corosync);
    guard->corosync = NULL;
}

// --- what the rules ask for ------------------------------------------------------------------

static void try_lock(struct guard *guard)
{
    int result =
        guard->processes.lun < 0 ? -EBADF : guard_slot_lock(guard->processes.lun, guard->slot);
    if (result == 0)
        result = guard_luns_lock(&guard->page->luns, guard->slot);
    guard->got_lock = result == 0;
    // Until its first heartbeat has landed, a local mount elsewhere may choose the same number.
    if (guard->got_lock && guard->config->supervision != NULL &&
        atomic_load(&guard->page->gate.beat_ns) != 0)
        guard->config->supervision->state->state->drained_incarnation = guard->incarnation;
    if (guard->got_lock)
        log_notice(guard->log, "slot %u: the worker's I/O has drained, %llu ms after it exited",
                   guard->slot,
                   (unsigned long long)(clock_now_ms(CLOCK_BOOTTIME) - guard->gone_at_ms));
    else if (!guard->drain_warned &&
             clock_now_ms(CLOCK_BOOTTIME) > guard->gone_at_ms + DRAIN_WARNING_MS) {
        guard->drain_warned = true;
        log_warning(guard->log, "slot %u: I/O of the worker is still in flight (%s)", guard->slot,
                    strerror(-result));
    }
}

static void announce(struct guard *guard)
{
    bool is_local = guard->config->volume_id == NULL;
    if (guard->corosync != NULL &&
        corosync_guard_drained(guard->corosync, guard->slot, guard->incarnation) == 0) {
        guard->announced = true;
        log_notice(guard->log, "told the other nodes that slot %u has drained", guard->slot);
    } else if (is_local ||
               clock_now_ms(CLOCK_BOOTTIME) > guard->gone_at_ms + ANNOUNCE_PATIENCE_MS) {
        guard->announced = true;
    }
}

static void abort_connection(struct guard *guard)
{
    uint32_t connection = atomic_load(&guard->page->connection);
    if (guard->config->supervision != NULL) // it answers the requests that the thread waits for
        return;
    log_error(guard->log, 0, "the killed worker does not exit: aborting FUSE connection %u",
              connection);
    if (connection != 0)
        tell_helper(guard, GUARD_ABORT_MOUNT, connection);
}

static void act(struct guard *guard, enum guard_action action)
{
    switch (action) {
    case GUARD_KILL:
        log_error(guard->log, ERROR_LEASE_LOST, "the lease is about to expire: killing the worker");
        kill_worker(guard);
        break;
    case GUARD_ABORT:
        abort_connection(guard);
        break;
    case GUARD_TRY_LOCK:
        try_lock(guard);
        break;
    case GUARD_ANNOUNCE:
        announce(guard);
        break;
    case GUARD_WAIT:
    case GUARD_END:
        break;
    }
}

// --- the loop --------------------------------------------------------------------------------

static struct guard_sight look(struct guard *guard)
{
    struct gate *gate = &guard->page->gate;
    return (struct guard_sight){
        .now_ms = clock_now_ms(CLOCK_BOOTTIME),
        .lease_until_ms = gate_guarded_until_ns(gate) / 1000000,
        .lease_ms = guard->config->options->lease_ms,
        .has_ended = gate_has_ended(gate),
        .is_drained = atomic_load(&guard->page->is_drained),
        .is_hung = guard->worker_hung,
        .has_slot = guard->has_slot && guard->processes.lun >= 0, // else it cannot be proved
        .has_left = guard->has_left,
        .worker_gone = guard->worker_gone,
        .got_lock = guard->got_lock,
        .announced = guard->announced,
    };
}

static void wait_for_news(struct guard *guard, uint32_t wait_ms)
{
    struct pollfd news[] = {
        {.fd = guard->processes.signals, .events = POLLIN},
        {.fd = guard->processes.worker_socket, .events = POLLIN},
        {.fd = guard->processes.report, .events = POLLIN},
        {.fd = guard->processes.helper_socket, .events = POLLIN},
        {.fd = guard->corosync != NULL ? corosync_guard_fd(guard->corosync) : -1, .events = POLLIN},
    };
    if (poll(news, sizeof(news) / sizeof(news[0]), (int)wait_ms) <= 0)
        return;
    if (news[1].revents != 0)
        hear_worker(guard);
    if (news[2].revents != 0)
        hear_report(guard);
    if (news[3].revents != 0)
        hear_helper(guard);
    if (news[4].revents != 0)
        hear_corosync(guard);
    if (news[0].revents != 0)
        hear_signals(guard);
}

static void loop(struct guard *guard)
{
    for (;;) {
        open_corosync(guard);
        struct guard_sight sight = look(guard);
        struct guard_decision decision = guard_rules_step(&guard->rules, &sight);
        if (guard_rules_is_safe(&guard->rules, &sight))
            guard_watchdog_pet(&guard->watchdog, sight.now_ms);
        if (decision.action == GUARD_END)
            return;
        act(guard, decision.action);
        tell_refused(guard);
        uint32_t wait_ms = decision.wait_ms;
        if (guard->watchdog.descriptor >= 0 && wait_ms > guard->watchdog.period_ms)
            wait_ms = guard->watchdog.period_ms;
        wait_for_news(guard, wait_ms);
    }
}

// What the waiting parent is told when the worker never said anything.
static void report_silent_end(struct guard *guard)
{
    while (guard->processes.report >= 0)
        hear_report(guard);
    if (guard->has_reported)
        return;
    guard->suggests_retry = WIFSIGNALED(guard->worker_status) && may_try_again(guard);
    if (guard->suggests_retry)
        note_join_failure(guard, "the worker was killed while joining (see the log)");
    else
        startup_send(guard->config->parent_descriptor, MOUNT_EXIT_FAILURE,
                     "lunfsd exited before the volume was mounted (see the log)");
}

// Whether the worker can have no write under way: else the watchdog is to do what it is for.
static bool is_proved(const struct guard *guard)
{
    return !guard->has_slot || guard->processes.lun < 0 || guard->has_left || guard->got_lock;
}

static int exit_code(const struct guard *guard)
{
    if (guard->suggests_retry)
        return STARTUP_TRY_AGAIN;
    if (WIFEXITED(guard->worker_status))
        return WEXITSTATUS(guard->worker_status);
    return MOUNT_EXIT_FAILURE;
}

static int start(struct guard *guard)
{
    const struct mount_options *options = guard->config->options;
    guard->watchdog.descriptor = -1;
    guard_rules_init(&guard->rules);
    if (options->watchdog[0] != '\0') {
        int result = guard_watchdog_open(&guard->watchdog, options->watchdog, options->lease_ms);
        if (result != 0) {
            log_error(guard->log, 0, "%s: %s%s", options->watchdog, strerror(-result),
                      guard_watchdog_advice(result));
            return result;
        }
        if (guard->watchdog.keeps_timeout)
            log_warning(
                guard->log,
                "cannot set the timeout of watchdog %s to the lease time: it keeps its own timeout",
                options->watchdog);
    }
    int result =
        guard_processes_start(&guard->processes, guard->config, guard->watchdog.descriptor);
    guard->page = guard->processes.page;
    return result;
}

// The helper ends when nobody can ask it any more, and takes its commands with it.
static void end_helper(struct guard *guard)
{
    if (guard->processes.helper_socket >= 0)
        close(guard->processes.helper_socket);
    waitpid(guard->processes.helper, NULL, 0);
}

int guard_run(const struct guard_config *config)
{
    struct guard guard = {.config = config, .log = log_daemon_log(config->log)};
    int result = start(&guard);
    if (result != 0) {
        startup_send(config->parent_descriptor, MOUNT_EXIT_SYSTEM, "the worker did not start: %s%s",
                     strerror(-result), guard_watchdog_advice(result));
        guard_watchdog_close(&guard.watchdog, true);
        return MOUNT_EXIT_SYSTEM;
    }
    become_important(&guard);
    confine(&guard);
    loop(&guard);
    tell_refused(&guard);
    report_silent_end(&guard);
    end_helper(&guard);
    guard_watchdog_close(&guard.watchdog, is_proved(&guard));
    if (guard.corosync != NULL)
        corosync_guard_close(guard.corosync);
    return exit_code(&guard);
}
