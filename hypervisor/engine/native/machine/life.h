// SPDX-License-Identifier: Apache-2.0
// One life of a machine, from its start to power off or reset, is a process of its own: it gives
// its rights up before the guest runs, and the next life begins with none of its traces.
#pragma once

#include "hypervisor/engine/channel/disk_sockets.h"
#include "hypervisor/engine/engine.h"

// The process ends with its parent, and takes orders at `channel`, unless that is -1. -1 and errno
// if there is none. The caller stops `usher` in either case.
pid_t life_begin(const struct machine_options *machine, const struct life_files *files, int channel,
                 struct usher *usher);
// Of what waitpid has said: 0 the guest has switched itself off, LIFE_RESET, else it went wrong.
int life_status(int waited);
