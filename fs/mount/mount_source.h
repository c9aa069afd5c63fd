// SPDX-License-Identifier: Apache-2.0
// Which device mount.lunfs is to mount.
//
// mount(8) resolves LABEL= and UUID= itself and passes on only the device. It may have chosen a
// snapshot, one path of a multipath map, or a stale link. So the tag is recovered from mount's
// command line or from fstab, and resolved again.
//
// "lunfs:LABEL=..." and "lunfs:UUID=..." pass through mount(8) and systemd unresolved. They wait
// for the device as systemd does: 90 s, or LUNFS_DEVICE_TIMEOUT seconds (0: without limit).
//
// Encrypted LUNs are unlocked first.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "base/text.h"

// `what` and `directory` are the helper's arguments. False with a sentence in `why`.
bool mount_source_resolve(const char *what, const char *directory, char device[PATH_MAX],
                          struct text *why);
