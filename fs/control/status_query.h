// SPDX-License-Identifier: Apache-2.0
// The control command `query`: puts one read-only question to all nodes of the volume
// (fs/query/query_exchange.h), and answers the questions of other nodes. No answer waits for a
// lock, and only that to "freeing" for the LUN. Metadata thread only.
//
//   query {"question": "stats"}  ->  "nodes": [{"node", "node_id", "state", "self",
//                                               "answer": object or null, "problem": text or null}]
//
// docs/reference/control-protocol.md lists the questions and their answers.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "dlm/dlm.h"

struct json_object;
struct status_queries;
struct status_source;

// Sets source->queries and begins the history, once the volume is started. `source` outlives it.
void status_queries_start(struct status_source *source);
// After the control server has ended, and before the cluster is left. Harmless if it was not
// started. Waits.
void status_queries_stop(struct status_source *source);
// A frame from another node; ignored unless started.
void status_queries_receive(struct status_source *source, struct dlm_node from,
                            const uint8_t *bytes, size_t length);

int status_query(struct status_source *source, struct json_object *arguments,
                 struct json_object *result, const char **why);
// The control command `freeing`: what is still to be freed on the whole volume (space_query.h).
int status_query_freeing(struct status_source *source, struct json_object *arguments,
                         struct json_object *result, const char **why);
// The `ask_others` of own_lun_config; `context` is a struct status_source.
bool status_query_has_own_lun(void *context);
