// SPDX-License-Identifier: Apache-2.0
// Runs a subcommand for a caller, in a child: that calls one of lunvm, and becomes lunfs for one of
// lunfs. It has an empty directory, a process group of its own, none of the worker's descriptors,
// and an environment that has nothing from the request but the user for events.
#pragma once

#include "base/cli/request.h"
#include "base/host/child.h"
#include "hypervisor/web/broker/request.h"

bool web_child_is_lunvm(const struct cli_request *call);
// `stream` is its standard input and output; -1: none, and the output is kept. `progress` gets its
// progress lines; -1: none. False with a sentence in `why`. Call child_release in either case.
bool web_child_start(struct child *child, const struct request *request,
                     const struct cli_request *call, int stream, int progress, struct text *why);
// Starts it and waits, and kills it if it does not end in WEB_QUERY_S.
bool web_child_run(struct child *child, const struct request *request,
                   const struct cli_request *call, struct text *why);
// What it has printed, which the caller frees. NULL if that is too much.
char *web_child_output(const struct child *child, size_t *length);
// Its result, which is the caller's; NULL if it has none, or a longer one.
struct json_object *web_child_result(const struct child *child, size_t bytes_max);
// Why it has failed.
void web_child_add_failure(const struct child *child, struct text *why);
