// SPDX-License-Identifier: Apache-2.0
// lunfsd: one mounted volume on one node.
//
//     lunfsd [-f] [-o OPTIONS] DEVICE|UUID=|LABEL= DIRECTORY
//
// Checks what can be checked before anything is forked, takes the volume's run lock, goes to the
// background (-f: stays), and becomes the supervisor, which starts a guard and a worker for each
// incarnation; with `norejoin` it becomes the guard itself. Without -f it returns when
// the mount is live or has failed, with the exit codes of mount(8).
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/cli.h"
#include "base/cli/value.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/text.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/daemon/lun_holder.h"
#include "fs/daemon/supervisor.h"
#include "fs/daemon/supervisor_restart.h"
#include "fs/daemon/sync_listener.h"
#include "fs/daemon/worker.h"
#include "fs/fuse/fuse_state.h"
#include "fs/guard/guard.h"
#include "fs/probe/fence_outlook.h"
#include "fs/probe/lun_stack.h"
#include "fs/probe/volume_probe.h"
#include "fs/protocol/binds/bind_mounts.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/log_daemon.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/startup.h"
#include "fs/protocol/supervisor_link.h"

enum { SILENT_PATIENCE_MS = 2000, LEAVE_PATIENCE_MS = 30000, RELEASE_PATIENCE_MS = 3000 };

struct invocation {
    struct mount_options options;
    bool foreground;
    bool has_netdev;          // among the options
    const char *what, *where; // as given
    char *device, *directory; // absolute
    dev_t device_number;      // by which a renamed device is found; 0: it is a file
    struct geometry geometry;
    struct device_stack stack;
    int handover; // of -R, from the supervisor that executed this program; else -1
    struct supervisor_handover inherited;
    struct log_daemon *log;
};

static int fail(int exit_code, const char *format, ...) __attribute__((format(printf, 2, 3)));

static int fail(int exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("lunfsd: ", stderr);
    escape_vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return exit_code;
}

// --- arguments and what can be known at once -------------------------------------------------

enum { OPTION_LIST = 1 };

static const struct cli_option own_options[] = {
    {.name = "foreground",
     .letters = "f",
     .help = "Stay in the foreground and log to standard error",
     .details = "For service managers (Type=notify) and tests."},
    {.name = "options",
     .letters = "o",
     .value = "OPTIONS",
     .help = "Comma-separated mount options, as in mount.lunfs(8)",
     .id = OPTION_LIST,
     .repeats = true},
    {.letters = "R", .value = "DESCRIPTOR", .help = "Take over a running mount", .is_hidden = true},
    {0},
};

static const struct cli_program command_line = {
    .root =
        {
            .name = "lunfsd",
            .operands = "DEVICE DIRECTORY",
            .summary = "Serve a lunfs volume on this node",
            .notes =
                "Usually started by mount -t lunfs. DEVICE may also be UUID=UUID or LABEL=LABEL.\n"
                "Exit status: 0 success, 1 usage error, 2 system error, 32 the mount failed.\n"
                "Error codes (LUNFS-nnnn) are explained in reference/error-codes.md in the manual.",
            .examples = "lunfsd /dev/mapper/san1 /vm\n"
                        "lunfsd -f -o local,debug LABEL=images /vm\n",
            .options = {own_options},
        },
    .usage_exit_code = MOUNT_EXIT_USAGE,
};

// A path that stays true after chdir, and that people know again: links are followed only if need
// be.
static char *absolute_path(const char *path)
{
    return path[0] == '/' ? strdup(path) : realpath(path, NULL);
}

static int take_call(const struct cli_call *call, struct invocation *invocation)
{
    static const struct value_rule descriptor = {
        .name = "descriptor", .example = "3", .max = INT_MAX};
    uint64_t handover;
    TEXT(why, 512);
    mount_options_init(&invocation->options);
    for (int i = 0; i < call->given_count; i++) {
        if (call->given[i].option->id != OPTION_LIST)
            continue;
        if (!mount_options_parse(&invocation->options, call->given[i].value, &why))
            return fail(MOUNT_EXIT_USAGE, "%s", why.bytes);
        invocation->has_netdev |= mount_has_option(call->given[i].value, "_netdev");
    }
    if (!mount_options_verify(&invocation->options, &why))
        return fail(MOUNT_EXIT_USAGE, "%s", why.bytes);
    if (cli_has(call, "R")) {
        if (!value_parse_number(cli_value(call, "R"), &descriptor, &handover, &why))
            return cli_refuse(call, "%s", why.bytes);
        invocation->handover = (int)handover;
    }
    invocation->foreground = cli_has(call, "foreground");
    invocation->what = call->operands[0];
    invocation->where = call->operands[1];
    return MOUNT_EXIT_OK;
}

static int resolve(struct invocation *invocation)
{
    char device[PATH_MAX];
    TEXT(why, 512);
    if (geteuid() != 0)
        return fail(MOUNT_EXIT_USAGE, "only root can mount a lunfs volume");
    if (!volume_find(invocation->what, device, &why))
        return fail(MOUNT_EXIT_FAILURE, "%s", why.bytes);
    invocation->device = absolute_path(device);
    if (invocation->device == NULL)
        return fail(MOUNT_EXIT_FAILURE, "%s: %s", device, strerror(errno));
    invocation->directory = realpath(invocation->where, NULL);
    if (invocation->directory == NULL)
        return fail(
            MOUNT_EXIT_FAILURE, "%s: %s%s", invocation->where, strerror(errno),
            errno == ENOTCONN
                ? " (the daemon of an earlier mount has stopped: unmount the directory first)"
                : "");
    return MOUNT_EXIT_OK;
}

static int check(struct invocation *invocation)
{
    struct stat found;
    if (stat(invocation->directory, &found) != 0)
        return fail(MOUNT_EXIT_FAILURE, "%s: %s", invocation->directory, strerror(errno));
    if (!S_ISDIR(found.st_mode))
        return fail(MOUNT_EXIT_FAILURE, "%s is not a directory", invocation->directory);
    int result = volume_probe(invocation->device, &invocation->geometry);
    TEXT(code, 16);
    error_add_code(&code, result);
    if (result != 0)
        return fail(MOUNT_EXIT_FAILURE, "%s%s: %s", code.bytes, invocation->device,
                    volume_probe_error_text(result));
    bool was_cut_off = (invocation->geometry.state & SUPERBLOCK_STATE_NEEDS_FSCK) != 0;
    if (was_cut_off && !invocation->options.no_recovery)
        return fail(MOUNT_EXIT_FAILURE, "LUNFS-%04d: %s: %s: a repair was interrupted",
                    ERROR_VOLUME_NEEDS_FSCK, invocation->device,
                    error_text(-ERROR_VOLUME_NEEDS_FSCK));
    if ((invocation->geometry.state & SUPERBLOCK_STATE_DAMAGED) != 0)
        fail(0,
             "LUNFS-%04d: %s: warning: damage was found on this volume: unmount it on all hosts "
             "and run fsck.lunfs",
             ERROR_VOLUME_NEEDS_FSCK, invocation->device);
    return MOUNT_EXIT_OK;
}

// Asking device-mapper takes rights that the worker does not have. A volume that is mounted
// continues on any stack, because its VMs would stop otherwise (rule 143).
static bool measure_device(struct invocation *invocation, bool is_mounted, struct text *why)
{
    int is_read_only = 0;
    TEXT(warning, 512);
    CLEANUP_CLOSE int descriptor = open(invocation->device, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0)
        text_add(why, "%s", strerror(errno));
    else if (ioctl(descriptor, BLKROGET, &is_read_only) == 0 && is_read_only &&
             !invocation->options.no_recovery)
        text_add(why, "the device is read-only, and even a read-only mount writes a heartbeat: "
                      "make it writable, or mount with -o ro,norecovery");
    if (why->length > 0)
        return false;
    const struct device_stack *stack = &invocation->stack;
    invocation->stack = device_stack_read(descriptor);
    if (!is_mounted && fence_outlook_refuses(stack, &invocation->options, why))
        return false;
    if (fence_outlook_warns(descriptor, stack, &invocation->options, &warning))
        fail(0, "%s (%s; %s): warning: %s", invocation->device, stack->layers, stack->limits,
             warning.bytes);
    return true;
}

static int measure(struct invocation *invocation)
{
    TEXT(why, 512);
    return measure_device(invocation, false, &why)
               ? MOUNT_EXIT_OK
               : fail(MOUNT_EXIT_FAILURE, "%s: %s", invocation->device, why.bytes);
}

static void refuse_second(const struct invocation *invocation, const struct run_lock_holder *holder)
{
    char source[PATH_MAX] = "";
    TEXT(where, PATH_MAX);
    bool is_mount = fuse_mount_is_lunfs(holder->directory, source, sizeof(source));
    if (is_mount && strcmp(source, invocation->device) != 0)
        fail(0,
             "%s has the UUID of %s, which is mounted on this node at %s: if it is a copy, give it "
             "a new UUID with lunfs uuid --new %s",
             invocation->device, source, holder->directory, invocation->device);
    else if (!is_mount && bind_mount_find_of_origin(invocation->device, holder->directory, &where))
        fail(0,
             "%s is still in use through the bind mount %s: unmount that, or mount the volume at "
             "%s again with mount(8)",
             invocation->device, where.bytes, holder->directory);
    else if (!is_mount)
        fail(0,
             "%s: an earlier mount or unmount at %s (lunfsd %d) is still in progress, and "
             "continues in the background",
             invocation->device, holder->directory, (int)holder->pid);
    else
        fail(0, "%s is already mounted on this node, at %s (lunfsd %d)", invocation->device,
             holder->directory, (int)holder->pid);
}

static void ask_for_unmount_helper(const struct invocation *invocation)
{
    int result = mount_type_ask_for_helper(invocation->device, invocation->directory,
                                           invocation->has_netdev);
    if (result != 0)
        fail(0, "warning: cannot update /run/mount/utab, so only `umount -c` waits for the volume");
}

// True if a bind mount has kept the volume's daemon, whose mount is now back in its place.
static bool has_restored_mount(const struct invocation *invocation)
{
    const char *directory = invocation->directory;
    uint8_t uuid[16];
    TEXT(where, PATH_MAX);
    if (invocation->foreground || !run_lock_find(directory, uuid) ||
        memcmp(uuid, invocation->geometry.uuid, sizeof(uuid)) != 0 ||
        fuse_mount_is_lunfs(directory, NULL, 0) ||
        !bind_mount_find_of_origin(invocation->device, directory, &where))
        return false;
    int result = bind_mount_restore_origin(uuid, invocation->device, directory,
                                           mount_options_kernel_flags(&invocation->options));
    if (result == 0) {
        ask_for_unmount_helper(invocation);
        fail(0, "%s keeps its daemon and its earlier options, because of the bind mount %s",
             directory, where.bytes);
    } else if (result != -ENOTCONN) {
        fail(0, "cannot mount %s beside the bind mount %s: %s", directory, where.bytes,
             strerror(-result));
    }
    return result == 0;
}

// The descriptor of the volume's run lock, or minus an exit code.
static int take_run_lock(const struct invocation *invocation)
{
    struct run_lock_holder holder;
    const uint8_t *uuid = invocation->geometry.uuid;
    int lock = run_lock_take(uuid, invocation->directory, SILENT_PATIENCE_MS, &holder);
    if (lock == -EBUSY && !fuse_mount_is_lunfs(holder.directory, NULL, 0)) {
        fail(0,
             "waiting for another mount or unmount of this volume on this host; 'lunfs nodes %s' "
             "shows what a mount is waiting for",
             holder.directory);
        lock = run_lock_take(uuid, invocation->directory, LEAVE_PATIENCE_MS, &holder);
    }
    if (lock == -EBUSY)
        refuse_second(invocation, &holder);
    else if (lock < 0)
        fail(0, "%s: %s", RUN_DIRECTORY, strerror(-lock));
    return lock < 0 ? -MOUNT_EXIT_FAILURE : lock;
}

// --- becoming a daemon -----------------------------------------------------------------------

// The daemon serves memory reclaim: nothing of it may be paged out, killed for memory, or wait for
// I/O through itself. All of it is inherited by worker, guard and their threads (rule 35).
// A container may not allow either, and that is for whoever made it to know: one line.
static void prepare_for_reclaim(struct log *log)
{
    CLEANUP_CLOSE int score = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    bool is_spared = score >= 0 && write(score, "-1000", 5) == 5;
    bool is_flusher = prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0) == 0;
    if (!is_spared || !is_flusher)
        log_notice(
            log,
            "not permitted to set %s%s%s: this mount may stall or be killed when memory is low",
            is_spared ? "" : "oom_score_adj", is_spared || is_flusher ? "" : ", ",
            is_flusher ? "" : "PR_SET_IO_FLUSHER");
}

// Waits for the report and passes it on to the user.
static int wait_for_report(int descriptor)
{
    struct startup_report report;
    do {
        if (!startup_receive(descriptor, &report))
            return fail(MOUNT_EXIT_FAILURE,
                        "the daemon exited before the volume was mounted (see the log)");
        if (report.exit_code == STARTUP_WAITING)
            fail(0, "%s", report.sentence);
    } while (report.exit_code == STARTUP_WAITING);
    if (report.exit_code == MOUNT_EXIT_OK)
        return MOUNT_EXIT_OK;
    fail(0, "%s", report.sentence);
    // The pipe closes when the LUNs are free again, for an fsck that follows at once.
    poll(&(struct pollfd){.fd = descriptor}, 1, RELEASE_PATIENCE_MS);
    return report.exit_code;
}

static void detach_from_terminal(const struct mount_options *options)
{
    setsid();
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null < 0)
        return;
    dup2(null, STDIN_FILENO);
    dup2(null, STDOUT_FILENO);
    if (options->log != MOUNT_LOG_STDERR)
        dup2(null, STDERR_FILENO);
    if (null > STDERR_FILENO)
        close(null);
}

// Only in the child does it return, with the descriptor to report to; the parent waits and ends.
static int go_to_background(const struct invocation *invocation)
{
    int report[2];
    if (pipe2(report, O_CLOEXEC) != 0)
        exit(fail(MOUNT_EXIT_SYSTEM, "%s", strerror(errno)));
    pid_t child = fork();
    if (child < 0)
        exit(fail(MOUNT_EXIT_SYSTEM, "%s", strerror(errno)));
    if (child > 0) {
        close(report[1]);
        exit(wait_for_report(report[0]));
    }
    close(report[0]);
    detach_from_terminal(&invocation->options);
    return report[1];
}

// -1: the system's log.
static int open_log_target(const struct invocation *invocation)
{
    const struct mount_options *options = &invocation->options;
    if (options->log == MOUNT_LOG_FILE)
        return open(options->log_path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
    // As a service the journal itself is better than its pipe: levels and message ids.
    bool is_service = getenv("JOURNAL_STREAM") != NULL;
    if (options->log == MOUNT_LOG_STDERR ||
        (options->log == MOUNT_LOG_AUTO && invocation->foreground && !is_service))
        return fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    return -1;
}

static int guard_incarnation(const struct invocation *invocation,
                             const struct supervision *supervision, int parent, int lock)
{
    bool is_alone = invocation->options.is_local || invocation->options.no_recovery;
    struct guard_device device = {
        .path = invocation->device,
        .stack = invocation->stack,
        .format_id = invocation->inherited.format_id,
        .uuid = invocation->inherited.volume_id,
    };
    struct guard_config config = {
        .options = &invocation->options,
        .device = &device,
        .directory = invocation->directory,
        .log = invocation->log,
        .parent_descriptor = parent,
        .run_lock = lock,
        .volume_id = is_alone ? NULL : invocation->inherited.volume_id,
        .supervision = supervision,
        .worker_run = worker_run,
    };
    return guard_run(&config);
}

// The device's name may stand for another LUN by now, and its timeouts may have changed.
static bool check_again(struct invocation *invocation, struct text *why)
{
    struct geometry *found = &invocation->geometry;
    int result = volume_probe(invocation->device, found);
    if (result != 0)
        text_add(why, "%s", error_text(result));
    else if (memcmp(found->format_id, invocation->inherited.format_id, sizeof(found->format_id)) !=
                 0 ||
             memcmp(found->uuid, invocation->inherited.volume_id, sizeof(found->uuid)) != 0)
        text_add(why, "the device now holds a different volume");
    return why->length == 0 && measure_device(invocation, true, why);
}

// Until guard_run, SIGTERM ends this process, which may be waiting for the device.
static int run_guard(void *context, const struct supervision *supervision, int parent, int lock)
{
    struct invocation *invocation = context;
    static char device[PATH_MAX]; // this is a process of its own
    lun_stack_follow(invocation->device_number, invocation->device, device);
    invocation->device = device;
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    TEXT(why, 200);
    if (!supervision->is_mounted || check_again(invocation, &why))
        return guard_incarnation(invocation, supervision, parent, lock);
    struct fuse_state *state = supervision->state->state;
    snprintf(state->join_failure, sizeof(state->join_failure), "%s: %s", invocation->device,
             why.bytes);
    log_warning(log_daemon_log(invocation->log), "cannot rejoin yet: %s", state->join_failure);
    return MOUNT_EXIT_FAILURE;
}

// The path is read once: after an upgrade /proc/self/exe names the file that was replaced.
static int supervise(struct invocation *invocation, int parent)
{
    char program[PATH_MAX] = "";
    if (readlink("/proc/self/exe", program, sizeof(program) - 1) < 0)
        log_warning(log_daemon_log(invocation->log),
                    "`lunfs restart` will not work: /proc/self/exe: %s", strerror(errno));
    return supervisor_run(&(struct supervisor_config){
        .options = &invocation->options,
        .device = invocation->device,
        .device_number = invocation->device_number,
        .directory = invocation->directory,
        .program = program,
        .is_foreground = invocation->foreground,
        .log = log_daemon_log(invocation->log),
        .parent_descriptor = parent,
        .inherited = invocation->inherited,
        .run_guard = run_guard,
        .context = invocation,
    });
}

// The holder is a child of this process, so it stays through all incarnations and restarts.
static int run_holding_luns(struct invocation *invocation, int parent)
{
    struct supervisor_handover *own = &invocation->inherited;
    struct lun_holder holder = {own->holder_pid, own->holder};
    struct log *log = log_daemon_log(invocation->log);
    TEXT(why, 512);
    if (invocation->handover < 0 &&
        lun_holder_start(&holder, invocation->device, &invocation->geometry, log, &why) != 0) {
        log_error(log, 0, "not mounted: %s", why.bytes);
        startup_send(parent, MOUNT_EXIT_FAILURE, "%s", why.bytes);
        return MOUNT_EXIT_FAILURE;
    }
    own->holder_pid = holder.process;
    own->holder = holder.descriptor;
    struct sync_listener listener =
        sync_listener_start(own->volume_id, invocation->options.stall_timeout_ms, log);
    int exit_code = invocation->options.no_rejoin || invocation->options.no_recovery
                        ? guard_incarnation(invocation, NULL, parent, own->run_lock)
                        : supervise(invocation, parent);
    sync_listener_stop(&listener);
    lun_holder_stop(&holder);
    return exit_code;
}

static int run_daemon(struct invocation *invocation, int parent)
{
    const struct mount_options *options = &invocation->options;
    invocation->device_number = lun_stack_number(invocation->device);
    invocation->log =
        log_daemon_new(invocation->directory, open_log_target(invocation), options->debug);
    if (invocation->log == NULL)
        return MOUNT_EXIT_SYSTEM;
    // No working directory on its own mount, no mode bits lost, no death by a closed socket.
    if (chdir("/") != 0)
        return MOUNT_EXIT_SYSTEM;
    umask(022);
    signal(SIGPIPE, SIG_IGN);
    prepare_for_reclaim(log_daemon_log(invocation->log));
    int exit_code = run_holding_luns(invocation, parent);
    log_daemon_free(invocation->log);
    return exit_code;
}

static int serve(struct invocation *invocation, int run_lock)
{
    struct supervisor_handover *own = &invocation->inherited;
    *own = (struct supervisor_handover){.run_lock = run_lock,
                                        .channel = -1,
                                        .state = -1,
                                        .client = -1,
                                        .holder = -1,
                                        .depot = {-1, -1}};
    supervisor_forget_wait(invocation->geometry.uuid); // of a supervisor that was killed
    memcpy(own->volume_id, invocation->geometry.uuid, sizeof(own->volume_id));
    memcpy(own->format_id, invocation->geometry.format_id, sizeof(own->format_id));
    return run_daemon(invocation, invocation->foreground ? -1 : go_to_background(invocation));
}

// After `lunfs restart`. Neither path is opened: the mount has no worker, and the LUN may be
// stalled.
static int take_over(struct invocation *invocation)
{
    int result = supervisor_read_handover(invocation->handover, &invocation->inherited);
    if (result != 0)
        return fail(MOUNT_EXIT_FAILURE, "%s",
                    result == -EPROTO ? "it uses an incompatible format for the mount state; "
                                        "unmount the volume and mount it again"
                                      : strerror(-result));
    if (invocation->inherited.run_lock < 0) { // only asked whether it could
        TEXT(why, 256);
        result = supervisor_check_releases(&invocation->inherited, invocation->where, &why);
        if (result == 0)
            fputs(SUPERVISOR_CAN_HOLD, stderr);
        return result == 0 ? MOUNT_EXIT_OK
                           : fail(MOUNT_EXIT_FAILURE, "LUNFS-%04d: %s", -result, why.bytes);
    }
    CLEANUP_FREE char *device = strdup(invocation->what);
    CLEANUP_FREE char *directory = strdup(invocation->where);
    invocation->device = device;
    invocation->directory = directory;
    return device != NULL && directory != NULL ? run_daemon(invocation, -1) : MOUNT_EXIT_SYSTEM;
}

int main(int argc, char **argv)
{
    struct invocation invocation = {.handover = -1};
    struct cli_call call;
    int exit_code = cli_parse(&command_line, argc, argv, &call);
    if (exit_code != CLI_CONTINUE)
        return exit_code;
    exit_code = take_call(&call, &invocation);
    cli_call_release(&call);
    if (exit_code == MOUNT_EXIT_OK && invocation.handover >= 0)
        return take_over(&invocation);
    // What the caller left open (a pipe that somebody reads to its end, a lock) would stay so for
    // as long as the volume is mounted, and fence commands would have it too.
    close_range(STDERR_FILENO + 1, ~0u, 0);
    if (exit_code == MOUNT_EXIT_OK)
        exit_code = resolve(&invocation);
    if (exit_code == MOUNT_EXIT_OK)
        exit_code = check(&invocation);
    if (exit_code == MOUNT_EXIT_OK)
        exit_code = measure(&invocation);
    if (exit_code == MOUNT_EXIT_OK && !has_restored_mount(&invocation)) {
        int run_lock = take_run_lock(&invocation);
        if (run_lock >= 0)
            ask_for_unmount_helper(&invocation);
        exit_code = run_lock < 0 ? -run_lock : serve(&invocation, run_lock);
    }
    free(invocation.device);
    free(invocation.directory);
    return exit_code;
}
