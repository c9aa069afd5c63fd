// SPDX-License-Identifier: Apache-2.0
// Runs the checks, and prints their results as a page.
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct host_facts;
struct json_object;

// Names of checks or of areas. An empty `only` selects all.
struct examine_filter {
    struct paths only, skip;
};

// Whether a check or an area has this name.
bool examine_is_name(const char *name);
// {"checks": [{name, summary}]} for all checks. The caller releases it.
struct json_object *examine_list(void);
// For the caller to release:
//   {"errors", "warnings", "notes", "skipped", "passed": counts of the entries in
//    "checks": [{name, volume, status, finding, remedy}]}
// A check has one entry for each finding, or one with the status "ok".
struct json_object *examine_run(const struct host_facts *host, const struct examine_filter *filter);
// Prints such a result on standard output; the checks that passed only if `shows_all`.
void examine_print(struct json_object *result, bool shows_all);
