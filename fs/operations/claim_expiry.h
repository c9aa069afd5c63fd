// SPDX-License-Identifier: Apache-2.0
// An ownership ends with the host, or the boot of it, that held it (rule 80).
//
//   n1  owns D ── reset ── boots, mounts ─────────── has no export of D
//   n2                      wants D: (n1, 5), lock is free ─ asks ─┴─► still (n1, 5)? no owner
#pragma once

struct open_file;
struct volume;

// For a caller that was refused the disk. 1: its ownership record was such a leftover, and has been
// ended or replaced, so try again. 0: it stands, or there is none. Else an error. Waits.
int operation_expire_claim(struct volume *volume, struct open_file *file);
