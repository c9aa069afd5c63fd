// SPDX-License-Identifier: Apache-2.0
// The words of a machine's control socket: JSON of the shape of QEMU's QMP, so that what speaks
// with one speaks with the other. What there is to say stands in
// docs/reference/control-protocol.md.
//
//   <- {"QMP": {"version": {...}, "capabilities": []}}
//   -> {"execute": "qmp_capabilities"}
//   <- {"return": {}}
//   -> {"execute": "stop", "id": 7}
//   <- {"event": "STOP", "timestamp": {"seconds": 1766408461, "microseconds": 52013}}
//   <- {"return": {}, "id": 7}
//   -> {"execute": "swim"}
//   <- {"error": {"class": "CommandNotFound", "desc": "there is no command swim", "code": 2119}}
//
// Objects follow each other, with or without white space; ours end with a line.
#pragma once

#include <stddef.h>
#include <time.h>

struct json_object;

enum { QMP_REQUEST_BYTES_MAX = 16384, QMP_DEPTH_MAX = 16 };

struct qmp_request {
    struct json_object *whole; // what follows is part of it
    const char *command;
    struct json_object *arguments, *id; // NULL: none
};

// Reads the first request of any bytes: how many it took, 0 if its end is not there yet, or
// -EINVAL: all that follows is lost, too. If it is JSON but no request, `command` is NULL and *why
// a sentence.
int qmp_take(const char *bytes, size_t count, struct qmp_request *request, const char **why);
void qmp_request_deinit(struct qmp_request *request);

// Each returns an object of the caller's. `result` (NULL: {}) becomes part of it, `id` gets another
// reference.
struct json_object *qmp_greeting(void);
struct json_object *qmp_return(struct json_object *result, struct json_object *id);
struct json_object *qmp_error(const char *class, int code, const char *why, struct json_object *id);
struct json_object *qmp_event(const char *name, struct json_object *data, struct timespec when);
