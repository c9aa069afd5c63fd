// SPDX-License-Identifier: Apache-2.0
// The jobs of this node's volumes: which are due, and how old their copies are.
#pragma once

#include "fs/replicate/replicated.h"

struct metrics;

// What users see of a record that has its "directory". For the caller to release.
struct json_object *schedule_describe(struct json_object *record);
// Those of the volume that holds `mount`, or with NULL of all volumes. NULL with a reason in `why`.
struct json_object *schedule_list(const char *mount, struct text *why);
bool schedule_is_due(struct json_object *record);
// Runs the jobs that are due, a few at a time, each in a child process that calls `run`. While one
// lasts, others that become due are started too. False if one has failed; that was printed.
bool schedule_run_due(bool (*run)(const char *directory));
// The descriptions for a volume, at most a minute or two old, without waiting for its LUN. NULL if
// there are none yet. Only root's call renews them.
struct json_object *schedule_cached(const char *mount, const char *control_socket);
