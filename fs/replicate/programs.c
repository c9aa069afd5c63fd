// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/programs.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/text.h"

enum { WARNINGS_BYTES = 2047 };

static void pass_on_warnings(const struct child *child)
{
    CLEANUP_FREE char *printed = child_read(child->errors, WARNINGS_BYTES, NULL);
    char *rest = NULL;
    for (char *line = strtok_r(printed, "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest))
        escape_fprintf(stderr, "%s\n", line);
}

bool replicate_program_finish(struct child *child, struct text *why)
{
    child_wait(child, CHILD_NO_LIMIT);
    bool is_done = child->status == 0;
    if (is_done)
        pass_on_warnings(child);
    else if (!child_add_errors(child, "lunfs: ", why))
        text_add(why, "a child process has ended with %s %d",
                 child->signal != 0 ? "signal" : "status",
                 child->signal != 0 ? child->signal : child->status);
    child_release(child);
    return is_done;
}

bool replicate_program_run(const char *const *arguments, struct text *why)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_CAPTURED,
                                          .death_signal = SIGKILL};
    CLEANUP_CHILD struct child child;
    int result = child_start(&child, arguments, &options);
    if (result != 0)
        text_add(why, "cannot run %s: %s", arguments[0], strerror(-result));
    return result == 0 && replicate_program_finish(&child, why);
}
