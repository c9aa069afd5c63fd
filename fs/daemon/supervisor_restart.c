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
#include "base/cli/version.h"
#include "base/error.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/fuse/fuse_state.h"
#include "fs/probe/lun_stack.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/mount_options.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/startup.h"

enum { CHECK_SECONDS_MAX = 10, VERSION_BYTES_MAX = 64 };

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

// Such a program would accept the hand-over, and then refuse the volume.
static bool is_old_program(const char *program)
{
    char said[VERSION_BYTES_MAX] = "";
    CLEANUP_CLOSE int output = memfd_create("lunfsd version", MFD_CLOEXEC);
    pid_t child = output >= 0 ? fork() : -1;
    if (child == 0) {
        dup2(output, STDOUT_FILENO);
        alarm(CHECK_SECONDS_MAX);
        execl(program, "lunfsd", "--version", (char *)NULL);
        _exit(MOUNT_EXIT_SYSTEM);
    }
    // One that does not say fails the check that follows.
    return child > 0 && TEMP_FAILURE_RETRY(waitpid(child, NULL, 0)) == child &&
           pread(output, said, sizeof(said) - 1, 0) > 0 &&
           strncmp(said, "lunfsd ", strlen("lunfsd ")) == 0 &&
           strverscmp(said, "lunfsd " LUNFS_PEER_VERSION_MIN) < 0;
}

static _Noreturn void run_check(const struct supervisor_config *config, int state, int output)
{
    const struct supervisor_handover handover = {
        .version = SUPERVISOR_HANDOVER_VERSION,
        .run_lock = -1,
        .channel = -1,
        .state = state,
        .client = -1,
        .holder = -1,
        .depot = {-1, -1},
    };
    dup2(output, STDERR_FILENO);
    alarm(CHECK_SECONDS_MAX);
    if (is_old_program(config->program))
        dprintf(STDERR_FILENO, "it is older than lunfs " LUNFS_PEER_VERSION_MIN "\n");
    else
        dprintf(STDERR_FILENO, "%s\n", strerror(-supervisor_restart(config, &handover)));
    _exit(MOUNT_EXIT_SYSTEM);
}

bool supervisor_restart_is_possible(const struct supervisor_config *config, int state,
                                    bool *can_hold, struct text *why)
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
    if (TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) == child && status == 0) {
        *can_hold =
            pread(output, said, sizeof(said) - 1, 0) > 0 && strcmp(said, SUPERVISOR_CAN_HOLD) == 0;
        return true;
    }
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

static bool is_running(const char *socket)
{
    CLEANUP_JSON struct json_object *nodes = NULL;
    TEXT(no_answer, 1);
    return control_client_call(socket, "nodes", NULL, &nodes, &no_answer) == 0 &&
           json_flag(nodes, "running");
}

static bool refuses_old_hosts(const char *socket)
{
    CLEANUP_JSON struct json_object *info = NULL;
    TEXT(no_answer, 1); // it is then asked for its hosts
    return control_client_call(socket, "info", NULL, &info, &no_answer) == 0 &&
           strverscmp(json_text(info, "peer_version_min"), LUNFS_PEER_VERSION_MIN) >= 0;
}

// Only a daemon of release 0.4.0 can have such hosts beside it, and the question waits for the LUN.
// One that does not run cannot tell, and is restarted only with --force.
static int check_hosts(const char *socket, struct text *why)
{
    CLEANUP_JSON struct json_object *state = NULL;
    TEXT(problem, 160);
    if (refuses_old_hosts(socket))
        return 0;
    if (control_client_call(socket, "upgrade-state", NULL, &state, &problem) != 0) {
        if (!is_running(socket))
            return 0;
        text_add(why, "cannot tell the releases of the other hosts; try again: %s", problem.bytes);
        return -ERROR_OLD_RELEASE;
    }
    if (json_count(state, "older_hosts") == 0)
        return 0;
    text_add(why, "the volume is mounted on %s: %s",
             json_object_get_string(json_element(state, "older_hosts", 0)),
             error_text(-ERROR_OLD_RELEASE));
    return -ERROR_OLD_RELEASE;
}

int supervisor_check_releases(const struct supervisor_handover *handover, const char *directory,
                              struct text *why)
{
    uint8_t volume_id[16];
    char socket[RUN_PATH_BYTES];
    if (handover->version == SUPERVISOR_HANDOVER_DIRECT && direct_driver_is_outdated()) {
        text_add(why, "the loaded module lunfs_direct: %s", error_text(-ERROR_OLD_RELEASE));
        return -ERROR_OLD_RELEASE;
    }
    if (!run_lock_find(directory, volume_id))
        return 0;
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, socket);
    int error = control_client_check_release(socket, why);
    return error != 0 ? error : check_hosts(socket, why);
}
