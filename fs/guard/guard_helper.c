// SPDX-License-Identifier: Apache-2.0
#include "fs/guard/guard_helper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/block/reservation_device.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/log.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/export/blockdev/blockdev_helper.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/export/ublk/ublk_driver.h"
#include "fs/guard/guard_commands.h"
#include "fs/guard/guard_luns.h"
#include "fs/guard/guard_size.h"
#include "fs/probe/lun_stack.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/mount_options.h"

enum { LOOK_AGAIN_MS = 60000, FIRST_MEASURE_MS = 2000, MEASURE_MS = 10000 };

struct helper {
    const struct guard_helper_config *config;
    struct guard_commands commands;
    int signals;
    int worker; // the worker's socket; -1: gone
    int luns;   // ... on which it asks for LUNs
    int blocks; // ... and for block devices
    dev_t first_number;
    int first_lun;             // O_PATH: its name may come to mean another device
    pid_t unmounter, measurer; // 0: none runs
    uint64_t measure_ms;       // when the next one starts
    bool has_mounted;
    bool is_over; // the guard is gone
};

// --- a descriptor beside a message -----------------------------------------------------------

union control {
    char bytes[CMSG_SPACE(sizeof(int))];
    struct cmsghdr aligned;
};

// One byte that carries it; the message itself follows.
static int send_descriptor(int socket, int descriptor)
{
    char byte = 0;
    union control control = {0};
    struct iovec vector = {.iov_base = &byte, .iov_len = 1};
    struct msghdr header = {.msg_iov = &vector,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof(control)};
    struct cmsghdr *rights = CMSG_FIRSTHDR(&header);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof(int));
    memcpy(CMSG_DATA(rights), &descriptor, sizeof(int));
    return sendmsg(socket, &header, MSG_NOSIGNAL) == 1 ? 0 : -errno;
}

static int receive_descriptor(int socket, int *descriptor)
{
    char byte;
    union control control = {0};
    struct iovec vector = {.iov_base = &byte, .iov_len = 1};
    struct msghdr header = {.msg_iov = &vector,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof(control)};
    ssize_t got = recvmsg(socket, &header, MSG_CMSG_CLOEXEC);
    if (got <= 0)
        return got == 0 ? -EPIPE : -errno;
    struct cmsghdr *rights = CMSG_FIRSTHDR(&header);
    if (rights == NULL || rights->cmsg_level != SOL_SOCKET || rights->cmsg_type != SCM_RIGHTS)
        return -ERROR_MESSAGE_FIELD;
    memcpy(descriptor, CMSG_DATA(rights), sizeof(int));
    return 0;
}

// --- children --------------------------------------------------------------------------------

static int detach(const struct guard_helper_config *config)
{
    bool was_busy;
    int result = fuse_mount_detach(config->directory, &was_busy);
    if (result != 0)
        log_error(config->log, 0, "unmounting failed: %s", strerror(-result));
    else if (was_busy)
        log_warning(config->log, "the mount is in use: it was detached, and this node leaves the "
                                 "cluster when the last open file is closed");
    return result;
}

// A child that does not keep the next mount from beginning.
static pid_t fork_apart(const struct helper *helper)
{
    pid_t child = fork();
    if (child == 0)
        close(helper->config->run_lock);
    return child;
}

// The unmount may wait for the file system.
static void unmount(struct helper *helper)
{
    if (helper->unmounter != 0)
        return;
    pid_t child = fork_apart(helper);
    if (child == 0)
        _exit(detach(helper->config) == 0 ? 0 : 1);
    if (child > 0)
        helper->unmounter = child;
    else
        log_error(helper->config->log, 0, "cannot unmount: %s", strerror(errno));
}

static void abort_mount(struct helper *helper, uint32_t connection)
{
    pid_t child = fork_apart(helper);
    if (child > 0)
        return;
    // Without a child it is done here: better late than never.
    bool is_done = fuse_mount_abort(connection, helper->config->directory) == 0;
    if (!is_done)
        log_error(helper->config->log, 0, "cannot abort FUSE connection %u", connection);
    if (child == 0)
        _exit(is_done ? 0 : 1);
}

// A descriptor that may write would have udev look at the LUN anew when it is closed.
static int open_lun(const struct helper *helper, uint32_t number)
{
    char path[32];
    if (number > 0)
        return guard_lun_open(helper->config->luns, number, helper->config->format_id);
    snprintf(path, sizeof(path), "/proc/self/fd/%d", helper->first_lun);
    int lun = open(path, O_RDONLY | O_CLOEXEC);
    return lun < 0 ? -errno : lun;
}

static int ask_lun(const struct helper *helper, const struct guard_message *request,
                   uint32_t number)
{
    CLEANUP_CLOSE int lun = open_lun(helper, number);
    if (lun == -EXDEV) // an indirect LUN has no keys
        return request->status == RESERVATION_IS_TWIN ? -ENOENT : 0;
    if (lun < 0)
        return lun;
    struct reservation_commands commands = reservation_device_commands(lun);
    // A member may not have a key yet on a LUN that is being added.
    bool seeks_other = number == 0 || request->status != RESERVATION_CHECK;
    return reservation_act(&commands, (enum reservation_action)request->status, request->key,
                           seeks_other ? request->victim_key : 0);
}

// One after the other, the volume's first LUN first: whoever was shut out there goes no further.
// How many there are is read after that: by then all that the victim can have used are among them
// (rule 42). A key that one of them did not have leaves time to land for what came under it. The
// exit code is the errno.
static _Noreturn void ask_luns(const struct helper *helper, const struct guard_message *request)
{
    if (request->lun > 0)
        _exit(-ask_lun(helper, request, request->lun == GUARD_FIRST_LUN ? 0 : request->lun));
    enum reservation_action action = (enum reservation_action)request->status;
    int result = 0;
    bool continues = reservation_merge(action, ask_lun(helper, request, 0), &result);
    uint32_t count = helper->config->luns != NULL ? helper->config->luns->count : 0;
    for (uint32_t i = 1; i <= count && continues; i++)
        continues = reservation_merge(action, ask_lun(helper, request, i), &result);
    _exit(-result);
}

// The child keeps the run lock: no signal ends its wait for the LUN, and no mount may begin before.
//
//   mount 1   register key 1 ─ killed ··························· lands: key 1 in the place of key
//   2 mount 2                             register key 2 ─ runs       who fences it finds no key 2
static void begin_reservation(struct helper *helper, const struct guard_message *request)
{
    pid_t child = fork();
    if (child == 0)
        ask_luns(helper, request);
    guard_commands_reservation(&helper->commands, request, child < 0 ? -errno : child,
                               clock_now_ms(CLOCK_BOOTTIME), helper->config->guard_socket);
}

static void reap(struct helper *helper)
{
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == helper->unmounter)
            helper->unmounter = 0;
        else if (pid == helper->measurer)
            helper->measurer = 0;
        else
            guard_commands_reaped(&helper->commands, pid, status, helper->config->guard_socket);
    }
}

static void hear_signals(struct helper *helper)
{
    struct signalfd_siginfo signal;
    while (read(helper->signals, &signal, sizeof(signal)) == (ssize_t)sizeof(signal))
        reap(helper);
}

// --- what it is asked for --------------------------------------------------------------------

static void forget_worker(struct helper *helper)
{
    close(helper->worker);
    helper->worker = -1;
}

static int answer_mount(struct helper *helper, int result, uint32_t connection)
{
    struct guard_message answer = {
        .type = GUARD_MOUNT, .status = (uint32_t)-result, .id = connection};
    return guard_message_send(helper->worker, &answer);
}

// Once: a worker that asks again wants what it has no business with.
static void mount_once(struct helper *helper)
{
    const struct guard_helper_config *config = helper->config;
    uint32_t connection = 0;
    int descriptor;
    int result = -EBUSY;
    if (!helper->has_mounted)
        result = fuse_mount_attach(config->device, config->directory,
                                   mount_options_kernel_flags(config->options), &descriptor,
                                   &connection);
    int told = answer_mount(helper, result, connection);
    if (result != 0)
        return;
    helper->has_mounted = true;
    if (told == 0)
        told = send_descriptor(helper->worker, descriptor);
    close(descriptor);
    if (told == 0)
        return;
    unmount(helper); // nobody will ever serve it
    forget_worker(helper);
}

static void hear_guard(struct helper *helper)
{
    const struct guard_helper_config *config = helper->config;
    struct guard_message message;
    int got;
    while ((got = guard_message_receive(config->guard_socket, &message)) > 0) {
        if (message.type == GUARD_FENCE_RUN)
            guard_commands_fence(&helper->commands, config->options->fence, &message,
                                 clock_now_ms(CLOCK_BOOTTIME), config->guard_socket);
        else if (message.type == GUARD_RESERVATION)
            begin_reservation(helper, &message);
        else if (message.type == GUARD_UNMOUNT)
            unmount(helper);
        else if (message.type == GUARD_ABORT_MOUNT)
            abort_mount(helper, message.id);
    }
    helper->is_over = got < 0;
}

static void correct_size(const struct helper *helper, const struct guard_message *question)
{
    if (fork_apart(helper) != 0)
        return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    descriptors_keep_only(&helper->worker, 1);
    guard_size_correct(helper->config->directory, question, helper->worker);
    _exit(0);
}

static void hear_worker(struct helper *helper)
{
    struct guard_message message;
    int got;
    got = guard_message_receive(helper->worker, &message);
    if (got < 0)
        forget_worker(helper);
    else if (got > 0 && message.type == GUARD_MOUNT)
        mount_once(helper);
    else if (got > 0 && message.type == GUARD_UNMOUNT && helper->has_mounted)
        unmount(helper);
    else if (got > 0 && message.type == GUARD_CORRECT_SIZE && helper->has_mounted)
        correct_size(helper, &message);
}

// Without an answer the worker tries again.
static void hear_of_lun(struct helper *helper)
{
    const struct guard_helper_config *config = helper->config;
    uint64_t lun_id;
    if (!guard_lun_hear(helper->luns, &lun_id))
        helper->luns = -1;
    if (lun_id == 0 || fork_apart(helper) != 0)
        return;
    char first[PATH_MAX];
    lun_stack_follow(helper->first_number, config->device, first);
    _exit(guard_lun_answer(helper->luns, first, config->format_id, lun_id) == 0 ? 0 : 1);
}

// The child dies with the helper: its order must not reach a device that the next worker serves.
static void hear_of_block(struct helper *helper)
{
    struct blockdev_order order;
    pid_t parent = getpid();
    CLEANUP_CLOSE int reply = blockdev_helper_hear(helper->blocks, &order);
    if (reply == -EPIPE)
        helper->blocks = -1;
    if (reply < 0 || fork_apart(helper) != 0)
        return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() == parent)
        blockdev_helper_serve(reply, &order, helper->config->format_id,
                              order.kind == BLOCKDEV_DIRECT ? &direct_driver : &ublk_driver);
    _exit(0);
}

// --- its life --------------------------------------------------------------------------------

static int open_signals(void)
{
    sigset_t children;
    sigemptyset(&children);
    sigaddset(&children, SIGCHLD);
    sigprocmask(SIG_SETMASK, &children, NULL);
    return signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
}

// Returns the time until it is due again.
static uint32_t measure_luns(struct helper *helper)
{
    const struct guard_helper_config *config = helper->config;
    struct stat status;
    uint64_t at_ms = clock_now_ms(CLOCK_BOOTTIME);
    if (config->luns == NULL || fstat(helper->first_lun, &status) != 0 || !S_ISBLK(status.st_mode))
        return LOOK_AGAIN_MS;
    if (at_ms < helper->measure_ms)
        return (uint32_t)(helper->measure_ms - at_ms);
    helper->measure_ms = at_ms + MEASURE_MS;
    pid_t child = helper->measurer == 0 ? fork_apart(helper) : -1;
    if (child == 0) {
        guard_luns_measure(config->luns, status.st_rdev, config->options);
        _exit(0);
    }
    if (child > 0)
        helper->measurer = child;
    return MEASURE_MS;
}

static void wait_for_news(struct helper *helper)
{
    uint32_t wait_ms = guard_commands_expire(&helper->commands, clock_now_ms(CLOCK_BOOTTIME),
                                             measure_luns(helper));
    struct pollfd news[] = {
        {.fd = helper->config->guard_socket, .events = POLLIN},
        {.fd = helper->worker, .events = POLLIN},
        {.fd = helper->signals, .events = POLLIN},
        {.fd = helper->luns, .events = POLLIN},
        {.fd = helper->blocks, .events = POLLIN},
    };
    if (poll(news, sizeof(news) / sizeof(news[0]), (int)wait_ms) <= 0)
        return;
    if (news[3].revents != 0)
        hear_of_lun(helper);
    if (news[4].revents != 0)
        hear_of_block(helper);
    if (news[0].revents != 0)
        hear_guard(helper);
    if (news[1].revents != 0)
        hear_worker(helper);
    if (news[2].revents != 0)
        hear_signals(helper);
}

void guard_helper_run(const struct guard_helper_config *config)
{
    struct helper helper = {.config = config,
                            .worker = config->worker_socket,
                            .luns = config->lun_socket,
                            .blocks = config->block_socket};
    helper.has_mounted = config->is_mounted;
    helper.first_lun = open(config->device, O_PATH | O_CLOEXEC);
    helper.first_number = lun_stack_number(config->device);
    helper.measure_ms = clock_now_ms(CLOCK_BOOTTIME) + FIRST_MEASURE_MS;
    guard_commands_init(&helper.commands, config->log);
    helper.signals = open_signals();
    if (helper.signals < 0)
        return;
    while (!helper.is_over)
        wait_for_news(&helper);
    guard_commands_end(&helper.commands);
    close(helper.signals);
    close(helper.first_lun);
}

// --- asking it -------------------------------------------------------------------------------

static int wait_for_answer(int socket, struct guard_message *answer)
{
    struct pollfd news = {.fd = socket, .events = POLLIN};
    int got;
    while ((got = guard_message_receive(socket, answer)) == 0)
        poll(&news, 1, -1);
    return got < 0 ? got : answer->type == GUARD_MOUNT ? 0 : -ERROR_MESSAGE_FIELD;
}

int guard_helper_mount(int socket, int *descriptor, uint32_t *connection)
{
    struct guard_message message = {.type = GUARD_MOUNT};
    int result = guard_message_send(socket, &message);
    if (result == 0)
        result = wait_for_answer(socket, &message);
    if (result == 0)
        result = -(int)message.status;
    if (result != 0)
        return result;
    *connection = message.id;
    return receive_descriptor(socket, descriptor);
}

void guard_helper_unmount(int socket)
{
    struct guard_message message = {.type = GUARD_UNMOUNT};
    guard_message_send(socket, &message);
}
