// SPDX-License-Identifier: Apache-2.0
// Running a command at another site. ssh asks no questions, and gives up on a host that does not
// connect within 10 seconds or is silent for 30.
#pragma once

struct ssh_target {
    const char *host;
    const char *user, *config; // NULL or "": the defaults of ssh
};

enum { SSH_ARGUMENTS_MAX = 14 };

// Fills in the arguments for child_start, with the NULL at their end. The remote shell reads
// `command`, so it must be a constant: everything else travels on standard input.
void ssh_arguments(const char *arguments[SSH_ARGUMENTS_MAX], const struct ssh_target *target,
                   const char *command);
