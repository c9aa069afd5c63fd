// SPDX-License-Identifier: Apache-2.0
// The report of lunfs qualify. It is meant to be shared, so hosts and paths are numbers in it, and
// it has no name, serial number, key or address.
#pragma once

#include "fs/qualify/trial.h"

struct json_object;

enum verdict {
    VERDICT_PASSED,
    VERDICT_CONDITIONAL, // only with the report's mount options
    VERDICT_FAILED,
    VERDICT_INCOMPLETE,
};

enum verdict qualify_verdict(const struct trial *trial);
// The caller releases it.
struct json_object *qualify_report(const struct trial *trial, uint64_t elapsed_ms);
// The same report as text, on standard output.
void qualify_report_print(struct json_object *report);
