// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/sync_listener.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/loop.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/block/loop_device.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/json.h"
#include "base/log.h"
#include "base/text.h"
#include "fs/export/direct/direct_abi.h"
#include "fs/fuse/fuse_caller.h"
#include "fs/fuse/fuse_state.h"
#include "fs/guard/sandbox.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/run_lock.h"

#define NAME "lunfsd-sync"

enum { RETRY_MS = 20, WRITE_BYTES_MAX = 4096 };

struct listening {
    int channel; // /dev/fuse, or the module's device
    int root;    // keeps the fuseblk file system; -1: none
    int lifeline;
    uint32_t patience_ms;
    bool is_overdue; // a call has waited so long, and none has succeeded since
    char control_path[RUN_PATH_BYTES];
};

// --- the process ---------------------------------------------------------------------------------

static bool has_worker_synced(const struct listening *listening, uint64_t since_ns)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    CLEANUP_JSON struct json_object *result = NULL;
    TEXT(not_yet, 200); // the worker logs what keeps it from the LUN
    json_add_number(arguments, "since_ns", since_ns);
    return control_client_call(listening->control_path, "sync", arguments, &result, &not_yet) == 0;
}

// 0 or a positive errno.
static int sync_for(struct listening *listening, pid_t caller)
{
    const uint64_t since_ns = clock_now_ns(CLOCK_BOOTTIME);
    while (!has_worker_synced(listening, since_ns)) {
        uint64_t waited_ms = (clock_now_ns(CLOCK_BOOTTIME) - since_ns) / 1000000;
        listening->is_overdue |= listening->patience_ms != 0 && waited_ms >= listening->patience_ms;
        if (listening->is_overdue || fuse_caller_is_dying(caller) ||
            poll(&(struct pollfd){.fd = listening->lifeline, .events = POLLIN}, 1, RETRY_MS) > 0)
            return EIO;
    }
    listening->is_overdue = false;
    return 0;
}

static void answer(struct listening *listening, const struct fuse_in_header *request)
{
    static const struct fuse_init_out terms = {.major = FUSE_KERNEL_VERSION,
                                               .minor = FUSE_KERNEL_MINOR_VERSION,
                                               .max_write = WRITE_BYTES_MAX};
    switch (request->opcode) {
    case FUSE_INIT:
        fuse_channel_answer(listening->channel, request->unique, 0, &terms, sizeof(terms));
        break;
    case FUSE_SYNCFS:
        fuse_channel_answer(listening->channel, request->unique,
                            sync_for(listening, (pid_t)request->pid), NULL, 0);
        break;
    case FUSE_INTERRUPT: // sync(2) would take it for success
        break;
    default:
        fuse_channel_answer(listening->channel, request->unique, ENOSYS, NULL, 0);
    }
}

// It keeps neither the run lock nor the mount's channel, and the worker's answers find no rights.
static bool confine(const struct listening *listening)
{
    static struct sandbox_refused refused;
    descriptors_keep_only((int[]){listening->channel, listening->root, listening->lifeline}, 3);
    prctl(PR_SET_NAME, NAME);
    signal(SIGINT, SIG_IGN); // these are for the parent
    signal(SIGTERM, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    return sandbox_enter(SANDBOX_GUARD, 0, &refused) == 0;
}

static void serve(struct listening *listening)
{
    union {
        struct fuse_in_header header;
        char bytes[FUSE_MIN_READ_BUFFER];
    } request;
    struct pollfd news[] = {{.fd = listening->lifeline, .events = POLLIN},
                            {.fd = listening->channel, .events = POLLIN}};
    while ((poll(news, 2, -1) > 0 || errno == EINTR) && news[0].revents == 0) {
        if (read(listening->channel, &request, sizeof(request)) > 0)
            answer(listening, &request.header);
        else if (errno == ENODEV)
            return;
    }
}

// --- starting ------------------------------------------------------------------------------------

static bool set_option(int context, const char *key, const char *value)
{
    return fsconfig(context, FSCONFIG_SET_STRING, key, value, 0) == 0;
}

// The root's descriptor, or a negative errno. The loop device goes with the file system.
static int mount_nowhere(int channel)
{
    CLEANUP_CLOSE int empty = memfd_create(NAME, MFD_CLOEXEC);
    if (empty < 0)
        return -errno;
    const struct loop_config config = {
        .fd = (unsigned)empty, .info.lo_file_name = NAME, .info.lo_flags = LO_FLAGS_AUTOCLEAR};
    TEXT(path, 32);
    CLEANUP_CLOSE int device = loop_device_attach(&config, &path);
    if (device < 0)
        return device;
    TEXT(number, 16);
    text_add(&number, "%d", channel);
    CLEANUP_CLOSE int context = fsopen("fuseblk", FSOPEN_CLOEXEC);
    if (context < 0 || !set_option(context, "source", path.bytes) ||
        !set_option(context, "fd", number.bytes) || !set_option(context, "rootmode", "40000") ||
        !set_option(context, "user_id", "0") || !set_option(context, "group_id", "0") ||
        fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) != 0)
        return -errno;
    int root = fsmount(context, FSMOUNT_CLOEXEC, 0);
    return root < 0 ? -errno : root;
}

static int start_process(struct listening *listening, struct sync_listener *listener)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -errno;
    listening->lifeline = ends[0];
    pid_t child = fork();
    if (child == 0) {
        if (confine(listening))
            serve(listening);
        _exit(0);
    }
    int result = child < 0 ? -errno : 0;
    close(ends[0]);
    if (result == 0)
        *listener = (struct sync_listener){child, pidfd_open(child, 0), ends[1]};
    else
        close(ends[1]);
    return result;
}

static int start_with_fuseblk(struct listening *listening, struct sync_listener *listener)
{
    listening->channel = open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (listening->channel < 0)
        return -errno;
    CLEANUP_CLOSE int root = listening->root = mount_nowhere(listening->channel);
    int result = root < 0 ? root : start_process(listening, listener);
    // Before the root: the end of a fuseblk file system waits for an answer on an open channel.
    close(listening->channel);
    return result;
}

// The module is optional.
static int start_with_module(struct listening *listening, struct sync_listener *listener)
{
    CLEANUP_CLOSE int loaded = fsopen(DIRECT_SYNC_TYPE, FSOPEN_CLOEXEC);
    if (loaded < 0)
        return errno == ENODEV ? 0 : -errno;
    CLEANUP_CLOSE int channel = listening->channel = open(DIRECT_SYNC_PATH, O_RDWR | O_CLOEXEC);
    return channel < 0 ? -errno : start_process(listening, listener);
}

struct sync_listener sync_listener_start(const uint8_t volume_id[16], uint32_t patience_ms,
                                         struct log *log)
{
    struct sync_listener listener = {};
    struct listening listening = {.root = -1, .patience_ms = patience_ms};
    struct utsname system;
    const bool has_fuseblk = uname(&system) == 0 && strverscmp(system.release, "6.18") >= 0;
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, listening.control_path);
    int result = has_fuseblk ? start_with_fuseblk(&listening, &listener)
                             : start_with_module(&listening, &listener);
    if (result != 0)
        log_notice(log, "sync(2) does not reach this volume: cannot %s: %s",
                   has_fuseblk ? "mount a loop device" : "open " DIRECT_SYNC_PATH,
                   strerror(-result));
    return listener;
}

void sync_listener_stop(struct sync_listener *listener)
{
    if (listener->process == 0)
        return;
    if (pidfd_send_signal(listener->descriptor, SIGKILL, NULL, 0) == 0)
        waitpid(listener->process, NULL, 0);
    cleanup_close_descriptor(&listener->descriptor);
    close(listener->lifeline);
}
