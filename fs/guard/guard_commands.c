// SPDX-License-Identifier: Apache-2.0
#include "fs/guard/guard_commands.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>

#include "base/log.h"

void guard_commands_init(struct guard_commands *commands, struct log *log)
{
    *commands = (struct guard_commands){.log = log};
}

static struct guard_command *find(struct guard_commands *commands, pid_t pid)
{
    for (unsigned i = 0; i < GUARD_COMMANDS_MAX; i++) {
        if (commands->running[i].pid == pid)
            return &commands->running[i];
    }
    return NULL;
}

static void answer(struct guard_commands *commands, int socket, enum guard_message_type type,
                   uint32_t id, uint32_t status)
{
    struct guard_message result = {.type = type, .id = id, .status = status};
    int error = guard_message_send(socket, &result);
    if (error != 0)
        log_warning(commands->log, "cannot report the result of a fence command: %s",
                    strerror(-error));
}

static void begin(struct guard_command *entry, const struct guard_message *request, pid_t pid,
                  enum guard_message_type answer_type, uint64_t now_ms)
{
    entry->pid = pid;
    entry->id = request->id;
    entry->answer = answer_type;
    entry->deadline_ms = now_ms + GUARD_FENCE_TIMEOUT_MS;
    snprintf(entry->name, sizeof(entry->name), "%s", request->name);
}

// Names come from corosync's list of nodes; the command gets them as an argument.
static bool is_node_name(const char *name)
{
    for (const char *at = name; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == 0x7f)
            return false;
    }
    return name[0] != '\0' && name[0] != '-';
}

void guard_commands_fence(struct guard_commands *commands, const char *command,
                          const struct guard_message *request, uint64_t now_ms, int socket)
{
    struct guard_command *entry = find(commands, 0);
    pid_t pid;
    int error = command[0] == '\0' ? -ENOENT : entry == NULL ? -EBUSY : 0;
    if (error == 0 && !is_node_name(request->name))
        error = -EINVAL;
    if (error == 0)
        error = fence_command_spawn(command, request, &pid);
    if (error != 0) {
        log_error(commands->log, 0, "cannot start the fence command against %s: %s", request->name,
                  strerror(-error));
        answer(commands, socket, GUARD_FENCE_RESULT, request->id, 1);
        return;
    }
    begin(entry, request, pid, GUARD_FENCE_RESULT, now_ms);
    log_notice(commands->log, "running %s against %s", command, request->name);
}

int guard_commands_try(const char *command, const char *node_name, uint32_t node_id)
{
    enum { STEP_MS = 100 };
    struct guard_message request = {.node_id = node_id};
    pid_t pid, ended;
    int status;
    snprintf(request.name, sizeof(request.name), "%s", node_name);
    int result = is_node_name(node_name) ? fence_command_spawn(command, &request, &pid) : -EINVAL;
    if (result != 0)
        return result;
    for (unsigned ms = 0; (ended = waitpid(pid, &status, WNOHANG)) == 0; ms += STEP_MS) {
        if (ms >= GUARD_FENCE_TIMEOUT_MS)
            kill(-pid, SIGKILL);
        nanosleep(&(struct timespec){.tv_nsec = STEP_MS * 1000000L}, NULL);
    }
    return ended < 0 ? -errno : fence_command_status(status) != 0;
}

void guard_commands_reservation(struct guard_commands *commands,
                                const struct guard_message *request, pid_t pid, uint64_t now_ms,
                                int socket)
{
    struct guard_command *entry = find(commands, 0);
    if (pid > 0 && entry != NULL)
        begin(entry, request, pid, GUARD_RESERVATION, now_ms);
    else
        answer(commands, socket, GUARD_RESERVATION, request->id, pid < 0 ? (uint32_t)-pid : EBUSY);
}

bool guard_commands_reaped(struct guard_commands *commands, pid_t pid, int wait_status, int socket)
{
    struct guard_command *entry = find(commands, pid);
    if (entry == NULL)
        return false;
    uint32_t status = fence_command_status(wait_status);
    if (entry->answer == GUARD_FENCE_RESULT)
        log_notice(commands->log, "the fence command against %s %s", entry->name,
                   status == 0 ? "succeeded" : "failed");
    else if (status == FENCE_STATUS_UNKNOWN)
        status = ETIMEDOUT;
    entry->pid = 0;
    answer(commands, socket, entry->answer, entry->id, status);
    return true;
}

// A fence command has a process group of its own, for what it starts.
static void kill_group(const struct guard_command *entry)
{
    kill(entry->answer == GUARD_FENCE_RESULT ? -entry->pid : entry->pid, SIGKILL);
}

uint32_t guard_commands_expire(struct guard_commands *commands, uint64_t now_ms, uint32_t wait_ms)
{
    for (unsigned i = 0; i < GUARD_COMMANDS_MAX; i++) {
        struct guard_command *entry = &commands->running[i];
        if (entry->pid == 0)
            continue;
        if (now_ms >= entry->deadline_ms) {
            log_error(commands->log, 0, "%s%s timed out",
                      entry->answer == GUARD_FENCE_RESULT ? "the fence command against "
                                                          : "the reservation command for ",
                      entry->name);
            kill_group(entry);
            entry->deadline_ms = UINT64_MAX;
        } else if (entry->deadline_ms - now_ms < wait_ms) {
            wait_ms = (uint32_t)(entry->deadline_ms - now_ms);
        }
    }
    return wait_ms;
}

void guard_commands_end(struct guard_commands *commands)
{
    for (unsigned i = 0; i < GUARD_COMMANDS_MAX; i++) {
        if (commands->running[i].pid != 0)
            kill_group(&commands->running[i]);
    }
}
