// SPDX-License-Identifier: Apache-2.0
// What the process of a machine gives up before its guest runs: all capabilities, new privileges,
// and all system calls but those that a running machine needs (seccomp). A guest that breaks out
// into it finds its own memory, its own disks' sockets and nothing else to open.
#pragma once

// For good, and for all threads that are started from now on. 0 or -errno.
int confinement_enter(void);
