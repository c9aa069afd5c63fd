// SPDX-License-Identifier: Apache-2.0
// Pacemaker's daemons pass the whole CIB as one compressed message, which must fit into the
// PCMK_ipc_buffer that they were started with (pcmk__ipc_prepare_iov). Beyond that, the controller
// cannot read it, and nothing is restarted.
#pragma once

#include <stdint.h>

#include "hypervisor/manage/pacemaker/cib.h"

// Whether this host's Pacemaker has space for one more VM. `buffer_bytes` is 0 at first, and keeps
// what has been found out. False with a sentence in `why`.
bool message_size_admits(const struct cib *cib, uint64_t *buffer_bytes, struct text *why);
// The same with a margin, because migrations and rules add to the CIB.
bool message_size_is_ample(const struct cib *cib, struct text *why);
