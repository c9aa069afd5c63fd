// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/program.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "fs/protocol/detailed_status.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

bool program_start(struct child *child, const char *const *arguments,
                   const struct child_options *options)
{
    int result = child_start(child, arguments, options);
    if (result != 0)
        vm_log("%s cannot be run: %s", arguments[0], strerror(-result));
    return result == 0;
}

bool program_run(const char *const *arguments)
{
    CLEANUP_CHILD struct child child;
    return program_start(&child, arguments, &(struct child_options){0}) &&
           child_wait(&child, CHILD_NO_LIMIT) && child.status == 0;
}

int program_run_for_status(const char *const *arguments, struct text *why)
{
    bool is_lunfs = strcmp(arguments[0], "lunfs") == 0;
    const struct child_options options = {
        .output = CHILD_NOTHING,
        .errors = CHILD_CAPTURED,
        .variable = is_lunfs ? DETAILED_STATUS_VARIABLE "=1" : NULL,
    };
    CLEANUP_CHILD struct child child;
    size_t length;
    program_start(&child, arguments, &options);
    child_wait(&child, CHILD_NO_LIMIT);
    CLEANUP_FREE char *said = child_read(child.errors, why->capacity, &length);
    while (length > 0 && said[length - 1] == '\n')
        said[--length] = '\0';
    for (char *end = said; (end = strchr(end, '\n')) != NULL;)
        *end = ' ';
    bool is_slow = is_lunfs && child.status == DETAILED_STATUS_UNFINISHED;
    text_fail(why, is_slow ? CODE_DAEMON_SLOW : CODE_NONE, "%s", said);
    if (length == 0 && child.signal != 0)
        text_add(why, "%s has ended with signal %d", arguments[0], child.signal);
    return child.status;
}

bool program_run_quietly(const char *const *arguments, struct text *why)
{
    return program_run_for_status(arguments, why) == 0;
}
