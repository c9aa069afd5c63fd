// SPDX-License-Identifier: Apache-2.0
// The supervisor's connection to the guest agent: one command at a time, from the event loop,
// without ever waiting. The agent's port serves one client, so the line is closed between uses.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct event_base;
struct json_object;
struct text;

// `result` is NULL after a failure, which `why` explains: CODE_PROGRAM_FAILED if the agent has
// refused, and CODE_GUEST_SILENT if it may still carry the command out. Neither outlasts the call.
typedef void agent_line_done(void *context, struct json_object *result, const struct text *why);

// Zeroed but for the first three members: it is closed.
struct agent_line {
    struct event_base *base;
    agent_line_done *done;
    void *context;
    struct event *readable; // NULL: it is not connected
    struct event *limit;    // NULL: nothing is asked
    const char *command;
    uint32_t sync_id;
    bool is_synced;
    size_t received;
    char bytes[4096];
};

// Connects to the socket `path` if need be, and gives the agent `sync_ms`, in whole seconds, to
// show itself. `done` is called once, and never from within this call.
void agent_line_ask(struct agent_line *line, const char *path, const char *command, int sync_ms);
// `done` is not called for a command that is under way.
void agent_line_close(struct agent_line *line);
