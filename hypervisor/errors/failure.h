// SPDX-License-Identifier: Apache-2.0
// How an operation ends with a failure, in one statement.
#pragma once

#include <stdbool.h>

#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"

// Replaces the sentence and the code of `why`, which the arguments may quote. Returns false.
bool failure(struct text *why, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Keeps the sentence, and gives it `fallback` unless it has a code. Returns false.
bool failure_or(struct text *why, int fallback);
// Adds "SUBJECT: " and what errno means, also for base/host/path_beneath.h. Returns false.
bool failure_of_errno(struct text *why, const char *subject);
// For work that continues: tells the failure as a REMARK_CAUSE, and empties `why`.
void failure_remark(struct text *why, int fallback, const struct remarks *remarks);
