// SPDX-License-Identifier: Apache-2.0
// The other end of a machine's control socket.
//
// A supervisor that is older than the release before is only watched, migrated, saved or stopped.
// Any other command fails with CODE_OTHER_RELEASE, and is not sent.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct json_object;
struct text;

// How often a caller repeats system_powerdown: a guest that is booting misses the button.
enum { CONTROL_PRESS_AGAIN_MS = 20000 };

// A command without effect that fails in this way too.
#define CONTROL_CHECK_RELEASE "query-commands"

// A call at this socket fails if the other end is silent for so long, which is more than 0.
void control_limit_wait(int socket, uint64_t ms);

// Has one command carried out at `socket`, a new connection (vm_connect), which is closed, and
// waits for it. `arguments` (may be NULL) stay the caller's; `result` (may be NULL) gets the
// answer, the caller's to put. False with a sentence in `why`.
bool control_call(int socket, const char *command, struct json_object *arguments,
                  struct json_object **result, struct text *why);

struct control_listener {
    void (*hear)(void *context, struct json_object *event); // the whole message; not its to keep
    void *context;
};

// The same, with the events that come until the answer.
bool control_follow(int socket, const char *command, struct json_object *arguments,
                    const struct control_listener *listener, struct text *why);

// Several commands over one connection. Zeroed: it is closed.
struct control_session {
    FILE *answers;
    const struct control_listener *listener; // NULL, or it gets the events before each answer
};

// Takes `socket`, also if it fails.
bool control_session_open(struct control_session *session, int socket, struct text *why);
bool control_session_call(const struct control_session *session, const char *command,
                          struct json_object *arguments, struct json_object **result,
                          struct text *why);
void control_session_close(struct control_session *session);

// The byte before an answer to guest-sync-delimited, and the waits for that and for other answers.
enum { AGENT_MARK = 0xff, AGENT_SYNC_MS = 5000, AGENT_WORK_MS = 60000 };
// Explains a missing answer. `is_there`: the agent has answered guest-sync-delimited.
void agent_fail_silent(bool is_there, struct text *why);

// control_call for QEMU's agent in the guest, at the machine's socket "agent"; waits for a minute
// at most.
bool agent_call(int socket, const char *command, struct json_object **result, struct text *why);
bool agent_call_with(int socket, const char *command, struct json_object *arguments,
                     struct json_object **result, struct text *why);
