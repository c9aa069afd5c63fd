// SPDX-License-Identifier: Apache-2.0
// The command `stats`: this node's counters and latency histograms, as
// docs/reference/control-protocol.md describes them. It reads only memory, so it answers while the
// mount joins, is suspended or has failed.
#pragma once

struct json_object;
struct status_source;

// With the argument "disks": false, the list of disks stays empty. Never fails. In a coroutine it
// pauses between disks, but it waits for nothing.
int status_stats(struct status_source *source, struct json_object *arguments,
                 struct json_object *result, const char **why);
