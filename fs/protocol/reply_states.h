// SPDX-License-Identifier: Apache-2.0
// States that a daemon reports in members of their own. A daemon of release 8e960478 or older has
// them only in its sentences, and this is the one place that reads those.
#pragma once

#include <stdbool.h>

struct json_object;

// Of an error reply: there was no result in time, and the operation continues.
bool reply_is_unfinished(struct json_object *reply);
// Of a row of `nodes`: the node has failed and may still write.
bool reply_node_is_being_fenced(struct json_object *node);
// Of the result of `nodes`: "reservation", "command" or "lease" is among its fence methods.
bool reply_has_fence_method(struct json_object *nodes, const char *method);
