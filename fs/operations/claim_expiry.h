// SPDX-License-Identifier: Apache-2.0
// An ownership ends with the host, or the boot of it, that held it (rule 80).
//
//   n1  owns D ── reset ── boots, mounts ─────────── has no export of D
//   n2                      wants D: (n1, 5), lock is free ─ asks ─┴─► still (n1, 5)? no owner
#pragma once

#include <stdbool.h>

struct open_file;
struct volume;

// For a caller that was refused the disk. 1: its ownership record was such a leftover, or has
// changed, so try again. 0: it stands. Else an error. Waits.
// An absent host may only be cut off, and its VM would lose the disk for good. So its ownership
// ends only with `ends_absent`, for a caller that means to take the VM over.
int operation_expire_claim(struct volume *volume, struct open_file *file, bool ends_absent);
