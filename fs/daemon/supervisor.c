// SPDX-License-Identifier: Apache-2.0
// One thread and one poll loop. It does not poll /dev/fuse while a worker serves the mount, because
// each request would wake it.
#include "fs/daemon/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/local_socket.h"
#include "base/log.h"
#include "base/sanitizer.h"
#include "base/text.h"
#include "fs/daemon/supervisor_restart.h"
#include "fs/fuse/fuse_standby.h"
#include "fs/fuse/fuse_state.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/mount_options.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/startup.h"
#include "fs/protocol/supervisor_link.h"

enum {
    PATROL_MS = 100,        // while there is no worker
    WORKER_CHECK_MS = 1000, // while there is one
    INVALIDATE_AFTER_MS = 50,
    STEADY_MS = 1000, // a worker that served so long resets the back-off
    BACK_OFF_MS_MIN = 100,
    BACK_OFF_MS_MAX = 5000,
    FIRST_ATTEMPTS_MAX = 5, // to make the mount
    DEPOT_MS_MAX = 3000,
    DEPOT_BYTES = 8 << 20, // a front end takes about 1 KiB of it
};

struct supervisor {
    const struct supervisor_config *config;
    struct log *log;
    struct fuse_state_map map;
    struct fuse_standby standby; // its channel is -1 until the mount is made
    int parent, signals, listener;
    int link;                                // to the worker; -1 once all its threads are gone
    pid_t guard, worker, unmounter, cleaner; // 0: there is none
    int exit_code;                           // of the last guard
    bool was_live;                           // some worker has served this mount
    bool is_served;                          // a worker has the channel
    bool has_taken;                          // this incarnation's worker has had it
    bool has_stuck_thread;                   // it has exited but for one thread
    bool needs_invalidation;
    bool is_ending, is_unmounted;
    bool stops_trying; // to make the mount
    unsigned failure_count;
    uint64_t live_since_ms, unserved_since_ms, start_at_ms, patrol_at_ms;
    char join_failure[256];   // the state's, as of the end of the last guard
    char published_wait[400]; // the content of the SUPERVISOR_WAIT_SUFFIX file; "": there is none
    // `lunfs restart`
    int client;
    bool has_request, wants_exec;
    int depot[2];           // as in the handover
    uint64_t depot_used_ms; // since when front ends wait in it; 0: it is empty
};

static void close_if_open(int *descriptor)
{
    if (*descriptor >= 0)
        close(*descriptor);
    *descriptor = -1;
}

static void answer_client(struct supervisor *supervisor, const char *line)
{
    if (supervisor->client >= 0)
        dprintf(supervisor->client, "%s\n", line);
    close_if_open(&supervisor->client);
    supervisor->has_request = supervisor->wants_exec = false;
}

// --- what `lunfs nodes` says without a worker ----------------------------------------------------

void supervisor_forget_wait(const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    run_path(volume_id, SUPERVISOR_WAIT_SUFFIX, path);
    unlink(path);
}

static void describe_wait(const struct supervisor *supervisor, struct text *lines)
{
    const char *what = supervisor->has_taken && supervisor->guard != 0
                           ? "waiting for the previous worker to exit and its I/O to drain"
                           : "a new worker is starting";
    text_add(lines, "this node is %s the volume: %s\n",
             supervisor->was_live ? "rejoining" : "joining", what);
    if (supervisor->join_failure[0] != '\0')
        text_add(lines, "the last attempt failed: %s\n", supervisor->join_failure);
}

// A reader sees the old content or the new one.
static void publish_wait(struct supervisor *supervisor)
{
    const uint8_t *volume_id = supervisor->config->inherited.volume_id;
    char path[RUN_PATH_BYTES], draft[RUN_PATH_BYTES];
    TEXT(lines, sizeof(supervisor->published_wait));
    if (!supervisor->is_served && !supervisor->is_unmounted && !supervisor->is_ending)
        describe_wait(supervisor, &lines);
    if (strcmp(lines.bytes, supervisor->published_wait) == 0)
        return;
    text_copy(supervisor->published_wait, sizeof(supervisor->published_wait), lines.bytes);
    if (lines.length == 0) {
        supervisor_forget_wait(volume_id);
        return;
    }
    run_path(volume_id, SUPERVISOR_WAIT_SUFFIX, path);
    run_path(volume_id, SUPERVISOR_WAIT_SUFFIX ".new", draft);
    const struct draft_content content = {lines.bytes, lines.length, 0600, draft,
                                          .is_volatile = true};
    draft_replace(AT_FDCWD, path, &content);
}

// --- children ------------------------------------------------------------------------------------

// The child keeps the state and nothing else of the supervisor's, unless it `needs_channel`.
static pid_t fork_child(struct supervisor *supervisor, const char *name, bool needs_channel)
{
    pid_t parent = getpid(), child = fork();
    if (child < 0)
        log_error(supervisor->log, 0, "cannot start %s: %s", name, strerror(errno));
    if (child != 0)
        return child;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent)
        _exit(MOUNT_EXIT_SYSTEM);
    prctl(PR_SET_NAME, name);
    close(supervisor->config->inherited.run_lock);
    close_if_open(&supervisor->signals);
    close_if_open(&supervisor->listener);
    close_if_open(&supervisor->client);
    close_if_open(&supervisor->link);
    if (!needs_channel)
        close_if_open(&supervisor->standby.channel);
    return 0;
}

// A reservation command of the previous incarnation may still be on its way to the LUN, and would
// replace the key of the next one. Its process holds this lock. -EAGAIN then.
static int lock_incarnation(const struct supervisor *supervisor)
{
    char path[RUN_PATH_BYTES];
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_len = 1};
    run_path(supervisor->config->inherited.volume_id, ".lock", path);
    int descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (descriptor < 0 || fcntl(descriptor, F_OFD_SETLK, &lock) == 0)
        return descriptor < 0 ? -errno : descriptor;
    close(descriptor);
    return -EAGAIN;
}

static void adopt_remount(const struct supervisor *supervisor)
{
    const struct fuse_state *state = supervisor->map.state;
    struct mount_options *options = supervisor->config->options;
    uint32_t atime = state->atime;
    if (!state->has_remounted || atime > MOUNT_STRICTATIME)
        return;
    options->atime = (enum mount_atime)atime;
    options->mount_flags = state->mount_flags;
    options->is_read_only = (options->mount_flags & MS_RDONLY) != 0;
}

static _Noreturn void become_guard(struct supervisor *supervisor, int socket, int lock)
{
    const struct supervisor_config *config = supervisor->config;
    struct supervision supervision = {&supervisor->map, socket, supervisor->was_live,
                                      supervisor->depot[0], supervisor->depot[1]};
    int exit_code = config->run_guard(config->context, &supervision, supervisor->parent, lock);
    fflush(NULL);
    sanitizer_check_leaks();
    _exit(exit_code);
}

static void start_incarnation(struct supervisor *supervisor)
{
    int ends[2];
    CLEANUP_CLOSE int lock = lock_incarnation(supervisor);
    supervisor->start_at_ms =
        clock_now_ms(CLOCK_BOOTTIME) + (lock == -EAGAIN ? PATROL_MS / 10 : BACK_OFF_MS_MAX);
    if (lock < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return;
    supervisor->link = ends[0];
    supervisor->has_taken = false;
    supervisor->live_since_ms = 0;
    pid_t guard = fork_child(supervisor, "lunfsd-guard", false);
    if (guard == 0)
        become_guard(supervisor, ends[1], lock);
    close(ends[1]);
    if (guard < 0)
        return;
    supervisor->guard = guard;
}

static void start_unmount(struct supervisor *supervisor)
{
    const char *directory = supervisor->config->directory;
    bool was_busy;
    if (supervisor->unmounter != 0 || !fuse_mount_is_lunfs(directory, NULL, 0))
        return;
    pid_t child = fork_child(supervisor, "lunfsd-umount", false);
    if (child == 0)
        _exit(fuse_mount_detach(directory, &was_busy) == 0 ? 0 : 1);
    supervisor->unmounter = child > 0 ? child : 0;
}

// Other nodes may change what the kernel has cached from now on.
static void start_invalidation(struct supervisor *supervisor)
{
    supervisor->needs_invalidation = false;
    pid_t child = fork_child(supervisor, "lunfsd-cache", true);
    if (child == 0) {
        fuse_standby_invalidate(&supervisor->standby);
        _exit(0);
    }
    supervisor->cleaner = child > 0 ? child : 0;
}

// --- the worker ----------------------------------------------------------------------------------

static void stand_in(struct supervisor *supervisor, bool is_final)
{
    if (supervisor->is_served) {
        supervisor->is_served = false;
        supervisor->unserved_since_ms = clock_now_ms(CLOCK_BOOTTIME);
        supervisor->needs_invalidation = true;
    }
    supervisor->standby.is_worker_leaving = false;
    if (supervisor->has_taken)
        fuse_standby_begin(&supervisor->standby, is_final);
}

static void note_taken(struct supervisor *supervisor, pid_t worker)
{
    supervisor->worker = worker;
    supervisor->is_served = supervisor->has_taken = true;
    supervisor->standby.is_failing = supervisor->needs_invalidation = false;
}

// A worker whose guard was told to end must not go live: that guard would unmount the volume.
static void give_channel(struct supervisor *supervisor, pid_t worker)
{
    struct supervisor_message answer = {.type = SUPERVISOR_CHANNEL};
    bool gives = !supervisor->is_ending && !supervisor->wants_exec && !supervisor->has_taken;
    if (gives) {
        fuse_standby_end(&supervisor->standby);
        note_taken(supervisor, worker);
    }
    supervisor_link_send(supervisor->link, &answer, gives ? supervisor->standby.channel : -1);
}

static void note_live(struct supervisor *supervisor)
{
    supervisor->live_since_ms = clock_now_ms(CLOCK_BOOTTIME);
    supervisor->join_failure[0] = '\0';
    if (supervisor->was_live)
        log_notice(
            supervisor->log, "the mount is available again after %llu ms",
            (unsigned long long)(clock_now_ms(CLOCK_BOOTTIME) - supervisor->unserved_since_ms));
    else
        startup_notify_systemd("READY=1");
    supervisor->was_live = true;
    if (supervisor->has_request && !supervisor->wants_exec)
        answer_client(supervisor, SUPERVISOR_RESTARTED);
}

static void take_message(struct supervisor *supervisor, const struct supervisor_message *message,
                         int *descriptor)
{
    if (message->type == SUPERVISOR_MOUNTED && supervisor->standby.channel < 0) {
        supervisor->standby.channel = *descriptor;
        *descriptor = -1;
        note_taken(supervisor, message->pid);
    } else if (message->type == SUPERVISOR_TAKE) {
        give_channel(supervisor, message->pid);
    } else if (message->type == SUPERVISOR_LIVE) {
        note_live(supervisor);
    } else if (message->type == SUPERVISOR_RELEASED) {
        stand_in(supervisor, true);
        supervisor->standby.is_failing = message->is_overdue != 0;
        supervisor->standby.is_worker_leaving = true;
    } else if (message->type == SUPERVISOR_REFUSED) {
        answer_client(supervisor, message->text);
    }
}

static void hear_worker(struct supervisor *supervisor)
{
    struct supervisor_message message;
    int descriptor, got;
    while ((got = supervisor_link_receive(supervisor->link, false, &message, &descriptor)) > 0) {
        take_message(supervisor, &message, &descriptor);
        close_if_open(&descriptor);
    }
    if (got == 0 || got == -ECONNRESET) // it left a message unread: the end of file follows
        return;
    close_if_open(&supervisor->link);
    supervisor->worker = 0;
    supervisor->has_stuck_thread = supervisor->standby.is_worker_stuck = false;
    stand_in(supervisor, true);
}

static bool is_zombie(pid_t process)
{
    char path[32], line[256] = "";
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)process);
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0 || read(file, line, sizeof(line) - 1) <= 0)
        return false;
    const char *name_end = strrchr(line, ')');
    return name_end != NULL && strncmp(name_end, ") Z", 3) == 0;
}

// A killed worker's link stays open while one of its threads is stuck in the kernel, on the LUN or
// on a page whose request is unanswered. Its main thread is then a zombie. When a second check
// still finds that, the other threads have had time to exit, and the supervisor takes over.
static void check_worker(struct supervisor *supervisor)
{
    if (supervisor->worker == 0 || supervisor->standby.is_worker_stuck ||
        !is_zombie(supervisor->worker))
        return;
    if (supervisor->has_stuck_thread) {
        supervisor->standby.is_worker_stuck = true;
        stand_in(supervisor, false);
    }
    supervisor->has_stuck_thread = true;
}

// Does nothing once the mount was reported as live. A worker that died after mount(2) but before
// it served has left that mount in the way, so there is no further attempt then.
static void judge_first_attempt(struct supervisor *supervisor)
{
    struct startup_report report = {.exit_code = STARTUP_WAITING};
    bool is_unreported = supervisor->exit_code == STARTUP_TRY_AGAIN;
    if (is_unreported)
        supervisor->exit_code = MOUNT_EXIT_FAILURE;
    if (is_unreported && supervisor->standby.channel < 0 && !supervisor->is_ending &&
        supervisor->failure_count < FIRST_ATTEMPTS_MAX) {
        snprintf(report.sentence, sizeof(report.sentence), "trying again: %.230s",
                 supervisor->join_failure);
        log_notice(supervisor->log, "%s", report.sentence);
        startup_forward_waiting(supervisor->parent, &report);
        return;
    }
    if (is_unreported)
        startup_send(supervisor->parent, supervisor->was_live ? MOUNT_EXIT_OK : MOUNT_EXIT_FAILURE,
                     "%s", supervisor->join_failure);
    close_if_open(&supervisor->parent);
    supervisor->stops_trying = true;
}

static void guard_ended(struct supervisor *supervisor, int status)
{
    bool was_steady = supervisor->live_since_ms != 0 &&
                      (supervisor->wants_exec ||
                       clock_now_ms(CLOCK_BOOTTIME) >= supervisor->live_since_ms + STEADY_MS);
    char *failure = supervisor->map.state->join_failure;
    snprintf(supervisor->join_failure, sizeof(supervisor->join_failure), "%.*s",
             (int)sizeof(supervisor->join_failure) - 1, failure);
    failure[0] = '\0';
    supervisor->guard = 0;
    supervisor->exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : MOUNT_EXIT_FAILURE;
    if (WIFSIGNALED(status))
        log_error(supervisor->log, 0, "the guard was killed by signal %d", WTERMSIG(status));
    supervisor->failure_count = was_steady ? 0 : supervisor->failure_count + 1;
    uint64_t wait_ms = supervisor->failure_count > 1 ? BACK_OFF_MS_MIN : 0;
    for (unsigned i = 2; i < supervisor->failure_count && wait_ms < BACK_OFF_MS_MAX; i++)
        wait_ms *= 2;
    supervisor->start_at_ms =
        clock_now_ms(CLOCK_BOOTTIME) + (wait_ms < BACK_OFF_MS_MAX ? wait_ms : BACK_OFF_MS_MAX);
    judge_first_attempt(supervisor);
    // A killed guard has proved nothing, and a new one must not keep its watchdog from firing.
    if (WIFSIGNALED(status) && supervisor->config->options->watchdog[0] != '\0')
        supervisor->start_at_ms += 2 * (uint64_t)supervisor->config->options->lease_ms;
    if (supervisor->has_request && !supervisor->wants_exec)
        answer_client(supervisor, "the new daemon could not join; it keeps trying (see the log)");
}

// --- signals and `lunfs restart` -----------------------------------------------------------------

// The guard of a live mount unmounts it; any other guard kills its worker.
static void end_on_request(struct supervisor *supervisor)
{
    supervisor->is_ending = true;
    if (supervisor->guard != 0)
        kill(supervisor->guard, SIGTERM);
    if (supervisor->was_live && (!supervisor->is_served || supervisor->live_since_ms == 0))
        start_unmount(supervisor);
}

static void reap(struct supervisor *supervisor)
{
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == supervisor->guard)
            guard_ended(supervisor, status);
        else if (pid == supervisor->unmounter)
            supervisor->unmounter = 0;
        else if (pid == supervisor->cleaner)
            supervisor->cleaner = 0;
    }
}

static void hear_signals(struct supervisor *supervisor)
{
    struct signalfd_siginfo signal;
    while (read(supervisor->signals, &signal, sizeof(signal)) == (ssize_t)sizeof(signal)) {
        if (signal.ssi_signo == SIGCHLD)
            reap(supervisor);
        else
            end_on_request(supervisor);
    }
}

static void accept_client(struct supervisor *supervisor)
{
    static const char busy[] = "another restart of this mount is in progress\n";
    CLEANUP_CLOSE int client =
        accept4(supervisor->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (client < 0 || !local_socket_is_root(client))
        return;
    if (supervisor->client >= 0) {
        send(client, busy, sizeof(busy) - 1, MSG_NOSIGNAL);
        return;
    }
    supervisor->client = client;
    client = -1;
}

// A node that is still trying to join has nothing to hand over, so its guard is simply ended.
static void hear_client(struct supervisor *supervisor)
{
    char request = 0;
    TEXT(why, 512);
    if (read(supervisor->client, &request, 1) != 1) {
        close_if_open(&supervisor->client);
        return;
    }
    if (!supervisor->was_live || supervisor->is_ending)
        text_add(&why, "the volume is being %s", supervisor->was_live ? "unmounted" : "mounted");
    bool can_hold;
    if (why.length > 0 || !supervisor_restart_is_possible(
                              supervisor->config, supervisor->map.descriptor, &can_hold, &why)) {
        answer_client(supervisor, why.bytes);
        return;
    }
    struct supervisor_message message = {.type = SUPERVISOR_RESTART,
                                         .is_forced = request == SUPERVISOR_REQUEST_FORCED[0],
                                         .can_hold = can_hold};
    supervisor->has_request = supervisor->wants_exec = true;
    if (supervisor->is_served)
        supervisor_link_send(supervisor->link, &message, -1);
    else if (supervisor->guard != 0 && !supervisor->has_taken)
        kill(supervisor->guard, SIGTERM);
}

static void execute(struct supervisor *supervisor)
{
    struct supervisor_handover handover = supervisor->config->inherited;
    TEXT(why, 512);
    handover.version = SUPERVISOR_HANDOVER_VERSION;
    handover.channel = supervisor->standby.channel;
    handover.state = supervisor->map.descriptor;
    handover.client = supervisor->client;
    memcpy(handover.depot, supervisor->depot, sizeof(handover.depot));
    log_notice(supervisor->log, "restarting with %s", supervisor->config->program);
    int result = supervisor_restart(supervisor->config, &handover);
    text_add(&why, "cannot execute %s: %s; the previous daemon continues",
             supervisor->config->program, strerror(-result));
    log_error(supervisor->log, 0, "%s", why.bytes);
    answer_client(supervisor, why.bytes);
}

// --- the loop ------------------------------------------------------------------------------------

static bool stands_in(const struct supervisor *supervisor)
{
    return supervisor->standby.channel >= 0 && !supervisor->is_served && !supervisor->is_unmounted;
}

static void hear_kernel(struct supervisor *supervisor)
{
    if (fuse_standby_read(&supervisor->standby, clock_now_ms(CLOCK_BOOTTIME)))
        return;
    supervisor->is_unmounted = true;
    if (supervisor->guard != 0 && !supervisor->has_taken)
        kill(supervisor->guard, SIGTERM);
}

// QEMU blocks its main loop while it waits for a reply, so front ends do not wait long for the next
// worker. Reading a message without its descriptors closes them.
static void patrol_depot(struct supervisor *supervisor, uint64_t now)
{
    char byte;
    if (poll(&(struct pollfd){.fd = supervisor->depot[1], .events = POLLIN}, 1, 0) <= 0)
        supervisor->depot_used_ms = 0;
    else if (supervisor->depot_used_ms == 0)
        supervisor->depot_used_ms = now;
    if (supervisor->depot_used_ms == 0 || now < supervisor->depot_used_ms + DEPOT_MS_MAX)
        return;
    while (recv(supervisor->depot[1], &byte, 1, MSG_DONTWAIT) > 0) {
    }
}

static void patrol(struct supervisor *supervisor)
{
    uint32_t patience_ms = supervisor->config->options->stall_timeout_ms;
    uint64_t now = clock_now_ms(CLOCK_BOOTTIME), waited_ms = now - supervisor->unserved_since_ms;
    if (stands_in(supervisor) && supervisor->needs_invalidation && supervisor->cleaner == 0 &&
        waited_ms >= INVALIDATE_AFTER_MS && !supervisor->is_ending)
        start_invalidation(supervisor);
    if (now < supervisor->patrol_at_ms)
        return;
    supervisor->patrol_at_ms = now + PATROL_MS;
    check_worker(supervisor);
    patrol_depot(supervisor, now);
    if (!stands_in(supervisor))
        return;
    waited_ms = clock_now_ms(CLOCK_BOOTTIME) - supervisor->unserved_since_ms;
    if (!supervisor->standby.is_failing && patience_ms != 0 && waited_ms >= patience_ms) {
        log_error(supervisor->log, ERROR_REJOIN_OVERDUE,
                  "this node has not rejoined within %u s (stall-timeout): requests fail with EIO "
                  "until it does",
                  patience_ms / 1000);
        supervisor->standby.is_failing = true;
    }
    supervisor->standby.is_failing |= supervisor->is_ending;
    fuse_standby_patrol(&supervisor->standby, now);
}

static bool is_between_incarnations(const struct supervisor *supervisor)
{
    return supervisor->guard == 0 && supervisor->link < 0;
}

static int wait_ms(const struct supervisor *supervisor)
{
    uint64_t now = clock_now_ms(CLOCK_BOOTTIME);
    if (is_between_incarnations(supervisor) && supervisor->start_at_ms > now &&
        supervisor->start_at_ms < now + PATROL_MS)
        return (int)(supervisor->start_at_ms - now);
    return supervisor->is_served && !supervisor->has_stuck_thread ? WORKER_CHECK_MS : PATROL_MS;
}

static void wait_for_news(struct supervisor *supervisor)
{
    struct pollfd news[] = {
        {.fd = supervisor->link, .events = POLLIN},
        {.fd = supervisor->signals, .events = POLLIN},
        {.fd = stands_in(supervisor) ? supervisor->standby.channel : -1, .events = POLLIN},
        {.fd = supervisor->listener, .events = POLLIN},
        {.fd = supervisor->has_request ? -1 : supervisor->client, .events = POLLIN},
    };
    if (poll(news, sizeof(news) / sizeof(news[0]), wait_ms(supervisor)) <= 0)
        return;
    if (news[0].revents != 0)
        hear_worker(supervisor);
    if (news[1].revents != 0)
        hear_signals(supervisor);
    if (news[2].revents != 0 && stands_in(supervisor))
        hear_kernel(supervisor);
    if (news[3].revents != 0)
        accept_client(supervisor);
    if (news[4].revents != 0 && supervisor->client >= 0)
        hear_client(supervisor);
}

// False when nothing is left to do.
static bool continue_after_incarnation(struct supervisor *supervisor)
{
    if (stands_in(supervisor))
        hear_kernel(supervisor);
    if (supervisor->stops_trying && !supervisor->was_live)
        return false;
    if (supervisor->is_ending || supervisor->is_unmounted) {
        // The umount that waits for us may be followed by a mount, or by fsck.
        CLEANUP_CLOSE int lock = lock_incarnation(supervisor);
        return supervisor->unmounter != 0 || supervisor->cleaner != 0 || lock == -EAGAIN;
    }
    adopt_remount(supervisor);
    if (supervisor->wants_exec)
        execute(supervisor);
    if (clock_now_ms(CLOCK_BOOTTIME) >= supervisor->start_at_ms)
        start_incarnation(supervisor);
    return true;
}

// With the default buffer it holds 278 front ends. Only root may exceed net.core.wmem_max.
static void enlarge_depot(int entrance)
{
    int bytes = DEPOT_BYTES;
    if (setsockopt(entrance, SOL_SOCKET, SO_SNDBUFFORCE, &bytes, sizeof(bytes)) != 0)
        setsockopt(entrance, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
}

static int prepare(struct supervisor *supervisor, const char *socket_path)
{
    const struct supervisor_handover *inherited = &supervisor->config->inherited;
    supervisor->signals = startup_open_signals();
    if (supervisor->signals < 0)
        return supervisor->signals;
    memcpy(supervisor->depot, inherited->depot, sizeof(supervisor->depot));
    if (supervisor->depot[0] < 0 &&
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, supervisor->depot) != 0)
        return -errno;
    enlarge_depot(supervisor->depot[0]);
    supervisor->listener = local_socket_listen(socket_path, 4);
    if (supervisor->listener < 0)
        log_warning(supervisor->log, "`lunfs restart` will not work: %s: %s", socket_path,
                    strerror(-supervisor->listener));
    int result = run_lock_add_to_index(inherited->volume_id);
    if (result != 0)
        log_warning(supervisor->log, "cannot add the volume to %s: %s", RUN_INDEX_DIRECTORY,
                    strerror(-result));
    mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT); // the guard reports a failure
    if (!supervisor->config->options->debug)          // the state holds users' data
        prctl(PR_SET_DUMPABLE, 0);
    return inherited->state >= 0 ? fuse_state_open(&supervisor->map, inherited->state)
                                 : fuse_state_create(&supervisor->map);
}

int supervisor_run(const struct supervisor_config *config)
{
    char socket_path[RUN_PATH_BYTES];
    bool is_successor = config->inherited.channel >= 0;
    struct supervisor supervisor = {
        .config = config,
        .log = config->log,
        .standby = {.map = &supervisor.map,
                    .channel = config->inherited.channel,
                    .keeps_names = config->options->keep_names},
        .parent = config->parent_descriptor,
        .link = -1,
        .client = config->inherited.client,
        .has_request = config->inherited.client >= 0,
        .was_live = is_successor,
        .needs_invalidation = is_successor,
        .unserved_since_ms = clock_now_ms(CLOCK_BOOTTIME),
    };
    run_path(config->inherited.volume_id, SUPERVISOR_SOCKET_SUFFIX, socket_path);
    int result = prepare(&supervisor, socket_path);
    if (result != 0) {
        log_error(config->log, 0, "the supervisor cannot start: %s", strerror(-result));
        startup_send(supervisor.parent, MOUNT_EXIT_SYSTEM, "the supervisor cannot start: %s",
                     strerror(-result));
        return MOUNT_EXIT_SYSTEM;
    }
    while (!is_between_incarnations(&supervisor) || continue_after_incarnation(&supervisor)) {
        publish_wait(&supervisor);
        wait_for_news(&supervisor);
        patrol(&supervisor);
    }
    answer_client(&supervisor, "the volume was unmounted");
    unlink(socket_path);
    supervisor_forget_wait(config->inherited.volume_id);
    fuse_state_close(&supervisor.map);
    return supervisor.exit_code;
}
