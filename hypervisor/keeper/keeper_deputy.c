// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_deputy.h"

#include <event2/event.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/pidfd.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_screen.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/far_line.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/vm/status/run_status.h"

enum {
    AGAIN_US = 50000,
    LATE_MS = 200,
    LATE_USAGE_MS = 5000, // its late answer has no disks
    LATE_ORDER_MS = 1000,
    REFUSAL_MS = 5000,
    WATCHDOG_S = 3,
    REJOIN_S = 2,
    MS_PER_S = 1000,
    QUEUED_MAX = CONTROL_SOCKET_CLIENTS_MAX / 2, // the other connections stay free for `quit`
};

static const char stalled[] = "the VM's supervisor waits for a volume, so the command was not "
                              "carried out; check `lunfs nodes` on the VM's host, and try again";

static void watch(struct event_base *base, int file, event_callback_fn call, void *context)
{
    struct event *event = event_new(base, file, EV_READ | EV_PERSIST, call, context);
    CHECK(file >= 0 && event != NULL && event_add(event, NULL) == 0);
}

// --- the view ------------------------------------------------------------------------------------

// The process is not reaped yet, so its ID is still its own.
static void follow_process(struct keeper_view *view, pid_t process)
{
    if (process == view->process)
        return;
    if (view->process != 0)
        close(view->process_file);
    view->process = process;
    view->process_file = process != 0 ? pidfd_open(process, 0) : -1;
}

void keeper_deputy_publish(struct keeper *keeper)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    struct keeper_view *view = &deputy->view;
    struct json_object *answers = keeper_describe_queries(keeper);
    bool has_process = keeper->life.engine != NULL && keeper->life.process > 0;
    keeper_pulse_publish(keeper, json_object_object_get(answers, "query-status"));
    pthread_mutex_lock(&deputy->lock);
    json_object_put(view->answers);
    view->answers = answers;
    vm_run_path(keeper->vm, "", view->folder);
    follow_process(view, has_process ? keeper->life.process : 0);
    view->life = keeper->life;
    view->takes_orders = has_process && keeper_takes_orders(keeper);
    view->is_held = keeper->is_held || keeper->hold.limit != NULL;
    view->has_guest =
        has_process && !keeper_move_is_receiving(&keeper->move) && !keeper_is_standby(keeper);
    view->is_running = keeper->state == KEEPER_RUNS && !keeper->is_cut;
    view->is_paused = keeper->state == KEEPER_PAUSED && !keeper->is_cut;
    view->is_over = keeper->is_over;
    view->is_cut = keeper->is_cut;
    view->begins = keeper->begins;
    view->reboots_until_ms = keeper->outcome.reboots_until_ms;
    pthread_mutex_unlock(&deputy->lock);
}

// With the lock. The main thread ends a life only after it has published the process's end.
static struct keeper_view look(const struct keeper_deputy *deputy)
{
    struct keeper_view view = deputy->view;
    uint8_t state = view.process != 0 && (view.is_running || view.is_paused)
                        ? view.life.engine->peek_state(&view.life)
                        : 0;
    if (state != 0) {
        view.is_running = state == REPORT_RUNS;
        view.is_paused = state == REPORT_PAUSED;
    }
    view.answers = NULL;
    return view;
}

struct keeper_view keeper_deputy_get_view(struct keeper *keeper)
{
    pthread_mutex_lock(&keeper->deputy.lock);
    struct keeper_view view = look(&keeper->deputy);
    pthread_mutex_unlock(&keeper->deputy.lock);
    return view;
}

// The caller's, or NULL.
static struct json_object *recall(struct keeper_deputy *deputy, const char *query)
{
    struct json_object *copy = NULL;
    pthread_mutex_lock(&deputy->lock);
    json_object_deep_copy(json_object_object_get(deputy->view.answers, query), &copy, NULL);
    pthread_mutex_unlock(&deputy->lock);
    return copy;
}

// 0 while the main thread keeps its ticks.
static uint64_t count_overdue_s(struct keeper *keeper)
{
    pthread_mutex_lock(&keeper->deputy.lock);
    uint64_t tick_ms = keeper->deputy.view.tick_ms;
    pthread_mutex_unlock(&keeper->deputy.lock);
    uint64_t seconds = (clock_now_ms(CLOCK_MONOTONIC) - tick_ms) / MS_PER_S;
    return seconds >= WATCHDOG_S ? seconds : 0;
}

static bool has_ended(const struct keeper_view *view)
{
    return view->process != 0 && poll(&(struct pollfd){view->process_file, POLLIN, 0}, 1, 0) > 0;
}

// With the lock: whether the VM process has ended in a way after which the main thread boots the
// guest again. It is left for that thread to reap.
static bool awaits_boot(const struct keeper_deputy *deputy)
{
    const struct keeper_view *view = &deputy->view;
    siginfo_t end = {.si_code = 0};
    if (deputy->has_reset || !has_ended(view))
        return deputy->has_reset;
    if (view->is_cut)
        return view->begins;
    if (waitid(P_PIDFD, (id_t)view->process_file, &end, WEXITED | WNOHANG | WNOWAIT) != 0 ||
        end.si_code != CLD_EXITED)
        return false;
    int status = view->life.engine->status(&view->life, W_EXITCODE(end.si_status, 0));
    return status == LIFE_RESET || (status == 0 && !deputy->has_pressed_button &&
                                    clock_now_ms(CLOCK_MONOTONIC) < view->reboots_until_ms);
}

// The main thread is quick to begin the next life after a reset, unless it waits.
static bool is_off(struct keeper *keeper)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    pthread_mutex_lock(&deputy->lock);
    bool is_over = deputy->view.is_over;
    bool is_gone = has_ended(&deputy->view) && !awaits_boot(deputy);
    pthread_mutex_unlock(&deputy->lock);
    return deputy->has_quit || is_over || (is_gone && count_overdue_s(keeper) > 0);
}

static void set_status(struct json_object *status, const char *name)
{
    json_add_text(status, "status", name);
    json_add_flag(status, "running", strcmp(name, "running") == 0);
}

static struct json_object *recall_status(struct keeper *keeper)
{
    struct json_object *status = recall(&keeper->deputy, "query-status");
    uint64_t waited_s = count_overdue_s(keeper);
    const struct keeper_view view = keeper_deputy_get_view(keeper);
    if (view.takes_orders && !view.is_held)
        set_status(status, view.is_paused ? "paused" : "running");
    pthread_mutex_lock(&keeper->deputy.lock);
    bool has_reset = awaits_boot(&keeper->deputy) && !keeper->deputy.has_quit;
    pthread_mutex_unlock(&keeper->deputy.lock);
    if (has_reset) {
        set_status(status, "prelaunch");
        keeper_pulse_add_pending(status, "reset");
    }
    keeper_pulse_add_freeze(keeper, status);
    if (waited_s > 0)
        json_add_number(status, "waiting_seconds", waited_s);
    return status;
}

// --- in place of the main thread -----------------------------------------------------------------

static void kill_process(struct keeper_deputy *deputy)
{
    pthread_mutex_lock(&deputy->lock);
    if (deputy->view.process != 0)
        pidfd_send_signal(deputy->view.process_file, SIGKILL, NULL, 0);
    pthread_mutex_unlock(&deputy->lock);
}

static void write_status(struct keeper *keeper)
{
    CLEANUP_JSON struct json_object *status = recall_status(keeper);
    if (is_off(keeper))
        set_status(status, RUN_STATUS_OFF);
    run_status_write(keeper->vm->here, status);
}

// The main thread reads the signal later, and before SIGCHLD.
static void on_watchdog(int timer, short what, void *context)
{
    struct keeper *keeper = context;
    uint64_t count;
    sigset_t pending;
    (void)what;
    if (read(timer, &count, sizeof(count)) < 0)
        return;
    if (sigpending(&pending) == 0 && sigismember(&pending, SIGTERM) == 1)
        kill_process(&keeper->deputy);
    write_status(keeper);
}

// A process that is not published yet is killed by keeper_deputy_catch_up.
static int quit(struct keeper *keeper)
{
    keeper->deputy.has_quit = true;
    kill_process(&keeper->deputy);
    write_status(keeper);
    return 0;
}

static int keep_stop_cause(struct keeper_deputy *deputy, struct json_object *arguments)
{
    pthread_mutex_lock(&deputy->lock);
    json_object_put(deputy->stop_cause);
    deputy->stop_cause = NULL;
    json_object_deep_copy(arguments, &deputy->stop_cause, NULL);
    pthread_mutex_unlock(&deputy->lock);
    return 0;
}

static bool give_order(const struct keeper_deputy *deputy, uint8_t order)
{
    return engine_order(&deputy->view.life, order, 0, 0);
}

// The request comes again until the VM process has obeyed. QEMU takes no order while it waits for a
// disk, so one that is about to be refused is followed by its opposite.
static int set_paused(struct keeper *keeper, const struct keeper_view *view, bool is_paused)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    bool is_late = control_socket_get_waited_ms(keeper->control) >= REFUSAL_MS;
    uint8_t order = (is_late ? view->is_paused : is_paused) ? ORDER_PAUSE : ORDER_RESUME;
    if (view->is_held)
        return CONTROL_SOCKET_QUEUED;
    if (deputy->last_order != order && give_order(deputy, order))
        deputy->last_order = order;
    if (deputy->last_order == order && view->is_paused == is_paused)
        return 0;
    return is_late ? -CODE_VOLUME_UNAVAILABLE : CONTROL_SOCKET_QUEUED;
}

// The main thread boots the guest when it is back.
static int reset(struct keeper_deputy *deputy)
{
    deputy->has_reset = true;
    pidfd_send_signal(deputy->view.process_file, SIGKILL, NULL, 0);
    return 0;
}

static int press_button(struct keeper *keeper)
{
    if (!give_order(&keeper->deputy, ORDER_BUTTON))
        return CONTROL_SOCKET_QUEUED;
    keeper->deputy.has_pressed_button = true;
    control_socket_announce(keeper->control, "POWERDOWN", NULL);
    return 0;
}

// The lock is kept throughout, so the main thread learns of an order before it judges its effect.
static int control_guest(struct keeper *keeper, const char *command, const char **why)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    int status = CONTROL_SOCKET_QUEUED;
    *why = stalled;
    pthread_mutex_lock(&deputy->lock);
    const struct keeper_view view = look(deputy);
    bool obeys = view.takes_orders && !deputy->has_quit && !deputy->has_reset && !has_ended(&view);
    if (obeys && (strcmp(command, "stop") == 0 || strcmp(command, "cont") == 0))
        status = set_paused(keeper, &view, strcmp(command, "stop") == 0);
    else if ((obeys || (deputy->has_reset && !deputy->has_quit)) &&
             strcmp(command, "system_reset") == 0)
        status = reset(deputy);
    else if (obeys && view.is_running && !view.is_held && strcmp(command, "system_powerdown") == 0)
        status = press_button(keeper);
    pthread_mutex_unlock(&deputy->lock);
    return status;
}

static int answer_query(struct keeper *keeper, const char *query, uint64_t waited_ms,
                        struct json_object **result, const char **why)
{
    bool is_usage = strcmp(query, "query-usage") == 0;
    *why = "the guest has stopped";
    if (is_off(keeper))
        return -CODE_VM_OFF;
    if (is_usage && waited_ms < LATE_USAGE_MS)
        return CONTROL_SOCKET_QUEUED;
    if (strcmp(query, "query-commands") == 0)
        return keeper_query_commands(keeper, result, why);
    if (strcmp(query, "query-vnc") == 0 && keeper_deputy_get_view(keeper).has_guest)
        return keeper_screen_query(keeper, result, why);
    *result = is_usage || strcmp(query, "query-status") == 0 ? recall_status(keeper)
                                                             : recall(&keeper->deputy, query);
    if (*result == NULL)
        return CONTROL_SOCKET_QUEUED;
    if (is_usage)
        json_add_array(*result, "disks");
    return is_usage || strcmp(query, "query-resources") == 0
               ? keeper_add_usage(keeper_deputy_get_view(keeper).process, *result, why)
               : 0;
}

static int stand_in(struct keeper *keeper, const struct qmp_request *request, uint64_t waited_ms,
                    struct json_object **result, const char **why)
{
    const char *command = request->command;
    bool is_bare = request->arguments == NULL || json_object_object_length(request->arguments) == 0;
    if (strcmp(command, "quit") == 0 && is_bare)
        return quit(keeper);
    if (strcmp(command, "set-stop-cause") == 0 && keeper_is_stop_cause(request->arguments))
        return keep_stop_cause(&keeper->deputy, request->arguments);
    if (strcmp(command, "fs-thaw") == 0 && keeper_deputy_get_view(keeper).has_guest)
        return keeper_freeze_thaw(keeper, request->arguments, why);
    if (strcmp(command, "send-key") == 0 && keeper_deputy_get_view(keeper).takes_orders &&
        !is_off(keeper))
        return keeper_screen_send_key(keeper, request->arguments, why);
    if (strncmp(command, "query-", strlen("query-")) == 0 && is_bare)
        return answer_query(keeper, command, waited_ms, result, why);
    return is_bare && waited_ms >= LATE_ORDER_MS ? control_guest(keeper, command, why)
                                                 : CONTROL_SOCKET_QUEUED;
}

// --- commands ------------------------------------------------------------------------------------

static int handle_as_deputy(struct keeper *keeper, const struct qmp_request *request,
                            struct json_object **result, const char **why)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    uint64_t waited_ms =
        MAX(control_socket_get_waited_ms(keeper->control), count_overdue_s(keeper) * MS_PER_S);
    int status = waited_ms < LATE_MS ? CONTROL_SOCKET_QUEUED
                                     : stand_in(keeper, request, waited_ms, result, why);
    eventfd_write(deputy->bell, 1);
    if (status != CONTROL_SOCKET_QUEUED)
        return status;
    *why = "the VM's supervisor waits for a volume, and too many commands wait for it";
    if (waited_ms >= LATE_MS && control_socket_count_queued(keeper->control) >= QUEUED_MAX)
        return -CODE_BUSY;
    if (!evtimer_pending(deputy->again, NULL))
        CHECK(evtimer_add(deputy->again, &(struct timeval){.tv_usec = AGAIN_US}) == 0);
    return CONTROL_SOCKET_QUEUED;
}

// The freeze is the deputy's, which must not answer before the client is known to wait.
static int handle(void *context, const struct qmp_request *request, struct json_object **result,
                  const char **why)
{
    struct keeper *keeper = context;
    struct side_loop *loop = keeper->deputy.loop;
    if (side_loop_is_current(loop))
        return handle_as_deputy(keeper, request, result, why);
    unsigned depth = keeper_freeze_has_command(request->command) ? 0 : side_loop_leave_all(loop);
    keeper_deputy_catch_up(keeper);
    int status = keeper_command(keeper, request, result, why);
    side_loop_reenter(loop, depth);
    return status;
}

static void hear_leave(void *keeper, uint64_t client)
{
    keeper_freeze_hear_leave(keeper, client);
}

static void offer_again(int none, short what, void *context)
{
    const struct keeper *keeper = context;
    (void)none, (void)what;
    control_socket_offer_queued(keeper->control);
}

void keeper_deputy_catch_up(struct keeper *keeper)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    const char *why;
    bool has_quit = deputy->has_quit;
    pthread_mutex_lock(&deputy->lock);
    CLEANUP_JSON struct json_object *cause = deputy->stop_cause;
    deputy->stop_cause = NULL;
    // The main thread may have given the opposite order before it came here.
    if (deputy->last_order != 0) {
        keeper_note_pause(keeper, deputy->last_order == ORDER_PAUSE);
        keeper_order(keeper, deputy->last_order, 0);
    }
    deputy->last_order = 0;
    bool has_reset = deputy->has_reset, has_pressed_button = deputy->has_pressed_button;
    deputy->has_reset = deputy->has_pressed_button = false;
    pthread_mutex_unlock(&deputy->lock);
    if (cause != NULL)
        keeper_set_stop_cause(keeper, cause, &why);
    if (has_pressed_button && !has_quit) // the announced cause serves only once
        keeper_outcome_request_stop(keeper);
    if (has_reset)
        keeper_reset(keeper);
    if (has_quit && (!keeper->is_cut || keeper->begins))
        keeper_power_off(keeper);
}

static void take_commands(int bell, short what, void *context)
{
    struct keeper *keeper = context;
    eventfd_t count;
    (void)what;
    eventfd_read(bell, &count);
    keeper_deputy_catch_up(keeper);
    control_socket_offer_queued(keeper->control);
}

// --- other nodes ---------------------------------------------------------------------------------

// Never on the deputy's thread, or while that rests.
static void *join_group(void *context)
{
    struct keeper *keeper = context;
    const struct keeper_view view = keeper_deputy_get_view(keeper);
    return far_lines_new(keeper->runner.group, view.folder);
}

static void serve_lines(struct keeper *keeper, struct far_lines *lines)
{
    keeper->far = lines;
    if (lines != NULL)
        far_lines_serve(lines, side_loop_get_base(keeper->deputy.loop), keeper->deputy.rejoin);
}

// They reach it again when corosync, which was ended, is back.
static void rejoin(int none, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_deputy *deputy = &keeper->deputy;
    const struct timeval soon = {.tv_usec = AGAIN_US}, later = {.tv_sec = REJOIN_S};
    void *lines = NULL;
    (void)none, (void)what;
    far_lines_free(keeper->far);
    if (deputy->is_joining)
        deputy->is_joining = pthread_tryjoin_np(deputy->joiner, &lines) != 0;
    else
        deputy->is_joining = pthread_create(&deputy->joiner, NULL, join_group, keeper) == 0;
    serve_lines(keeper, lines);
    if (lines == NULL)
        CHECK(evtimer_add(deputy->rejoin, deputy->is_joining ? &soon : &later) == 0);
}

void keeper_deputy_meet_nodes(struct keeper *keeper)
{
    struct far_lines *lines = join_group(keeper);
    side_loop_enter(keeper->deputy.loop);
    serve_lines(keeper, lines);
    side_loop_leave(keeper->deputy.loop);
}

// --- its life ------------------------------------------------------------------------------------

void keeper_deputy_tick(struct keeper *keeper)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    const struct itimerspec times = {.it_value.tv_sec = WATCHDOG_S, .it_interval.tv_sec = 1};
    pthread_mutex_lock(&deputy->lock);
    deputy->view.tick_ms = clock_now_ms(CLOCK_MONOTONIC);
    pthread_mutex_unlock(&deputy->lock);
    CHECK(timerfd_settime(deputy->watchdog, 0, &times, NULL) == 0);
}

int keeper_deputy_begin(struct keeper *keeper, const char *path)
{
    struct keeper_deputy *deputy = &keeper->deputy;
    *deputy = (struct keeper_deputy){
        .loop = side_loop_start(),
        .bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
        .watchdog = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK),
        .lock = PTHREAD_MUTEX_INITIALIZER};
    struct event_base *base = side_loop_get_base(deputy->loop);
    const struct control_socket_config config = {base,   path,       handle,
                                                 keeper, hear_leave, deputy->loop};
    watch(keeper->base, deputy->bell, take_commands, keeper);
    side_loop_enter(deputy->loop);
    watch(base, deputy->watchdog, on_watchdog, keeper);
    deputy->again = evtimer_new(base, offer_again, keeper);
    deputy->rejoin = evtimer_new(base, rejoin, keeper);
    CHECK(deputy->again != NULL && deputy->rejoin != NULL);
    keeper_deputy_tick(keeper);
    keeper_deputy_publish(keeper);
    int error = control_socket_open(&config, &keeper->control);
    side_loop_leave(deputy->loop);
    return error;
}

void keeper_deputy_end(struct keeper *keeper)
{
    side_loop_stop(keeper->deputy.loop);
    far_lines_free(keeper->far);
    control_socket_close(keeper->control);
}
