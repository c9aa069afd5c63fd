// SPDX-License-Identifier: Apache-2.0
#include "base/host/ssh.h"

#include <stddef.h>

static const char **add_option(const char **next, const char *option, const char *value)
{
    if (value == NULL || *value == '\0')
        return next;
    *next++ = option;
    *next++ = value;
    return next;
}

void ssh_arguments(const char *arguments[SSH_ARGUMENTS_MAX], const struct ssh_target *target,
                   const char *command)
{
    static const char *const always[] = {"ssh",
                                         "-T",
                                         "-oBatchMode=yes",
                                         "-oConnectTimeout=10",
                                         "-oServerAliveInterval=5",
                                         "-oServerAliveCountMax=6"};
    const char **next = arguments;
    for (size_t i = 0; i < sizeof(always) / sizeof(always[0]); i++)
        *next++ = always[i];
    next = add_option(next, "-F", target->config);
    next = add_option(next, "-l", target->user);
    *next++ = "--"; // the host is never taken for an option
    *next++ = target->host;
    *next++ = command;
    *next = NULL;
}
