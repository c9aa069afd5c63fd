// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/confined.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <seccomp.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/host/capabilities.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"

enum { NOBODY = 65534, WHY_BYTES = 1024, PARSING_CPU_S = 20 };
#define MEMORY_BYTES_MAX (UINT64_C(1) << 30)

// --- the child -----------------------------------------------------------------------------------

void confined_send(int output, struct confined_record record, const void *payload)
{
    if (write(output, &record, sizeof(record)) != sizeof(record))
        _exit(1);
    for (size_t done = 0; done < record.length;) {
        ssize_t count = write(output, (const char *)payload + done, record.length - done);
        if (count <= 0)
            _exit(1);
        done += (size_t)count;
    }
}

static bool close_others(int input, int output)
{
    int first = 0;
    const int kept[] = {input < output ? input : output, input < output ? output : input};
    for (size_t i = 0; i < 2; i++) {
        if (kept[i] > first && close_range((unsigned)first, (unsigned)kept[i] - 1, 0) != 0)
            return false;
        first = kept[i] + 1;
    }
    return close_range((unsigned)first, ~0u, 0) == 0;
}

// An archive takes as long as its size demands. A sanitizer maps terabytes for its shadow.
static bool limit_resources(const struct confined_job *job)
{
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
    setrlimit(RLIMIT_DATA, &(struct rlimit){MEMORY_BYTES_MAX, MEMORY_BYTES_MAX});
#endif
    if (job->input < 0)
        setrlimit(RLIMIT_CPU, &(struct rlimit){PARSING_CPU_S, PARSING_CPU_S});
    return prctl(PR_SET_DUMPABLE, 0) == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0;
}

// In a user namespace there may be no other user to become.
static bool drop_privileges(void)
{
    if (geteuid() == 0 && setgroups(0, NULL) == 0 && setresgid(NOBODY, NOBODY, NOBODY) == 0 &&
        setresuid(NOBODY, NOBODY, NOBODY) != 0)
        return false;
    return capabilities_keep(0) == 0;
}

static bool filter_calls(void)
{
    static const int calls[] = {
        SCMP_SYS(pread64), SCMP_SYS(write),      SCMP_SYS(brk),           SCMP_SYS(munmap),
        SCMP_SYS(mremap),  SCMP_SYS(madvise),    SCMP_SYS(futex),         SCMP_SYS(getrandom),
        SCMP_SYS(time),    SCMP_SYS(exit_group), SCMP_SYS(clock_gettime), SCMP_SYS(gettimeofday),
    };
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EACCES));
    int result = filter == NULL ? -ENOMEM
                                : seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 1,
                                                   SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0));
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]) && result == 0; i++)
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, calls[i], 0);
    if (result == 0)
        result = seccomp_load(filter);
    seccomp_release(filter);
    errno = -result;
    return result == 0;
}

static void become_child(const struct confined_job *job, int output)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP}; // the parent's handlers clean up
    TEXT(why, WHY_BYTES);
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        signal(signals[i], SIG_IGN);
    charset_preload();
    bool is_confined = close_others(job->input, output) && drop_privileges() &&
                       limit_resources(job) && filter_calls();
    if (!is_confined)
        text_fail(&why, CODE_HOST_RESOURCES, "cannot confine the process that reads it: %s",
                  strerror(errno));
    bool is_done = is_confined && job->work(job->context, output, &why);
    confined_send(output,
                  (struct confined_record){.kind = is_done ? CONFINED_DONE : CONFINED_FAILED,
                                           .length = (uint32_t)why.length},
                  why.bytes);
    _exit(0);
}

// --- the parent ----------------------------------------------------------------------------------

static bool read_all(int input, void *buffer, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count = TEMP_FAILURE_RETRY(read(input, (char *)buffer + done, length - done));
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

static bool receive(const struct confined_job *job, int input, struct text *why)
{
    CLEANUP_FREE char *payload = memory_new(CONFINED_PAYLOAD_BYTES_MAX + 1);
    struct confined_record record;
    while (read_all(input, &record, sizeof(record)) && record.kind <= CONFINED_DATA &&
           record.length <= CONFINED_PAYLOAD_BYTES_MAX && read_all(input, payload, record.length)) {
        payload[record.length] = '\0';
        if (record.kind == CONFINED_FAILED)
            text_fail(why, CODE_SOURCE, "%.*s", WHY_BYTES, payload);
        if (record.kind == CONFINED_FAILED || record.kind == CONFINED_DONE)
            return record.kind == CONFINED_DONE;
        if (!job->take(job->context, &record, payload, why))
            return false;
    }
    text_fail(why, CODE_SOURCE,
              "the process that reads it has crashed, or has exceeded its memory or time");
    return false;
}

bool confined_run(const struct confined_job *job, struct text *why)
{
    int ends[2] = {-1, -1};
    pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child == 0)
        become_child(job, ends[1]);
    if (child < 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot start a process to read it: %s",
                  strerror(errno));
    cleanup_close_descriptor(&ends[1]);
    CLEANUP_CLOSE int input = ends[0];
    if (child < 0)
        return false;
    fcntl(input, F_SETPIPE_SZ, CONFINED_PAYLOAD_BYTES_MAX);
    bool is_done = receive(job, input, why);
    kill(child, SIGKILL);
    TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    return is_done;
}
