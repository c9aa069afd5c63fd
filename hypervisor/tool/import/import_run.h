// SPDX-License-Identifier: Apache-2.0
// Imports one VM: reads the source, makes the plan, and shows it or carries it out.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/storage/import/import_store.h"

struct import_plan;

// The source is `store`, or, if that is NULL, what the call's operands name. Returns the exit
// status.
int import_run(const struct cli_call *call, const struct import_store *store);
// import_report.c. As lines, or in the JSON result: as "plan", or added to the array `plans` unless
// that is NULL.
void import_plan_show(void *plans, const struct import_plan *plan);
