// SPDX-License-Identifier: Apache-2.0
// The options of a declaration in its job's record, so that any host can complete it:
//
//   {"directory": "/root", "name": "web", "options": [{"name": "memory", "value": "4G"}, ...]}
//
// A file of keys or user data may be gone by then, so its option has "content" too, in hex.
#pragma once

#include "hypervisor/tool/declare/steps.h"

// The caller's; NULL with a sentence in `why`.
struct json_object *stored_call_make(const struct cli_call *call, struct text *why);
// Fills in the options of `step`, whose kind is STEP_DECLARE. For a child: it changes the working
// directory, and keeps the files open. False with a sentence in `why`.
bool stored_call_read(struct json_object *stored, struct step *step, struct text *why);
