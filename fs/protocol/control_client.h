// SPDX-License-Identifier: Apache-2.0
// The tool's side of the control protocol.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/protocol/control_protocol.h"

struct json_object;
struct text;

// One request on a connection of its own. 0 with *result, the caller's to put; else a negative
// error, the daemon's or our own, and a sentence in `why`. -ENOENT, -ECONNREFUSED: no daemon.
// A user other than root is connected to the read-only socket; -EACCES: the daemon refused.
// `arguments` may be NULL and stays the caller's.
int control_client_call(const char *path, const char *verb, struct json_object *arguments,
                        struct json_object **result, struct text *why);
// The same. `*is_unfinished`: the error is -EBUSY only because the operation takes longer than a
// request waits.
int control_client_try(const char *path, const char *verb, struct json_object *arguments,
                       struct json_object **result, bool *is_unfinished, struct text *why);
// The same for a request that may be repeated: it is sent up to `tries` times while it is
// unfinished. Each such try takes CONTROL_PATIENCE_MS.
int control_client_repeat(const char *path, const char *verb, struct json_object *arguments,
                          unsigned tries, struct json_object **result, bool *is_unfinished,
                          struct text *why);

// A daemon of a release before 0.4.0 may still run after its programs were replaced, and ignores
// the arguments that it does not know. -ERROR_OLD_RELEASE for such a one, with a sentence in `why`.
// Otherwise 0, also if it does not answer: the caller's own request then reports that.
int control_client_check_release(const char *path, struct text *why);
