// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/command.h"

#include <stdint.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"

bool command_run_with(const char *const *arguments, struct child_options options, char **output,
                      struct command_end *end, struct text *why)
{
    if (options.input_text == NULL)
        options.input_text = "";
    options.output = options.errors = CHILD_CAPTURED;
    CLEANUP_CHILD struct child child;
    int result = child_start(&child, arguments, &options);
    child_wait(&child, CHILD_NO_LIMIT);
    *end = (struct command_end){.has_run = result == 0, .status = child.status};
    if (result != 0)
        text_fail(why, CODE_PROGRAM_MISSING, "cannot run %s: %s", arguments[0], strerror(-result));
    else if (child.status != 0 && !relay_child_errors(&child, &end->codes, why))
        text_fail(why, CODE_PROGRAM_FAILED, "%s has failed", arguments[0]);
    if (output != NULL)
        *output = child.status == 0 ? child_read(child.output, SIZE_MAX, NULL) : NULL;
    return child.status == 0;
}

bool command_run(const char *const *arguments, const char *input, char **output, struct text *why)
{
    struct command_end end;
    return command_run_with(arguments, (struct child_options){.input_text = input}, output, &end,
                            why);
}
