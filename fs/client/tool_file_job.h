// SPDX-License-Identifier: Apache-2.0
// What the daemon does to one file in the background, for verbs that begin it, show how far it is,
// and end it on Ctrl-C, with the file as good as it is by then (fs/control/status_file_job.h).
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include "fs/client/tool_target.h"

struct tool_file {
    const char *name; // as it was given
    struct tool_target target;
    int descriptor; // so that its number stays its own; the caller closes it
    struct stat found;
};

// Opens a regular file of a mount with open(2)'s `flags`. False: the reason was printed, and there
// is nothing to close.
bool tool_file_open(const char *name, int flags, struct tool_file *file);
// Asks the daemon about the file; prints the error. NULL then.
struct json_object *tool_file_ask(const struct tool_file *file, const char *verb,
                                  const char *action);
// Begins the job `verb`, or watches it if it is under way, until it ends. False: the reason was
// printed, or it was ended by Ctrl-C. `options` has further arguments of the start, and is
// released.
// `*last` is the daemon's last answer or NULL, for the caller to release. Both may be NULL.
bool tool_file_work(const struct tool_file *file, const char *verb, struct json_object *options,
                    struct json_object **last);
