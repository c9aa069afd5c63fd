// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/launch.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/report.h"
#include "base/host/progress.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/errors/relay.h"
#include "hypervisor/keeper/keeper.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/host/systemd_scope.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/vm/job/job_lock.h"
#include "hypervisor/vm/log/vm_log.h"

enum { LOG_BYTES = 4096 }; // how much of a failed start's log is shown

static bool is_forbidden;

void launch_forbid(void)
{
    is_forbidden = true;
}

// What the supervisor says goes to a file that outlives this terminal.
static int open_log(const struct vm *vm)
{
    char path[VM_RUN_PATH_BYTES];
    vm_run_path(vm, "log", path);
    return open(path, O_RDWR | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
}

static bool settle_pending(struct vm *next, struct text *why)
{
    return pending_settle(next, &vm_log_remarks, why);
}

_Noreturn static void keep(struct vm *vm, struct arrival *arrival, int log, int started)
{
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    setsid();
    progress_drop_descriptor();
    cli_report_drop();
    store_lock_close_inherited();
    job_lock_leave_all();
    if (nothing < 0 || dup2(nothing, STDIN_FILENO) < 0 || dup2(nothing, STDOUT_FILENO) < 0 ||
        dup2(log, STDERR_FILENO) < 0 || chdir("/") != 0)
        _exit(EXIT_FAILURE);
    vm_log_begin();
    TEXT(why, 500);
    local_vm_register(vm);
    if (!systemd_scope_enter(vm, &why))
        vm_log("the VM has no systemd scope, so a host shutdown may cut its power: %s", why.bytes);
    static const struct keeper_upcalls upcalls = {memory_pool_admit, settle_pending};
    keeper_run(vm, arrival, started, &upcalls);
}

// The code of the first line that has one.
static int find_cause(const char *bytes)
{
    char copy[LOG_BYTES];
    int code = CODE_NONE;
    text_copy(copy, sizeof(copy), bytes);
    for (char *rest = copy; rest != NULL && code == CODE_NONE;)
        code = relay_take_code(strsep(&rest, "\n"));
    return code != CODE_NONE ? code : CODE_START;
}

// Returns the code of the cause, which is also given to the lines that have none.
static int show(int log, const struct remarks *remarks)
{
    char bytes[LOG_BYTES] = "", *rest = bytes, *line;
    if (pread(log, bytes, sizeof(bytes) - 1, 0) < 0)
        return CODE_START;
    int cause = find_cause(bytes);
    while ((line = strsep(&rest, "\n")) != NULL) {
        int code = relay_take_code(line);
        if (*line != '\0')
            remark_cause(remarks, code != CODE_NONE ? code : cause, "%s", vm_log_text_of(line));
    }
    return cause;
}

bool launch_supervisor(struct vm *vm, struct arrival *arrival, const struct remarks *remarks,
                       struct text *why)
{
    CHECK(!is_forbidden);
    CLEANUP_CLOSE int log = open_log(vm);
    int pair[2];
    char byte;
    if (log < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return failure(why, CODE_HOST_RESOURCES, "/run/lunvm: %s", strerror(errno));
    CLEANUP_CLOSE int started = pair[0];
    (void)fflush(NULL);
    pid_t child = fork();
    int error = errno;
    if (child == 0)
        keep(vm, arrival, log, pair[1]);
    close(pair[1]);
    if (child < 0)
        return failure(why, CODE_HOST_RESOURCES, "cannot start the VM supervisor: %s",
                       strerror(error));
    if (arrival != NULL) // it is the supervisor's
        arrival_end(arrival);
    if (read(started, &byte, 1) == 1)
        return true;
    return failure(why, show(log, remarks), "%s: the VM failed to start", vm->name);
}
