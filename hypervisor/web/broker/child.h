// SPDX-License-Identifier: Apache-2.0
// Runs lunvm or lunfs for a caller: without a shell, in an empty directory, in a process group of
// its own, and with an environment that has nothing from the request but the user for events.
#pragma once

#include "base/host/child.h"
#include "base/host/paths.h"
#include "hypervisor/web/broker/request.h"

// `stream` is its standard input and output; -1: none, and the output is kept. `progress` gets its
// progress lines; -1: none. False with errno. Call child_release in either case.
bool web_child_start(struct child *child, const struct request *request, const struct paths *words,
                     int stream, int progress);
// Starts it and waits, and kills it if it does not end in that time.
// False with a sentence in `why`.
bool web_child_run(struct child *child, const struct request *request, const struct paths *words,
                   int timeout_ms, struct text *why);
// What it has printed, which the caller frees. NULL if that is too much.
char *web_child_output(const struct child *child, size_t *length);
// Why it has failed: the end of its standard error, or else its status.
void web_child_add_failure(const struct child *child, struct text *why);
