// SPDX-License-Identifier: Apache-2.0
#include "base/host/program_answer.h"

#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/memory.h"

// Ours, and the request for the exact bytes of names. The caller frees the array.
static char **environment_for_answer(void)
{
    size_t count = 0;
    while (environ[count] != NULL)
        count++;
    char **variables = memory_new((count + 2) * sizeof(*variables));
    variables[0] = (char *)ESCAPE_RAW_JSON_VARIABLE "=1";
    memcpy(variables + 1, environ, count * sizeof(*variables));
    return variables;
}

static pid_t begin(const char *const *arguments, int output)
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
    posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    CLEANUP_FREE char **variables = environment_for_answer();
    int result = posix_spawnp(&child, arguments[0], &files, &attributes, (char *const *)arguments,
                              variables);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    if (result != 0)
        (void)fprintf(stderr, "%s: %s cannot be run: %s\n", program_invocation_short_name,
                      arguments[0], strerror(result));
    return result == 0 ? child : -1;
}

struct json_object *program_ask(const char *const *arguments)
{
    int ends[2], status;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return NULL;
    pid_t child = begin(arguments, ends[1]);
    close(ends[1]);
    struct json_object *answer = child >= 0 ? json_object_from_fd(ends[0]) : NULL;
    close(ends[0]);
    if (child >= 0 && TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) == child && status == 0)
        return answer;
    json_object_put(answer);
    return NULL;
}
