// SPDX-License-Identifier: Apache-2.0
// Deletes what Pacemaker and the volumes remember of a host that has left corosync.
#pragma once

#include <stdbool.h>

struct text;

// All return false with one sentence in `why`.
bool host_remove(const char *name, struct text *why);

// The steps around `lunfs cluster remove`. A host that is unknown, or offline, is no failure.
bool host_remove_check(const char *const *names, int count, struct text *why);
bool host_remove_is_online(const char *name);
bool host_remove_records(const char *name, struct text *why);
