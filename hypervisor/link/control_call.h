// SPDX-License-Identifier: Apache-2.0
// The other end of a machine's control socket.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct text;

// How often a caller repeats system_powerdown: a guest that is booting misses the button.
enum { CONTROL_PRESS_AGAIN_MS = 20000 };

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

// The same for QEMU's agent in the guest, at the machine's socket "agent"; waits for a minute at
// most.
bool agent_call(int socket, const char *command, struct json_object **result, struct text *why);
bool agent_call_with(int socket, const char *command, struct json_object *arguments,
                     struct json_object **result, struct text *why);
