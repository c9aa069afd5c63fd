// SPDX-License-Identifier: Apache-2.0
// Who on this node waits for whom: the requests of the mount and of exports, the operations that
// wait for a lock, and the locks that another node has asked for and this one has not given up.
// Core only.
#pragma once

struct json_object;
struct long_waits;
struct status_source;

// Adds the member "waiters" for `lunfs locks --waiters`, and "count" and "truncated".
void long_waits_to_json(const struct status_source *source, struct json_object *result);

// Until it is freed, each wait that has lasted 30 s is logged once. `source` outlives it.
struct long_waits *long_waits_new(const struct status_source *source);
// May be NULL.
void long_waits_free(struct long_waits *watch);
