// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/vnc/vnc_sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <seccomp.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/host/capabilities.h"
#include "hypervisor/link/screen/screen_files.h"

enum { NOBODY = 65534 };

static const int calls[] = {
    SCMP_SYS(read),         SCMP_SYS(write),  SCMP_SYS(sendto),       SCMP_SYS(recvfrom),
    SCMP_SYS(close),        SCMP_SYS(poll),   SCMP_SYS(ppoll),        SCMP_SYS(select),
    SCMP_SYS(pselect6),     SCMP_SYS(brk),    SCMP_SYS(munmap),       SCMP_SYS(mremap),
    SCMP_SYS(futex),        SCMP_SYS(getpid), SCMP_SYS(getrandom),    SCMP_SYS(clock_gettime),
    SCMP_SYS(gettimeofday), SCMP_SYS(time),   SCMP_SYS(rt_sigreturn), SCMP_SYS(restart_syscall),
    SCMP_SYS(exit_group),
};

static int add_rules(scmp_filter_ctx filter)
{
    // The other descriptors are shared with other viewers, so only the connection may be changed.
    const struct scmp_arg_cmp output = SCMP_A0(SCMP_CMP_EQ, SCREEN_FILE_OUTPUT, 0);
    const struct {
        int call;
        unsigned count;
        struct scmp_arg_cmp tests[2];
    } rules[] = {
        {SCMP_SYS(mmap), 1, {SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0)}},
        {SCMP_SYS(fcntl), 2, {output, SCMP_A1(SCMP_CMP_EQ, F_GETFL, 0)}},
        {SCMP_SYS(fcntl), 2, {output, SCMP_A1(SCMP_CMP_EQ, F_SETFL, 0)}},
        {SCMP_SYS(setsockopt), 1, {output}},
        {SCMP_SYS(getpeername), 1, {output}},
    };
    int result = 0;
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]) && result == 0; i++)
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, calls[i], 0);
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]) && result == 0; i++)
        result = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, rules[i].call, rules[i].count,
                                        rules[i].tests);
    return result;
}

// Other processes of that user must not trace this one.
static int drop_privileges(void)
{
    if (geteuid() == 0 && (setgroups(0, NULL) != 0 || setresgid(NOBODY, NOBODY, NOBODY) != 0 ||
                           setresuid(NOBODY, NOBODY, NOBODY) != 0))
        return -errno;
    if (prctl(PR_SET_DUMPABLE, 0) != 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0)
        return -errno;
    return capabilities_keep(0);
}

int vnc_sandbox_enter(void)
{
    // libgcrypt aborts if it cannot read its FIPS setting for any reason but this one.
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EACCES));
    if (filter == NULL)
        return -ENOMEM;
    int result = drop_privileges();
    if (result == 0)
        result = add_rules(filter);
    if (result == 0)
        result = seccomp_load(filter);
    seccomp_release(filter);
    return result;
}
