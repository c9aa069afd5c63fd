// SPDX-License-Identifier: Apache-2.0
// After a forced fail-over both sites have a primary copy. This finds what each has changed since
// the last state that they had in common, from extent maps and without reading data.
#pragma once

#include "hypervisor/manage/plan/site.h"

// For elements of the two sites' reports (copies.h).
bool divergence_exists(struct json_object *here, struct json_object *there);

// Sets "changes" in each element of `report` that has diverged from that of `other`:
// {"since": STATE or null, "file_count", "bytes", "files": [the first few names]}.
void divergence_measure(const struct site *site, struct json_object *report,
                        struct json_object *other);
// "4.00 MiB in 2 files (disk0.raw, vm.json)", for an element that has been measured.
void divergence_describe(struct json_object *copy, struct text *text);
