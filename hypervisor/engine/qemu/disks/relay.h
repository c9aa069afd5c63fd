// SPDX-License-Identifier: Apache-2.0
// The vhost-user back end of one virtio disk, as QEMU sees it. It passes QEMU's messages on to the
// disk's export, and answers them itself while there is none. Data does not come this way: the
// export works on the guest's memory.
//
//   QEMU ── messages ─► relay ── the same, or all again after a gap ─► lunfsd
//
// So QEMU can start before this host owns the disk (rule 29), and never sees a back end come or go,
// which version 7.2 does not survive while the guest is paused.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

struct relay;

// `front` is our end of QEMU's socket, and becomes the relay's. With `facts` from relay_tell, it
// leaves the export alone until relay_stay. NULL: these facts are not valid.
struct relay *relay_new(struct driver *driver, unsigned slot, int front, struct json_object *facts);
// On a thread of its own.
void relay_serve(struct relay *relay);
// After relay_serve.
void relay_free(struct relay *relay);

// What the guest knows of the disk; the caller's.
struct json_object *relay_tell(struct relay *relay);
// Of a frozen guest: hangs up on the export. False: some requests may not be answered.
bool relay_leave(struct relay *relay);
void relay_stay(struct relay *relay);
