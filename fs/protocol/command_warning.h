// SPDX-License-Identifier: Apache-2.0
// The warnings of the running subcommand of lunfs or lunvm: it did its work, but the user has to
// know something. Whatever prints one also records it here, so that nothing has to be picked out of
// the output. command_event_end posts them as events. For the main thread.
#pragma once

#include <stdbool.h>

struct paths;

// Names an existing file, to which each warning is appended with a zero byte at its end. The
// commands that a command runs inherit it.
#define COMMAND_WARNINGS_VARIABLE "LUNFS_WARNINGS_FILE"

// `sentence` may begin with the label "warning: ", which is not kept. False for a repetition.
bool command_warning_record(const char *sentence);
const struct paths *command_warnings(void);
void command_warnings_forget(void);
