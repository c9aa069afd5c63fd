// SPDX-License-Identifier: Apache-2.0
#include "base/host/program_answer.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/host/child.h"

struct json_object *program_ask(const char *const *arguments)
{
    const struct child_options options = {.output = CHILD_CAPTURED,
                                          .variable = ESCAPE_RAW_JSON_VARIABLE "=1"};
    CLEANUP_CHILD struct child child;
    if (child_start(&child, arguments, &options) != 0)
        (void)fprintf(stderr, "%s: %s cannot be run: %s\n", program_invocation_short_name,
                      arguments[0], strerror(errno));
    child_wait(&child, CHILD_NO_LIMIT);
    return child.status == 0 ? child_read_json(child.output) : NULL;
}
