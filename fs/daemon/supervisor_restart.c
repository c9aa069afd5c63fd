// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/supervisor_restart.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "fs/export/export_state.h"
#include "fs/fuse/fuse_state.h"
#include "fs/probe/lun_stack.h"
#include "fs/protocol/mount_options.h"
#include "fs/protocol/startup.h"

enum { CHECK_SECONDS_MAX = 10 };

static void set_flags(const struct supervisor_handover *handover, int flags)
{
    const int descriptors[] = {handover->run_lock, handover->channel, handover->state,
                               handover->client,   handover->holder,  handover->depot[0],
                               handover->depot[1]};
    for (size_t i = 0; i < sizeof(descriptors) / sizeof(descriptors[0]); i++) {
        if (descriptors[i] >= 0)
            fcntl(descriptors[i], F_SETFD, flags);
    }
}

int supervisor_restart(const struct supervisor_config *config,
                       const struct supervisor_handover *handover)
{
    char number[16], device[PATH_MAX];
    TEXT(options, 4096);
    CLEANUP_CLOSE int descriptor = memfd_create("lunfs handover", 0);
    if (descriptor < 0 || write(descriptor, handover, sizeof(*handover)) < 0)
        return -errno;
    snprintf(number, sizeof(number), "%s%d", config->is_foreground ? "-fR" : "-R", descriptor);
    mount_options_to_text(config->options, &options);
    lun_stack_follow(config->device_number, config->device, device);
    set_flags(handover, 0);
    execl(config->program, "lunfsd", number, "-o", options.bytes, "--", device, config->directory,
          (char *)NULL);
    int error = errno;
    set_flags(handover, FD_CLOEXEC);
    return -error;
}

static _Noreturn void run_check(const struct supervisor_config *config, int state, int output)
{
    const struct supervisor_handover handover = {
        .version = export_state_has_direct(config->inherited.volume_id)
                       ? SUPERVISOR_HANDOVER_DIRECT
                       : SUPERVISOR_HANDOVER_VERSION,
        .run_lock = -1,
        .channel = -1,
        .state = state,
        .client = -1,
        .holder = -1,
        .depot = {-1, -1},
    };
    dup2(output, STDERR_FILENO);
    alarm(CHECK_SECONDS_MAX);
    dprintf(STDERR_FILENO, "%s\n", strerror(-supervisor_restart(config, &handover)));
    _exit(MOUNT_EXIT_SYSTEM);
}

bool supervisor_restart_is_possible(const struct supervisor_config *config, int state,
                                    struct text *why)
{
    char said[200] = "";
    int status = -1;
    CLEANUP_CLOSE int output = memfd_create("lunfsd check", MFD_CLOEXEC);
    pid_t child = output >= 0 ? fork() : -1;
    if (child == 0)
        run_check(config, state, output);
    if (child < 0) {
        text_add(why, "cannot run %s: %s", config->program, strerror(errno));
        return false;
    }
    if (TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) == child && status == 0)
        return true;
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM)
        snprintf(said, sizeof(said), "it did not respond within %d s", CHECK_SECONDS_MAX);
    else if (pread(output, said, sizeof(said) - 1, 0) <= 0)
        snprintf(said, sizeof(said), "it exited with wait status %d", status);
    text_add(why, "%s cannot take over this mount: %.*s", config->program, (int)strcspn(said, "\n"),
             said);
    return false;
}

int supervisor_read_handover(int descriptor, struct supervisor_handover *handover)
{
    uint32_t state_version = 0;
    ssize_t got = pread(descriptor, handover, sizeof(*handover), 0);
    if (got < 0)
        return -errno;
    close(descriptor);
    if (got != (ssize_t)sizeof(*handover) || (handover->version != SUPERVISOR_HANDOVER_VERSION &&
                                              handover->version != SUPERVISOR_HANDOVER_DIRECT))
        return -EPROTO;
    if (pread(handover->state, &state_version, sizeof(state_version), 0) < 0)
        return -errno;
    set_flags(handover, FD_CLOEXEC);
    return state_version == FUSE_STATE_VERSION ? 0 : -EPROTO;
}
