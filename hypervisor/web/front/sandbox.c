// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/sandbox.h"

#include <errno.h>
#include <grp.h>
#include <malloc.h>
#include <sched.h>
#include <seccomp.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MEMORY_BYTES = 512 * 1024 * 1024, SOCKET_TYPE_MASK = 0xf };

static const int calls[] = {
    SCMP_SYS(read),         SCMP_SYS(write),           SCMP_SYS(writev),
    SCMP_SYS(close),        SCMP_SYS(fcntl),           SCMP_SYS(poll),
    SCMP_SYS(ppoll),        SCMP_SYS(eventfd2),        SCMP_SYS(pipe2),
    SCMP_SYS(accept),       SCMP_SYS(accept4),         SCMP_SYS(shutdown),
    SCMP_SYS(sendto),       SCMP_SYS(sendmsg),         SCMP_SYS(recvfrom),
    SCMP_SYS(recvmsg),      SCMP_SYS(getsockopt),      SCMP_SYS(setsockopt),
    SCMP_SYS(getsockname),  SCMP_SYS(getpeername),     SCMP_SYS(brk),
    SCMP_SYS(munmap),       SCMP_SYS(mremap),          SCMP_SYS(madvise),
    SCMP_SYS(futex),        SCMP_SYS(set_robust_list), SCMP_SYS(rseq),
    SCMP_SYS(sched_yield),  SCMP_SYS(rt_sigaction),    SCMP_SYS(rt_sigprocmask),
    SCMP_SYS(rt_sigreturn), SCMP_SYS(restart_syscall), SCMP_SYS(sigaltstack),
    SCMP_SYS(getpid),       SCMP_SYS(gettid),          SCMP_SYS(getrandom),
    SCMP_SYS(getrusage),    SCMP_SYS(clock_gettime),   SCMP_SYS(gettimeofday),
    SCMP_SYS(time),         SCMP_SYS(clock_nanosleep), SCMP_SYS(sched_getaffinity),
    SCMP_SYS(exit),         SCMP_SYS(exit_group),
};

static int add_rules(scmp_filter_ctx filter)
{
    const struct {
        int call;
        struct scmp_arg_cmp test;
    } rules[] = {
        {SCMP_SYS(mmap), SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0)},
        {SCMP_SYS(mprotect), SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0)},
        {SCMP_SYS(clone), SCMP_A0(SCMP_CMP_MASKED_EQ, CLONE_THREAD, CLONE_THREAD)},
        // A datagram socket could send to any abstract address of the host.
        {SCMP_SYS(socketpair), SCMP_A1(SCMP_CMP_MASKED_EQ, SOCKET_TYPE_MASK, SOCK_STREAM)},
    };
    // The flags of clone3 cannot be filtered. On ENOSYS the C library uses clone.
    int result = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0);
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]) && result == 0; i++)
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, calls[i], 0);
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]) && result == 0; i++)
        result = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, rules[i].call, 1, &rules[i].test);
    return result;
}

static int drop_privileges(const char *root, uid_t user, gid_t group)
{
#ifndef __SANITIZE_ADDRESS__ // its shadow memory takes terabytes of addresses
    mallopt(M_ARENA_MAX, 2); // each arena reserves 64 MiB
    if (setrlimit(RLIMIT_AS, &(struct rlimit){MEMORY_BYTES, MEMORY_BYTES}) != 0)
        return -errno;
#endif
    if (chroot(root) != 0 || chdir("/") != 0 || setgroups(0, NULL) != 0 ||
        setresgid(group, group, group) != 0 || setresuid(user, user, user) != 0 ||
        prctl(PR_SET_DUMPABLE, 0) != 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0)
        return -errno;
    return 0;
}

int sandbox_enter(const char *root, uid_t user, gid_t group)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
    if (filter == NULL)
        return -ENOMEM;
    int result = drop_privileges(root, user, group);
    if (result == 0)
        result = add_rules(filter);
    if (result == 0)
        result = seccomp_load(filter);
    seccomp_release(filter);
    return result;
}
