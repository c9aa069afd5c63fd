// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/nvram/swtpm_process.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/nvram.h"
#include "hypervisor/vm/vm.h"

#define PROGRAM "/usr/bin/swtpm"

enum { NOBODY = 65534, FILE_BYTES_MAX = 4 << 20 };
enum { COMMANDS_FILE = 3, CONTROL_FILE = 4, ERRORS_FILE = 5, FIRST_FREE_FILE = 6 };
enum { NAMESPACES = CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWPID | CLONE_NEWIPC | CLONE_NEWUTS };

// The C library does not know of the new process, so these functions make only system calls. They
// return false with errno.

static bool take_files(const int files[3])
{
    int copies[3];
    for (int i = 0; i < 3; i++)
        copies[i] = fcntl(files[i], F_DUPFD, FIRST_FREE_FILE);
    return dup2(copies[0], COMMANDS_FILE) >= 0 && dup2(copies[1], CONTROL_FILE) >= 0 &&
           dup3(copies[2], ERRORS_FILE, O_CLOEXEC) >= 0 &&
           close_range(FIRST_FREE_FILE, ~0U, 0) == 0;
}

// The old root is detached, so that swtpm keeps no volume mounted.
static bool enter_empty_root(void)
{
    const unsigned long restricted = MS_NOSUID | MS_NODEV;
    umask(022);
    return mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
           mount("swtpm", VM_RUN, "tmpfs", restricted | MS_NOEXEC,
                 "size=4m,nr_inodes=64,mode=755") == 0 &&
           chdir(VM_RUN) == 0 && mkdir("usr", 0755) == 0 && mkdir("state", 0700) == 0 &&
           chown("state", NOBODY, NOBODY) == 0 && symlink("usr/lib", "lib") == 0 &&
           symlink("usr/lib64", "lib64") == 0 && mount("/usr", "usr", NULL, MS_BIND, NULL) == 0 &&
           mount(NULL, "usr", NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | restricted, NULL) == 0 &&
           syscall(SYS_pivot_root, ".", ".") == 0 && umount2(".", MNT_DETACH) == 0 &&
           chdir("/") == 0;
}

// A change of the user clears the parent's death signal, so that comes last.
static bool drop_rights(void)
{
    const struct rlimit none = {0, 0}, small = {FILE_BYTES_MAX, FILE_BYTES_MAX};
    sigset_t no_signals;
    sigemptyset(&no_signals);
    return sigprocmask(SIG_SETMASK, &no_signals, NULL) == 0 && setrlimit(RLIMIT_CORE, &none) == 0 &&
           setrlimit(RLIMIT_FSIZE, &small) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           syscall(SYS_setgroups, 0, NULL) == 0 &&
           syscall(SYS_setresgid, NOBODY, NOBODY, NOBODY) == 0 &&
           syscall(SYS_setresuid, NOBODY, NOBODY, NOBODY) == 0 &&
           prctl(PR_SET_PDEATHSIG, SIGKILL) == 0;
}

// `files`: its ends of the sockets, and a pipe that gets the errno if it cannot start.
_Noreturn static void become_swtpm(const int files[3])
{
    static const char *const arguments[] = {
        "swtpm",      "socket",     "--tpm2", "--fd", "3", "--ctrl", "type=unixio,clientfd=4",
        "--tpmstate", "dir=/state", NULL};
    static const char *const environment[] = {NULL};
    bool has_files = take_files(files);
    if (has_files && enter_empty_root() && drop_rights())
        execve(PROGRAM, (char *const *)arguments, (char *const *)environment);
    int error = errno;
    _exit(write(has_files ? ERRORS_FILE : files[2], &error, sizeof(error)) < 0 ? 2 : 1);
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
    int errors[2], error = 0;
    CLEANUP_CLOSE int commands = make_socket(&process->commands);
    CLEANUP_CLOSE int control = make_socket(&process->control);
    if (commands < 0 || control < 0 || pipe2(errors, O_CLOEXEC) != 0)
        return errno;
    pid_t child = (pid_t)syscall(SYS_clone, NAMESPACES | SIGCHLD, NULL, NULL, NULL, NULL);
    if (child == 0)
        become_swtpm((const int[]){commands, control, errors[1]});
    if (child < 0)
        error = errno;
    close(errors[1]);
    if (child > 0 && TEMP_FAILURE_RETRY(read(errors[0], &error, sizeof(error))) < 0)
        error = errno;
    close(errors[0]);
    process->pid = child > 0 ? child : 0;
    return error;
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
