// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/command.h"

#include <stdint.h>
#include <string.h>

#include "base/text.h"

bool command_run(const char *const *arguments, const char *input, char **output, struct text *why)
{
    const struct child_options options = {.input_text = input != NULL ? input : "",
                                          .output = CHILD_CAPTURED,
                                          .errors = CHILD_CAPTURED};
    CLEANUP_CHILD struct child child;
    int result = child_start(&child, arguments, &options);
    child_wait(&child, CHILD_NO_LIMIT);
    if (result != 0)
        text_add(why, "cannot run %s: %s", arguments[0], strerror(-result));
    else if (child.status != 0 && !child_add_errors(&child, "lunvm: ", why))
        text_add(why, "%s has failed", arguments[0]);
    if (output != NULL)
        *output = child.status == 0 ? child_read(child.output, SIZE_MAX, NULL) : NULL;
    return child.status == 0;
}
