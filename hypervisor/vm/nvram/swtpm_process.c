// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/nvram/swtpm_process.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/nvram.h"
#include "hypervisor/vm/jail.h"

#define PROGRAM "/usr/bin/swtpm"

enum { NOBODY = 65534, FILE_BYTES_MAX = 4 << 20 };

static bool furnish(const struct jail *jail)
{
    const struct rlimit small = {FILE_BYTES_MAX, FILE_BYTES_MAX};
    return mkdir("state", 0700) == 0 && chown("state", jail->user, jail->user) == 0 &&
           setrlimit(RLIMIT_FSIZE, &small) == 0;
}

bool swtpm_is_installed(struct text *why)
{
    if (access(PROGRAM, X_OK) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING,
              "the VM has a TPM, but " PROGRAM " is missing; install the package swtpm");
    return false;
}

// Returns swtpm's end, or -1.
static int make_socket(int *ours)
{
    const int bytes = 2 * TPM_BLOB_BYTES_MAX;
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return -1;
    if (setsockopt(pair[0], SOL_SOCKET, SO_SNDBUFFORCE, &bytes, sizeof(bytes)) != 0)
        setsockopt(pair[0], SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
    *ours = pair[0];
    return pair[1];
}

// 0 or an errno.
static int spawn(struct swtpm_process *process)
{
    static const char *const arguments[] = {
        PROGRAM,      "socket",     "--tpm2", "--fd", "3", "--ctrl", "type=unixio,clientfd=4",
        "--tpmstate", "dir=/state", NULL};
    CLEANUP_CLOSE int commands = make_socket(&process->commands);
    CLEANUP_CLOSE int control = make_socket(&process->control);
    const struct jail jail = {.arguments = arguments,
                              .usr = "/usr",
                              .user = NOBODY,
                              .files = (const int[]){commands, control},
                              .file_count = 2,
                              .furnish = furnish};
    return commands < 0 || control < 0 ? errno : jail_start(&jail, &process->pid);
}

bool swtpm_process_start(struct swtpm_process *process, struct text *why)
{
    *process = (struct swtpm_process){0};
    if (!swtpm_is_installed(why))
        return false;
    int error = spawn(process);
    if (error != 0) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot start " PROGRAM " in namespaces of its own: %s",
                  strerror(error));
        swtpm_process_end(process);
    }
    return error == 0;
}

int swtpm_process_end(struct swtpm_process *process)
{
    int waited = 0;
    if (process->pid != 0 && kill(process->pid, SIGKILL) == 0)
        TEMP_FAILURE_RETRY(waitpid(process->pid, &waited, 0));
    if (process->commands != 0)
        close(process->commands);
    if (process->control != 0)
        close(process->control);
    *process = (struct swtpm_process){0};
    return waited;
}
