// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/text.h"

#define OWN_PREFIX "lunfs: "

_Noreturn static void execute(const char *const *arguments, int in, int out, int errors,
                              pid_t parent)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        dup2(in >= 0 ? in : null, STDIN_FILENO) >= 0 &&
        dup2(out >= 0 ? out : null, STDOUT_FILENO) >= 0 && dup2(errors, STDERR_FILENO) >= 0)
        execvp(arguments[0], (char *const *)arguments);
    dprintf(errors, "cannot run %s: %s\n", arguments[0], strerror(errno));
    _exit(127);
}

bool child_start(struct child *child, const char *const *arguments, int in, int out,
                 struct text *why)
{
    pid_t parent = getpid();
    child->errors = memfd_create("errors", MFD_CLOEXEC);
    child->pid = child->errors >= 0 ? fork() : -1;
    if (child->pid == 0)
        execute(arguments, in, out, child->errors, parent);
    if (child->pid > 0)
        return true;
    text_add(why, "cannot run %s: %s", arguments[0], strerror(errno));
    cleanup_close_descriptor(&child->errors);
    return false;
}

bool child_finish(struct child *child, struct text *why)
{
    char printed[2048] = {0}, *rest = NULL;
    int status = -1;
    while (waitpid(child->pid, &status, 0) < 0 && errno == EINTR)
        continue;
    bool is_silent = pread(child->errors, printed, sizeof(printed) - 1, 0) <= 0;
    close(child->errors);
    child->pid = 0;
    const char *separator = "";
    for (char *line = strtok_r(printed, "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest), separator = "; ") {
        size_t skipped = strncmp(line, OWN_PREFIX, strlen(OWN_PREFIX)) ? 0 : strlen(OWN_PREFIX);
        if (status == 0)
            escape_fprintf(stderr, "%s\n", line);
        else
            text_add(why, "%s%s", separator, line + skipped);
    }
    if (status != 0 && is_silent)
        text_add(why, "a child process has ended with %s %d",
                 WIFSIGNALED(status) ? "signal" : "status",
                 WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    return status == 0;
}

bool child_run(const char *const *arguments, struct text *why)
{
    struct child child;
    return child_start(&child, arguments, -1, -1, why) && child_finish(&child, why);
}
