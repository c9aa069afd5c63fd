// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/jail.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/check.h"
#include "hypervisor/vm/vm.h"

enum { NAMESPACES = CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWPID | CLONE_NEWIPC | CLONE_NEWUTS };
enum { OCTAL_DIGITS = 3, OCTAL_BITS = 3 };

// The C library does not know of the new process, so these functions make only system calls. They
// return false with errno.

// `errors` follows the jail's files, until the program runs.
static bool take_files(const struct jail *jail, int *errors)
{
    int copies[JAIL_FILES_MAX], last = JAIL_FIRST_FILE + (int)jail->file_count;
    int spare = fcntl(*errors, F_DUPFD, last + 1);
    if (spare < 0)
        return false;
    *errors = spare;
    if (jail->output != 0 &&
        (dup2(jail->output, STDOUT_FILENO) < 0 || dup2(jail->output, STDERR_FILENO) < 0))
        return false;
    for (unsigned i = 0; i < jail->file_count; i++)
        copies[i] = fcntl(jail->files[i], F_DUPFD, last + 1);
    for (unsigned i = 0; i < jail->file_count; i++) {
        if (dup2(copies[i], JAIL_FIRST_FILE + (int)i) < 0)
            return false;
    }
    if (dup3(spare, last, O_CLOEXEC) < 0)
        return false;
    *errors = last;
    return close_range((unsigned)last + 1, ~0U, 0) == 0;
}

bool jail_add_device(const struct jail *jail, const char *path)
{
    struct stat found;
    return stat(path, &found) == 0 && mknod(path + 1, S_IFCHR | 0600, found.st_rdev) == 0 &&
           chown(path + 1, jail->user, jail->user) == 0;
}

bool jail_add_processes(void)
{
    return mkdir("proc", 0755) == 0 &&
           mount("proc", "proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, "subset=pid") == 0;
}

static bool add_usr(const char *usr)
{
    const unsigned long read_only = MS_REMOUNT | MS_BIND | MS_RDONLY | MS_NOSUID | MS_NODEV;
    return mkdir("usr", 0755) == 0 && symlink("usr/lib", "lib") == 0 &&
           symlink("usr/lib64", "lib64") == 0 && mount(usr, "usr", NULL, MS_BIND, NULL) == 0 &&
           mount(NULL, "usr", NULL, read_only, NULL) == 0;
}

// The next mount point of /proc/self/mounts, which has octal escapes. False at its end, with errno
// 0.
static bool read_mount_point(int table, char path[PATH_MAX])
{
    unsigned field = 0, digits = 0;
    size_t length = 0;
    errno = 0;
    for (char byte; read(table, &byte, 1) == 1;) {
        if (byte == '\n') {
            path[length] = '\0';
            return true;
        }
        if (byte == ' ') {
            field++;
        } else if (digits > 0) {
            path[length - 1] = (char)(path[length - 1] << OCTAL_BITS | (byte - '0'));
            digits--;
        } else if (field == 1 && length < PATH_MAX - 1) {
            digits = byte == '\\' ? OCTAL_DIGITS : 0;
            path[length++] = byte == '\\' ? '\0' : byte;
        }
    }
    return false;
}

// How many mounts it has detached, or -1. One that is not found is hidden, or has just gone.
static int detach_mounts(int table)
{
    char path[PATH_MAX];
    int count = 0;
    if (lseek(table, 0, SEEK_SET) != 0)
        return -1;
    while (read_mount_point(table, path)) {
        if (strcmp(path, "/") == 0)
            continue;
        if (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
            count++;
        else if (errno != ENOENT && errno != EINVAL)
            return -1;
    }
    return errno == 0 ? count : -1;
}

// Older kernels' pivot_root refuses an initramfs, which has no parent. So the jail covers it, and
// what is mounted on it is detached, one layer in each pass.
static bool cover_initramfs(void)
{
    int table = open("/proc/self/mounts", O_RDONLY | O_CLOEXEC);
    if (table < 0)
        return false;
    int count = mount(".", "/", NULL, MS_MOVE, NULL) == 0 ? 1 : -1;
    while (count > 0)
        count = detach_mounts(table);
    return close(table) == 0 && count == 0 && chroot(".") == 0;
}

// The program must keep no volume mounted.
static bool leave_old_root(void)
{
    if (syscall(SYS_pivot_root, ".", ".") == 0)
        return umount2(".", MNT_DETACH) == 0;
    return errno == EINVAL && cover_initramfs();
}

static bool enter_empty_root(const struct jail *jail)
{
    umask(022);
    return (mkdir(VM_RUN, S_IRWXU) == 0 || errno == EEXIST) &&
           mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
           mount("jail", VM_RUN, "tmpfs", MS_NOSUID | MS_NOEXEC,
                 "size=4m,nr_inodes=512,mode=755") == 0 &&
           chdir(VM_RUN) == 0 && (jail->usr == NULL || add_usr(jail->usr)) &&
           (jail->furnish == NULL || jail->furnish(jail)) && leave_old_root() && chdir("/") == 0;
}

// A change of the user clears the parent's death signal, so that comes last.
static bool drop_rights(uid_t user)
{
    const struct rlimit none = {0, 0};
    return setrlimit(RLIMIT_CORE, &none) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           syscall(SYS_setgroups, 0, NULL) == 0 && syscall(SYS_setresgid, user, user, user) == 0 &&
           syscall(SYS_setresuid, user, user, user) == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0;
}

int jail_enter(const struct jail *jail)
{
    pid_t parent = getppid();
    if (unshare(NAMESPACES & ~CLONE_NEWPID) != 0 || !enter_empty_root(jail) ||
        !drop_rights(jail->user))
        return errno;
    return getppid() == parent ? 0 : ESRCH;
}

// `errors` is a pipe that gets the errno if the program cannot start.
_Noreturn static void become_program(const struct jail *jail, int errors)
{
    static const char *const environment[] = {NULL};
    sigset_t no_signals;
    sigemptyset(&no_signals);
    if (take_files(jail, &errors) && enter_empty_root(jail) &&
        sigprocmask(SIG_SETMASK, &no_signals, NULL) == 0 && drop_rights(jail->user))
        execve(jail->arguments[0], (char *const *)jail->arguments, (char *const *)environment);
    int error = errno;
    _exit(write(errors, &error, sizeof(error)) < 0 ? 2 : 1);
}

int jail_start(const struct jail *jail, pid_t *pid)
{
    int errors[2], error = 0;
    long flags = NAMESPACES | SIGCHLD | CLONE_PARENT_SETTID | (jail->is_sibling ? CLONE_PARENT : 0);
    CHECK(jail->file_count <= JAIL_FILES_MAX);
    if (pipe2(errors, O_CLOEXEC) != 0)
        return errno;
    long child = syscall(SYS_clone, flags, NULL, pid, NULL, NULL);
    if (child == 0)
        become_program(jail, errors[1]);
    if (child < 0)
        error = errno;
    close(errors[1]);
    if (child > 0 && TEMP_FAILURE_RETRY(read(errors[0], &error, sizeof(error))) < 0)
        error = errno;
    close(errors[0]);
    return error;
}
