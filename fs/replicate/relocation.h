// SPDX-License-Identifier: Apache-2.0
// Takes a replicated directory to another volume of this site, by replicating it there. Its states
// come along, so the two sites still exchange only changes. A primary is handed over:
//
//   old   states ── a last one ── demoted ·························· removed
//   new             a replica of the same family ── job ── promoted
//
// It can be repeated after a kill at any point.
#pragma once

#include "fs/replicate/replicated.h"

// `old` is locked. With `keeps`, it stays as a replica, which can still receive and be promoted.
// False with the reason in `old->why`.
bool relocation_move(struct replicated *old, const char *path, bool keeps);
