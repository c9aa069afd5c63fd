// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/confinement.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <seccomp.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/host/capabilities.h"
#include "hypervisor/vm/jail.h"

// Allowed if what `mask` leaves of argument `argument` is `value`; always if `mask` is 0. A call
// may have several rows: one is enough.
struct row {
    int call;
    unsigned argument;
    uint64_t mask, value;
};

enum { IOCTL_GROUP = 0xff00, KVM = 0xae00, VHOST = 0xaf00 };
// Tap devices share their group with terminals, into which TIOCSTI could type.
enum { TAP_MASK = 0xffc0, TAP = 'T' << 8 | 0xc0 };

static const struct row rows[] = {
    // the guest, its consoles, wake-ups
    {SCMP_SYS(ioctl), 1, IOCTL_GROUP, KVM},
    {SCMP_SYS(ioctl), 1, IOCTL_GROUP, VHOST},
    {SCMP_SYS(ioctl), 1, TAP_MASK, TAP},
    {SCMP_SYS(read), 0, 0, 0},
    {SCMP_SYS(write), 0, 0, 0},
    {SCMP_SYS(poll), 0, 0, 0},
    {SCMP_SYS(ppoll), 0, 0, 0},
    {SCMP_SYS(epoll_wait), 0, 0, 0},
    {SCMP_SYS(epoll_ctl), 0, 0, 0},
    {SCMP_SYS(accept4), 0, 0, 0},
    {SCMP_SYS(timerfd_settime), 0, 0, 0},
    {SCMP_SYS(close), 0, 0, 0},
    {SCMP_SYS(getrandom), 0, 0, 0},
    // disks and cards that come while the guest runs
    {SCMP_SYS(epoll_create1), 0, 0, 0},
    {SCMP_SYS(eventfd2), 0, 0, 0},
    {SCMP_SYS(socketpair), 0, UINT32_MAX, AF_UNIX},
    // bounce regions, a linked clone's base
    {SCMP_SYS(memfd_create), 0, 0, 0},
    {SCMP_SYS(ftruncate), 0, 0, 0},
    {SCMP_SYS(fcntl), 1, UINT32_MAX, F_ADD_SEALS},
    {SCMP_SYS(lseek), 0, 0, 0},
    // a disk whose process has died and is back (disk_sockets.h)
    {SCMP_SYS(setsockopt), 0, 0, 0},
    {SCMP_SYS(sendmsg), 0, 0, 0},
    {SCMP_SYS(recvmsg), 0, 0, 0},
    // threads
    {SCMP_SYS(clone), 0, CLONE_THREAD, CLONE_THREAD},
    {SCMP_SYS(set_robust_list), 0, 0, 0},
    {SCMP_SYS(rseq), 0, 0, 0},
    {SCMP_SYS(futex), 0, 0, 0},
    {SCMP_SYS(prctl), 0, UINT32_MAX, PR_SET_NAME},
    {SCMP_SYS(getpid), 0, 0, 0},
    {SCMP_SYS(gettid), 0, 0, 0},
    {SCMP_SYS(tgkill), 0, 0, 0},
    {SCMP_SYS(rt_sigaction), 0, 0, 0},
    {SCMP_SYS(rt_sigprocmask), 0, 0, 0},
    {SCMP_SYS(rt_sigreturn), 0, 0, 0},
    {SCMP_SYS(restart_syscall), 0, 0, 0},
    {SCMP_SYS(clock_gettime), 0, 0, 0},
    {SCMP_SYS(exit), 0, 0, 0},
    {SCMP_SYS(exit_group), 0, 0, 0},
    // memory, none of it to be run
    {SCMP_SYS(mmap), 2, PROT_EXEC, 0},
    {SCMP_SYS(mprotect), 2, PROT_EXEC, 0},
    {SCMP_SYS(munmap), 0, 0, 0},
    {SCMP_SYS(madvise), 0, 0, 0},
    {SCMP_SYS(brk), 0, 0, 0},
#if !CONFINEMENT_HAS_JAIL
    // a sanitizer's threads and reports
    {SCMP_SYS(sigaltstack), 0, 0, 0},
    {SCMP_SYS(sched_getaffinity), 0, 0, 0},
    {SCMP_SYS(sched_yield), 0, 0, 0},
    {SCMP_SYS(open), 0, 0, 0},
    {SCMP_SYS(openat), 0, 0, 0},
#endif
};

static int add_rows(scmp_filter_ctx filter)
{
    // Its flags stand where no filter sees them: the C library takes clone.
    int result = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]) && result == 0; i++) {
        const struct row *row = &rows[i];
        struct scmp_arg_cmp test =
            SCMP_CMP64(row->argument, SCMP_CMP_MASKED_EQ, row->mask, row->value);
        result = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, row->call, row->mask != 0, &test);
    }
    return result;
}

int confinement_enter(void)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
    if (filter == NULL)
        return -ENOMEM;
    const struct jail jail = {.user = jail_user_of(getppid())};
    int result = capabilities_is_real_root() && CONFINEMENT_HAS_JAIL ? -jail_enter(&jail) : 0;
    if (result == 0)
        result = capabilities_keep(0);
    if (result == 0)
        result = add_rows(filter);
    if (result == 0)
        result = seccomp_load(filter);
    seccomp_release(filter);
    return result;
}
