// SPDX-License-Identifier: Apache-2.0
// What the steps of `lunfs cluster` share. Each step first looks at the host and changes only what
// is missing, so a command that is repeated, or was killed, completes the work. A step that fails
// has printed why and returns false.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;

struct setup {
    bool is_dry_run;
    bool is_json;
    uint64_t timeout_ms;         // of each wait for other hosts
    struct json_object *actions; // the sentences of setup_announce
};

// Reports a change that is about to be made. False in a dry run: the caller then skips it.
bool setup_announce(struct setup *setup, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// Prints an error and returns false.
bool setup_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Prints a warning or a notice on standard error.
void setup_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));

// For polling loops: a deadline `timeout_ms` from now, and a short sleep that returns false once
// the deadline has passed.
uint64_t setup_deadline(uint64_t timeout_ms);
bool setup_pause_until(uint64_t deadline);

// A wait for other hosts, which says once what it waits for if it takes more than a few seconds.
struct setup_wait {
    const char *what;
    uint64_t deadline, notice_at;
};

struct setup_wait setup_wait_begin(const struct setup *setup, const char *what);
// As setup_pause_until.
bool setup_wait_pause(struct setup_wait *wait);
