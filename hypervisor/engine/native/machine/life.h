// SPDX-License-Identifier: Apache-2.0
// One life of a machine, from its start to power off or reset, is a process of its own: it gives
// its rights up before the guest runs, and the next life begins with none of its traces.
#pragma once

#include <sys/types.h>

struct machine_options;

enum { LIFE_RESET = 3 }; // the guest wants another one

// All that the process has of its parent's descriptors, but for what it prints; -1: none.
struct life_files {
    int console;  // the machine's serial port, instead of standard input and output
    int channel;  // hypervisor/engine/native/machine/orders.h
    int locks[2]; // which it holds, too
};

// The process ends with its parent. -1 and errno if there is none.
pid_t life_begin(const struct machine_options *machine, const struct life_files *files);
// Of what waitpid has said: 0 the guest has switched itself off, LIFE_RESET, else it went wrong.
int life_status(int waited);
