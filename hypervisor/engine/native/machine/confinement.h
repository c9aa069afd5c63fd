// SPDX-License-Identifier: Apache-2.0
// What the process of a machine gives up before its guest runs: all capabilities, new privileges,
// and all system calls but those that a running machine needs (seccomp). Root also enters an empty
// jail (hypervisor/vm/jail.h). A guest that breaks out into it finds its own memory and disks, and
// nothing to open or connect to.
#pragma once

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define CONFINEMENT_HAS_JAIL 0 // a sanitizer writes its reports to files of the host
#else
#define CONFINEMENT_HAS_JAIL 1
#endif

// For good. The caller has one thread. 0 or -errno.
int confinement_enter(void);
