// SPDX-License-Identifier: Apache-2.0
// The order of a cluster's backups and generations, across all jobs and places (rule 129). A stamp
// is the date in seconds, but always more than the one before. So it stays ahead after a run with a
// wrong clock, and compares with the dates of release 0.4.0.
#pragma once

#include <stdint.h>

struct json_object;

// More than `least`, too. It is recorded if the cluster's settings can be written, so that a full
// volume fails no backup of another.
uint64_t stamp_next(uint64_t least);
// Of a catalog's entry or a generation's "about"; its date if it has none.
uint64_t stamp_of(struct json_object *about);
