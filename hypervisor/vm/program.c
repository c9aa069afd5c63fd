// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/program.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/vm/log/vm_log.h"

// -1: it cannot be run, and we have said so. `end` becomes `its_file`, one of its standard ones;
// -1: it has ours.
static pid_t begin(const char *const *arguments, int end, int its_file)
{
    pid_t child = -1;
    sigset_t none;
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_t files;
    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&files);
    if (end >= 0)
        posix_spawn_file_actions_adddup2(&files, end, its_file);
    if (its_file == STDERR_FILENO)
        posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    int result =
        posix_spawnp(&child, arguments[0], &files, &attributes, (char *const *)arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    if (result != 0)
        vm_log("%s cannot be run: %s", arguments[0], strerror(result));
    return result == 0 ? child : -1;
}

pid_t program_begin(const char *const *arguments, int input)
{
    return begin(arguments, input, STDIN_FILENO);
}

int program_wait(pid_t child)
{
    int waited = 0;
    if (child < 0 || TEMP_FAILURE_RETRY(waitpid(child, &waited, 0)) < 0)
        return -1;
    return WIFEXITED(waited) ? WEXITSTATUS(waited) : -1;
}

bool program_run(const char *const *arguments)
{
    return program_wait(program_begin(arguments, -1)) == 0;
}

bool program_run_quietly(const char *const *arguments, struct text *why)
{
    int ends[2];
    char bytes[512];
    ssize_t got;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return program_run(arguments);
    pid_t child = begin(arguments, ends[1], STDERR_FILENO);
    close(ends[1]);
    while ((got = read(ends[0], bytes, sizeof(bytes))) > 0 || (got < 0 && errno == EINTR)) {
        while (got > 0 && bytes[got - 1] == '\n')
            got--;
        for (ssize_t i = 0; i < got; i++)
            bytes[i] = bytes[i] == '\n' ? ' ' : bytes[i];
        text_add(why, "%.*s", got > 0 ? (int)got : 0, bytes);
    }
    close(ends[0]);
    return program_wait(child) == 0;
}
