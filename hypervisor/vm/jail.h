// SPDX-License-Identifier: Apache-2.0
// Runs a program that handles what a guest sends. It is no longer root, has no network, is alone in
// its PID namespace, and has a root directory in memory with /usr, read-only, and what the caller
// puts there. It never sees a volume, and ends with its parent.
#pragma once

#include <stdbool.h>

#include "base/host/capabilities.h"

enum { JAIL_FIRST_FILE = 3, JAIL_FILES_MAX = 256 };

struct jail {
    const char *const *arguments; // the first is the program's path in the jail
    const char *usr;              // the host's directory that becomes /usr; NULL: it has none
    uid_t user;                   // and group
    const int *files;             // become its descriptors from JAIL_FIRST_FILE on
    unsigned file_count;
    int output;      // for its standard output and error; 0: ours
    bool is_sibling; // it becomes a child of our parent
    // Still as root, with the new root as the working directory and the host's as "/". It may only
    // make system calls. False with errno. May be NULL.
    bool (*furnish)(const struct jail *jail);
    const void *context;
};

// 0 when the program runs, or an errno. The kernel sets *pid as soon as there is a process to wait
// for, also one that fails.
int jail_start(const struct jail *jail, pid_t *pid);

// Makes the calling process, which has one thread, the inmate. It keeps its memory, its descriptors
// and its PID namespace. 0, or an errno, after which the process is fit only to report that.
int jail_enter(const struct jail *jail);

// For `furnish`: a node for the host's character device at the absolute `path`, which belongs to
// the jail's user. Its directory must exist.
bool jail_add_device(const struct jail *jail, const char *path);
// The same for a /proc that shows only the processes of the caller's PID namespace.
bool jail_add_processes(void);
