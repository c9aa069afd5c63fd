// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_shell.h"

#include <event2/event.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/far_line.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    AGAIN_US = 50000,
    WATCHDOG_S = 3,
    REJOIN_S = 2,
    MS_PER_S = 1000,
    QUEUED_MAX = CONTROL_SOCKET_CLIENTS_MAX / 2, // the other connections stay free for `quit`
};

_Static_assert((int)KEEPER_LATER == (int)CONTROL_SOCKET_LATER, "the core's answers are passed on");

struct event *keeper_watch(struct keeper *keeper, struct event_base *base, int file,
                           void (*call)(int, short, void *))
{
    struct event *event = event_new(base, file, EV_READ | EV_PERSIST, call, keeper);
    CHECK(file >= 0 && event != NULL && event_add(event, NULL) == 0);
    return event;
}

void keeper_start_timer(struct keeper *keeper, struct event **timer, long interval_ms,
                        void (*call)(int, short, void *))
{
    const struct timeval interval = {interval_ms / MS_PER_S, interval_ms % MS_PER_S * 1000};
    keeper_stop_timer(timer);
    *timer = event_new(keeper->base, -1, EV_PERSIST, call, keeper);
    CHECK(*timer != NULL && event_add(*timer, &interval) == 0);
}

void keeper_stop_timer(struct event **timer)
{
    if (*timer != NULL)
        event_free(*timer);
    *timer = NULL;
}

// --- the core ------------------------------------------------------------------------------------

struct keeper_core keeper_get_core(const struct keeper *keeper)
{
    pthread_mutex_t *lock = (pthread_mutex_t *)&keeper->shell.lock;
    pthread_mutex_lock(lock);
    struct keeper_core core = keeper->shell.core;
    pthread_mutex_unlock(lock);
    return core;
}

void keeper_get_folder(struct keeper *keeper, char folder[VM_RUN_PATH_BYTES])
{
    pthread_mutex_lock(&keeper->shell.lock);
    text_copy(folder, VM_RUN_PATH_BYTES, keeper->shell.folder);
    pthread_mutex_unlock(&keeper->shell.lock);
}

// A client that is answered may list the VM at once, so the status file comes first.
static void carry_out(struct keeper *keeper, struct keeper_effects *effects)
{
    if (effects->kills && keeper->life.process > 0)
        kill(keeper->life.process, SIGKILL);
    if (effects->order != 0 && !keeper_order(keeper, effects->order, effects->order_number) &&
        effects->answer >= 0) {
        effects->answer = -CODE_VM_SILENT;
        effects->why = "the VM process does not respond";
        effects->event = effects->order == ORDER_BUTTON ? NULL : effects->event;
    }
    keeper_pulse_write(keeper, false);
    if (effects->event != NULL) {
        struct json_object *data = effects->action != NULL ? json_object_new_object() : NULL;
        if (data != NULL)
            json_add_text(data, "action", effects->action);
        control_socket_announce(keeper->control, effects->event, data);
    }
    if (effects->waiters == WAITERS_SUCCEED)
        control_socket_settle(keeper->control, KEEPER_AWAITS_ORDER);
    if (effects->waiters == WAITERS_FAIL)
        control_socket_fail(keeper->control, KEEPER_AWAITS_ORDER, CODE_VOLUME_UNAVAILABLE,
                            "the VM waits for a volume, so the command was not carried out; check "
                            "`lunfs nodes` on the VM's host, and try again");
    if (effects->has_started)
        control_socket_resume(keeper->control);
}

struct keeper_effects keeper_step(struct keeper *keeper, struct keeper_event event)
{
    struct keeper_shell *shell = &keeper->shell;
    side_loop_enter(shell->loop);
    event.now_ms = clock_now_ms(CLOCK_MONOTONIC);
    pthread_mutex_lock(&shell->lock);
    struct keeper_effects effects = keeper_core_step(&shell->core, &event);
    pthread_mutex_unlock(&shell->lock);
    carry_out(keeper, &effects);
    eventfd_write(shell->bell, 1);
    side_loop_leave(shell->loop);
    return effects;
}

// --- the VM process ------------------------------------------------------------------------------

// A lost disk is left to the main thread, which must first end a migration: the destination would
// get a paused VM without the reason.
static void hear(struct keeper *keeper, struct message report)
{
    struct keeper_reports *heard = &keeper->shell.heard;
    struct message *queued = &heard->each[heard->count++];
    *queued = report;
    if (report.what == REPORT_RUNS || report.what == REPORT_PAUSED)
        queued->index =
            keeper_tell(keeper, report.what == REPORT_RUNS ? ON_RUNNING : ON_PAUSED, report.number)
                .has_started;
    if (report.what == REPORT_PANICKED || report.what == REPORT_WATCHDOG)
        queued->index = keeper_tell(keeper, report.what == REPORT_PANICKED ? ON_PANIC : ON_WATCHDOG,
                                    report.number)
                            .kills;
}

static void on_report(int channel, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_shell *shell = &keeper->shell;
    const unsigned most = sizeof(shell->heard.each) / sizeof(*shell->heard.each);
    bool has_hung_up = poll(&(struct pollfd){channel, POLLRDHUP, 0}, 1, 0) > 0;
    struct message report;
    (void)what;
    while (shell->heard.count < most && keeper->life.engine->hear(&keeper->life, &report))
        hear(keeper, report);
    shell->has_hung_up = has_hung_up && shell->heard.count < most;
    if (has_hung_up || shell->heard.count == most)
        event_del(shell->channel);
    eventfd_write(shell->bell, 1);
}

void keeper_shell_listen(struct keeper *keeper)
{
    struct keeper_shell *shell = &keeper->shell;
    side_loop_enter(shell->loop);
    if (keeper->life.process > 0)
        shell->channel =
            keeper_watch(keeper, side_loop_get_base(shell->loop), keeper->life.channel, on_report);
    side_loop_leave(shell->loop);
}

void keeper_shell_forget_process(struct keeper *keeper)
{
    struct keeper_shell *shell = &keeper->shell;
    side_loop_enter(shell->loop);
    if (shell->channel != NULL)
        event_free(shell->channel);
    shell->channel = NULL;
    shell->has_hung_up = false;
    keeper->life.process = -1;
    side_loop_leave(shell->loop);
    event_base_loopbreak(keeper->base);
}

// After the end of the process an engine may wait for its last report, so that is outside the loop.
void keeper_shell_take_reports(struct keeper *keeper, struct keeper_reports *reports)
{
    struct keeper_shell *shell = &keeper->shell;
    struct message last;
    bool has_last = keeper->life.engine != NULL && keeper->life.process < 0 &&
                    !keeper_move_is_receiving(&keeper->move) && shell->heard.count == 0 &&
                    keeper->life.engine->hear(&keeper->life, &last);
    side_loop_enter(shell->loop);
    if (has_last)
        hear(keeper, last);
    *reports = shell->heard;
    shell->heard.count = 0;
    if (shell->channel != NULL && !shell->has_hung_up)
        CHECK(event_add(shell->channel, NULL) == 0);
    side_loop_leave(shell->loop);
}

// The process is left for the main thread to reap.
static void notice_exit(struct keeper *keeper)
{
    const struct life *life = &keeper->life;
    siginfo_t end = {.si_pid = 0};
    if (!keeper->shell.has_hung_up ||
        waitid(P_PID, (id_t)life->process, &end, WEXITED | WNOHANG | WNOWAIT) != 0 ||
        end.si_pid == 0)
        return;
    int waited = end.si_code == CLD_EXITED ? W_EXITCODE(end.si_status, 0) : end.si_status;
    keeper_tell(keeper, ON_EXITED, (uint64_t)life->engine->status(life, waited));
}

// --- the main thread's absence -------------------------------------------------------------------

uint64_t keeper_shell_count_overdue_s(const struct keeper *keeper)
{
    uint64_t awake_ms = keeper->shell.awake_ms;
    uint64_t seconds = (clock_now_ms(CLOCK_MONOTONIC) - awake_ms) / MS_PER_S;
    return seconds >= WATCHDOG_S ? seconds : 0;
}

static void on_watchdog(int timer, short what, void *context)
{
    struct keeper *keeper = context;
    uint64_t count;
    (void)what;
    if (read(timer, &count, sizeof(count)) < 0)
        return;
    notice_exit(keeper);
    keeper_tell(keeper, ON_STALL, 0);
    keeper_pulse_write(keeper, true);
}

static void on_sigterm(int signals, short what, void *keeper)
{
    struct signalfd_siginfo signal;
    (void)what;
    if (read(signals, &signal, sizeof(signal)) == sizeof(signal))
        keeper_cut(keeper, END_TERMINATED);
}

// --- commands ------------------------------------------------------------------------------------

// Either thread gets here whenever it answers a client that has sent more. The main thread is then
// in the middle of other work, so it takes no more than the control thread would.
static int handle(void *context, const struct qmp_request *request, struct json_object **result,
                  const char **why)
{
    struct keeper *keeper = context;
    struct keeper_shell *shell = &keeper->shell;
    bool is_taking = shell->is_taking;
    uint64_t waited_ms = MAX(control_socket_get_waited_ms(keeper->control),
                             keeper_shell_count_overdue_s(keeper) * MS_PER_S);
    shell->is_taking = false;
    int status = is_taking && shell->heard.count == 0
                     ? keeper_command(keeper, request, result, why)
                     : keeper_command_at_once(keeper, request, waited_ms, result, why);
    shell->is_taking = is_taking;
    if (status != CONTROL_SOCKET_QUEUED)
        return status;
    *why = "the VM's supervisor waits for a volume, and too many commands wait for it";
    if (waited_ms >= KEEPER_LATE_MS && control_socket_count_queued(keeper->control) >= QUEUED_MAX)
        return -CODE_BUSY;
    eventfd_write(shell->bell, 1);
    if (!evtimer_pending(shell->again, NULL))
        CHECK(evtimer_add(shell->again, &(struct timeval){.tv_usec = AGAIN_US}) == 0);
    return CONTROL_SOCKET_QUEUED;
}

static void offer_again(int none, short what, void *context)
{
    const struct keeper *keeper = context;
    (void)none, (void)what;
    control_socket_offer_queued(keeper->control);
}

void keeper_shell_take_commands(struct keeper *keeper)
{
    side_loop_enter(keeper->shell.loop);
    keeper->shell.is_taking = true;
    control_socket_offer_queued(keeper->control);
    keeper->shell.is_taking = false;
    side_loop_leave(keeper->shell.loop);
}

// --- other nodes ---------------------------------------------------------------------------------

// Never on the control thread, or while that rests.
static void *join_group(void *context)
{
    struct keeper *keeper = context;
    char folder[VM_RUN_PATH_BYTES];
    keeper_get_folder(keeper, folder);
    return far_lines_new(keeper->runner.group, folder);
}

static void serve_lines(struct keeper *keeper, struct far_lines *lines)
{
    side_loop_enter(keeper->shell.loop);
    keeper->far = lines;
    if (lines != NULL)
        far_lines_serve(lines, side_loop_get_base(keeper->shell.loop), keeper->shell.rejoin);
    side_loop_leave(keeper->shell.loop);
}

// They reach it again when corosync, which was ended, is back.
static void rejoin(int none, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_shell *shell = &keeper->shell;
    const struct timeval soon = {.tv_usec = AGAIN_US}, later = {.tv_sec = REJOIN_S};
    void *lines = NULL;
    (void)none, (void)what;
    far_lines_free(keeper->far);
    if (shell->is_joining)
        shell->is_joining = pthread_tryjoin_np(shell->joiner, &lines) != 0;
    else
        shell->is_joining = pthread_create(&shell->joiner, NULL, join_group, keeper) == 0;
    serve_lines(keeper, lines);
    if (lines == NULL)
        CHECK(evtimer_add(shell->rejoin, shell->is_joining ? &soon : &later) == 0);
}

void keeper_shell_meet_nodes(struct keeper *keeper)
{
    serve_lines(keeper, join_group(keeper));
}

// --- its life ------------------------------------------------------------------------------------

void keeper_shell_tick(struct keeper *keeper)
{
    const struct itimerspec times = {.it_value.tv_sec = WATCHDOG_S, .it_interval.tv_sec = 1};
    keeper->shell.awake_ms = clock_now_ms(CLOCK_MONOTONIC);
    CHECK(timerfd_settime(keeper->shell.watchdog, 0, &times, NULL) == 0);
}

bool keeper_shell_begin(struct keeper *keeper, const char *control, const char *console)
{
    struct keeper_shell *shell = &keeper->shell;
    sigset_t term;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    *shell = (struct keeper_shell){.loop = side_loop_start(),
                                   .bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                   .watchdog =
                                       timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK),
                                   .lock = PTHREAD_MUTEX_INITIALIZER,
                                   .core.activity = keeper->move.arrival == NULL ? ACTIVITY_NONE
                                                    : keeper_is_standby(keeper)  ? ACTIVITY_STANDBY
                                                                                : ACTIVITY_LOADING};
    struct event_base *base = side_loop_get_base(shell->loop);
    const struct control_socket_config config = {
        base, control, handle, keeper, keeper_freeze_hear_leave, shell->loop};
    side_loop_enter(shell->loop);
    keeper_watch(keeper, base, shell->watchdog, on_watchdog);
    keeper_watch(keeper, base, signalfd(-1, &term, SFD_CLOEXEC | SFD_NONBLOCK), on_sigterm);
    shell->again = evtimer_new(base, offer_again, keeper);
    shell->rejoin = evtimer_new(base, rejoin, keeper);
    CHECK(shell->again != NULL && shell->rejoin != NULL);
    keeper_shell_tick(keeper);
    keeper_publish(keeper);
    int error = control_socket_open(&config, &keeper->control)
                    ?: console_line_open(&keeper->line, base, console);
    side_loop_leave(shell->loop);
    if (error != 0)
        vm_log("%s: %s", keeper->control == NULL ? control : console, strerror(-error));
    return error == 0;
}

void keeper_shell_end(struct keeper *keeper)
{
    side_loop_stop(keeper->shell.loop);
    far_lines_free(keeper->far);
    control_socket_close(keeper->control);
}
