// SPDX-License-Identifier: Apache-2.0
#include "tests/combinations/actor.h"

#include <errno.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

int64_t clock_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

unsigned actor_below(struct actor *actor, unsigned end)
{
    return (unsigned)random_below(&actor->random, end);
}

void actor_begin(struct actor *actor, const char *call)
{
    actor->call = call;
    actor->since_ms = clock_ms();
}

bool actor_end(struct actor *actor, long result)
{
    int64_t took_ms = clock_ms() - actor->since_ms;
    actor->since_ms = 0;
    actor->call_count++;
    actor->longest_ms = took_ms > actor->longest_ms ? took_ms : actor->longest_ms;
    if (result == -ENOSPC && actor->run->fill_phase % 2 == 1)
        actor->full_count++;
    else if (result < 0)
        actor_fail(actor, "%s", strerror((int)-result));
    return result >= 0;
}

void actor_fail(struct actor *actor, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    fprintf(stderr, "node %u, %s, fill phase %u: %s\n", actor->node + 1, actor->call,
            actor->run->fill_phase, text);
    actor->run->has_failed = actor->run->must_stop = true;
}

void actor_path(const struct actor *actor, unsigned node, const char *name, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "/proc/%s/root%s/%s", actor->run->node_pids[node], actor->run->mount,
             name);
}

// The wait status, or -1.
static int spawn_in_node(const struct actor *actor, const char *command, int output)
{
    const char *arguments[] = {"nsenter", "--target",        actor->run->node_pids[actor->node],
                               "--mount", "--net",           "--ipc",
                               "--pid",   "--uts",           "env",
                               "-C",      actor->run->mount, "sh",
                               "-c",      command,           NULL};
    posix_spawn_file_actions_t actions;
    pid_t child;
    int status = -1;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
    if (posix_spawnp(&child, arguments[0], &actions, NULL, (char *const *)arguments, environ) == 0)
        waitpid(child, &status, 0);
    posix_spawn_file_actions_destroy(&actions);
    return status;
}

bool actor_command(struct actor *actor, const char *call, const char *format, ...)
{
    char command[256], said[768] = "";
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(command, sizeof(command), format, arguments);
    va_end(arguments);
    int output = memfd_create("output", MFD_CLOEXEC);
    actor_begin(actor, call);
    int status = spawn_in_node(actor, command, output);
    bool was_full = status != 0 && pread(output, said, sizeof(said) - 1, 0) > 0 &&
                    (strstr(said, strerror(ENOSPC)) != NULL || strstr(said, "nearly full") != NULL);
    close(output);
    actor_end(actor, was_full ? -ENOSPC : 0);
    if (status != 0 && !was_full)
        actor_fail(actor, "`%s` ended with wait status %d: %s", command, status, said);
    return status == 0;
}

const char *file_name(unsigned file)
{
    static const char *const names[FILES] = {"files/0", "files/1", "disk/2"};
    return names[file];
}
