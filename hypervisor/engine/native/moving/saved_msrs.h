// SPDX-License-Identifier: Apache-2.0
// Checks the MSRs in a state file against this host's limits
// (hypervisor/engine/native/cpu/cpu_msrs.h), so that a state that does not fit is refused before
// its memory is read.
#pragma once

#include "hypervisor/link/moving/state_file.h"

// `from` has just got the section "model", and `fits` the VM process's answer to it. `from` keeps
// its position. False with one sentence in its `why`. Damage is left for the loading to report.
bool saved_msrs_check(struct section_stream *from, const struct state_places *places,
                      const struct section_stream *fits);
