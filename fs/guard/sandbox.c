// SPDX-License-Identifier: Apache-2.0
// Why a trap and not an error from the filter itself: the handler is what can say which call it
// was.
#include "fs/guard/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/fuse.h>
#include <linux/io_uring.h>
#include <sched.h>
#include <seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/host/capabilities.h"
#include "base/text.h"
#include "fs/export/direct/direct_abi.h"

#ifndef PR_SET_VMA
#define PR_SET_VMA 0x53564d41
#endif

// --- the list --------------------------------------------------------------------------------

enum who { GUARD = 1 << SANDBOX_GUARD, WORKER = 1 << SANDBOX_WORKER, BOTH = GUARD | WORKER };

// Allowed is what `mask` leaves equal to `value` in argument `argument`.
struct test {
    unsigned argument;
    uint64_t mask, value;
};

enum { TESTS_MAX = 9 };

#define WHOLE 0xffffffffu // arguments of type int: what stands above them is not looked at

struct condition {
    int error;            // 0, or the filter itself fails the call with this
    bool of_this_process; // the test's value is its number
    unsigned test_count;  // each is enough; 0: always
    struct test tests[TESTS_MAX];
};

static const struct condition ALWAYS = {0};
static const struct condition SAID_TO_BE_MISSING = {.error = ENOSYS};
__attribute__((unused)) static const struct condition FAILS = {.error = EPERM};
__attribute__((unused)) static const struct condition PROCESSES_FAIL = {
    .error = EPERM, .test_count = 1, .tests = {{0, CLONE_THREAD, 0}}};
static const struct condition KNOWN_REQUESTS = {
    .test_count = 9,
    .tests = {{1, WHOLE, BLKGETSIZE64},
              {1, WHOLE, BLKSSZGET},
              {1, WHOLE, BLKDISCARD},
              {1, WHOLE, BLKZEROOUT},
              {1, WHOLE, FUSE_DEV_IOC_CLONE},
              {1, WHOLE, FIONREAD},
              {1, WHOLE, TCGETS},
              {1, 0xfff0, DIRECT_IOCTL_TYPE << 8 | DIRECT_SESSION_COMMANDS},
              {1, 0xfff0, DIRECT_IOCTL_TYPE << 8 | (DIRECT_SESSION_COMMANDS + 0x10)}},
};
static const struct condition NOT_WRITTEN_AND_RUN = {
    .test_count = 3,
    .tests = {{2, PROT_WRITE | PROT_EXEC, 0},
              {2, PROT_WRITE | PROT_EXEC, PROT_WRITE},
              {2, PROT_WRITE | PROT_EXEC, PROT_EXEC}},
};
static const struct condition NOT_MADE_CODE = {
    .test_count = 1,
    .tests = {{2, PROT_EXEC, 0}},
};
static const struct condition THREADS_ALONE = {
    .test_count = 1,
    .tests = {{0, CLONE_THREAD, CLONE_THREAD}},
};
static const struct condition NAMES_ALONE = {
    .test_count = 3,
    .tests = {{0, WHOLE, PR_SET_NAME}, {0, WHOLE, PR_GET_NAME}, {0, WHOLE, PR_SET_VMA}},
};
static const struct condition KNOWN_FAMILIES = {
    .test_count = 4,
    .tests = {{0, WHOLE, AF_UNIX},
              {0, WHOLE, AF_INET},
              {0, WHOLE, AF_INET6},
              {0, WHOLE, AF_NETLINK}},
};
static const struct condition WITH_EMPTY_PATH = {.test_count = 1,
                                                 .tests = {{4, WHOLE, AT_EMPTY_PATH}}};
static const struct condition LOCAL_FAMILY = {.test_count = 1, .tests = {{0, WHOLE, AF_UNIX}}};
static const struct condition LIMITS_READ = {.test_count = 1, .tests = {{2, UINT64_MAX, 0}}};
static const struct condition ENABLING_ALONE = {
    .test_count = 1, .tests = {{1, WHOLE, IORING_REGISTER_ENABLE_RINGS}}};
static const struct condition TERMINAL_READ = {.test_count = 1, .tests = {{1, WHOLE, TCGETS}}};
static const struct condition NO_SIGNAL = {.test_count = 1, .tests = {{1, WHOLE, 0}}};
static const struct condition OWN_THREADS = {
    .of_this_process = true,
    .test_count = 1,
    .tests = {{0, WHOLE, 0}},
};

struct call {
    int number;
    enum who who;
    const struct condition *condition;
};

#define SANDBOX_CALL(name, who, condition, why) {SCMP_SYS(name), who, &(condition)},
static const struct call calls[] = {
#include "fs/guard/sandbox_calls.def"
};
#undef SANDBOX_CALL

// --- the filter ------------------------------------------------------------------------------

static int add_tested(scmp_filter_ctx filter, uint32_t action, int number, const struct test *test)
{
    struct scmp_arg_cmp compare =
        SCMP_CMP64(test->argument, SCMP_CMP_MASKED_EQ, test->mask, test->value);
    return seccomp_rule_add_array(filter, action, number, 1, &compare);
}

static int add_call(scmp_filter_ctx filter, const struct call *call)
{
    const struct condition *condition = call->condition;
    uint32_t action = condition->error != 0 ? SCMP_ACT_ERRNO(condition->error) : SCMP_ACT_ALLOW;
    if (condition->test_count == 0)
        return seccomp_rule_add(filter, action, call->number, 0);
    int result = 0;
    for (unsigned i = 0; i < condition->test_count && result == 0; i++) {
        struct test test = condition->tests[i];
        if (condition->of_this_process)
            test.value = (uint64_t)getpid();
        result = add_tested(filter, action, call->number, &test);
    }
    return result;
}

static int add_calls(scmp_filter_ctx filter, enum sandbox_process process)
{
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
        if ((calls[i].who & 1u << process) == 0)
            continue;
        int result = add_call(filter, &calls[i]);
        if (result != 0)
            return result;
    }
    return 0;
}

// Sorted as a tree, because each call of a lane goes through it; threads that are there already are
// confined too; no new privileges comes with it.
static int set_filter(enum sandbox_process process)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_TRAP);
    if (filter == NULL)
        return -ENOMEM;
    int result = seccomp_attr_set(filter, SCMP_FLTATR_CTL_TSYNC, 1);
    if (result == 0)
        result = seccomp_attr_set(filter, SCMP_FLTATR_CTL_OPTIMIZE, 2);
    if (result == 0)
        result = add_calls(filter, process);
    if (result == 0)
        result = seccomp_load(filter);
    seccomp_release(filter);
    return result;
}

// --- what is refused -------------------------------------------------------------------------

// A handler is told nothing but the signal: its process's words stand here, set once, before the
// filter. The simulator's nodes are never confined.
static struct sandbox_refused *refused_words;

static long refusal(int number)
{
    // What this list could not know of (the newest call of the headers it was made with).
    return number > SYS_set_mempolicy_home_node ? -ENOSYS : -EPERM;
}

static void set_result(ucontext_t *context, long result)
{
#if defined(__x86_64__)
    context->uc_mcontext.gregs[REG_RAX] = result;
#elif defined(__aarch64__)
    context->uc_mcontext.regs[0] = (unsigned long long)result;
#else
#error "where does this architecture keep the result of a system call?"
#endif
}

static void on_refused(int signal, siginfo_t *info, void *context)
{
    (void)signal;
    unsigned number = (unsigned)info->si_syscall;
    if (number < SANDBOX_CALLS)
        atomic_fetch_or(&refused_words->asked[number / 64], (uint64_t)1 << number % 64);
    set_result(context, refusal(info->si_syscall));
}

static int catch_refusals(struct sandbox_refused *refused)
{
    struct sigaction action = {.sa_sigaction = on_refused, .sa_flags = SA_SIGINFO | SA_NODEFER};
    sigset_t trap;
    sigemptyset(&trap);
    sigaddset(&trap, SIGSYS);
    sigprocmask(SIG_UNBLOCK, &trap, NULL);
    refused_words = refused;
    return sigaction(SIGSYS, &action, NULL) == 0 ? 0 : -errno;
}

bool sandbox_next_refused(struct sandbox_refused *refused, char name[SANDBOX_CALL_BYTES])
{
    for (unsigned number = 0; number < SANDBOX_CALLS; number++) {
        uint64_t bit = (uint64_t)1 << number % 64;
        uint64_t news = atomic_load(&refused->asked[number / 64]) & ~refused->told[number / 64];
        if ((news & bit) == 0)
            continue;
        refused->told[number / 64] |= bit;
        char *known = seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, (int)number);
        snprintf(name, SANDBOX_CALL_BYTES, "%s (%u)", known != NULL ? known : "system call",
                 number);
        free(known);
        return true;
    }
    return false;
}

// --- capabilities ----------------------------------------------------------------------------

// The guard: memory that it maps later is to be locked as well. The worker: that, the
// heartbeat's priority, and the owners of export sockets.
static uint64_t kept_capabilities(enum sandbox_process process, uint16_t port)
{
    uint64_t kept = (uint64_t)1 << CAP_IPC_LOCK;
    if (process == SANDBOX_WORKER)
        kept |= (uint64_t)1 << CAP_SYS_NICE | (uint64_t)1 << CAP_CHOWN;
    if (port > 0 && port < 1024)
        kept |= (uint64_t)1 << CAP_NET_BIND_SERVICE;
    return kept;
}

int sandbox_enter(enum sandbox_process process, uint16_t port, struct sandbox_refused *refused)
{
    int result = capabilities_keep(kept_capabilities(process, port));
    if (result == 0)
        result = catch_refusals(refused);
    return result == 0 ? set_filter(process) : result;
}
