// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_programs.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/host/program_find.h"
#include "base/text.h"
#include "fs/tool/setup/setup.h"

bool setup_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0; // as sd_booted(3)
}

bool setup_program_exists(const char *name)
{
    TEXT(path, PATH_MAX);
    return program_find(name, &path);
}

static _Noreturn void become(const char *path, const char *const *words, int output,
                             bool is_detached)
{
    if (is_detached)
        setsid();
    else
        prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    execv(path, (char *const *)(uintptr_t)words);
    perror(path);
    _exit(127);
}

// -1 after a message.
static pid_t spawn(const char *const *words, int output, bool is_detached)
{
    TEXT(path, PATH_MAX);
    if (!program_find(words[0], &path)) {
        setup_fail("cannot run %s: it is not installed", words[0]);
        return -1;
    }
    pid_t child = output >= 0 ? fork() : -1;
    if (child == 0)
        become(path.bytes, words, output, is_detached);
    if (child < 0)
        setup_fail("cannot run %s: %s", words[0], strerror(errno));
    return child;
}

static void show_output(int output)
{
    char bytes[8192];
    ssize_t length = pread(output, bytes, sizeof(bytes), 0);
    if (length > 0)
        fwrite(bytes, 1, (size_t)length, stderr);
}

static bool has_succeeded(const char *const *words, int status, int output)
{
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return true;
    show_output(output);
    if (WIFEXITED(status))
        return setup_fail("%s failed with exit status %d", words[0], WEXITSTATUS(status));
    return setup_fail("%s was killed by signal %d", words[0], WTERMSIG(status));
}

bool setup_program_run(const char *const *words)
{
    int status;
    CLEANUP_CLOSE int output = memfd_create("output", MFD_CLOEXEC);
    pid_t child = spawn(words, output, false);
    return child > 0 && waitpid(child, &status, 0) == child && has_succeeded(words, status, output);
}

enum setup_outcome setup_program_start(const char *const *words, uint64_t wait_ms)
{
    int status;
    uint64_t deadline = setup_deadline(wait_ms);
    CLEANUP_CLOSE int output = memfd_create("output", MFD_CLOEXEC);
    pid_t child = spawn(words, output, true);
    if (child < 0)
        return SETUP_FAILED;
    do {
        if (waitpid(child, &status, WNOHANG) == child)
            return has_succeeded(words, status, output) ? SETUP_DONE : SETUP_FAILED;
    } while (setup_pause_until(deadline));
    return SETUP_STILL_RUNNING;
}

void setup_program_show(const char *const *words)
{
    pid_t child = spawn(words, STDERR_FILENO, false);
    if (child > 0)
        waitpid(child, NULL, 0);
}
