// SPDX-License-Identifier: Apache-2.0
// The other side of a move (docs/moving.md): from another node, or from a saved machine's file. All
// that can be refused is refused before the source gives its disks up.
//
//   arrival_accept or _open ─► a keeper begins ─► arrival_receive ─► the disks ─► arrival_end
#pragma once

#include "fs/base/text.h"
#include "hypervisor/moving/manifest.h"
#include "hypervisor/moving/pages.h"

struct arrival {
    struct section_stream from;
    bool is_live;        // from another node, which is answered
    bool is_of_snapshot; // its disks are new files, which nobody has claimed
    struct manifest manifest;
    struct page_receiver receiver;
    char name[VM_PATH_BYTES]; // of `from`
    struct text why;          // has one sentence when something has returned false
    char why_bytes[PATH_MAX + 300];
};

// Who has come to `socket`, which is the arrival's, names a machine: it is loaded into `vm`, and
// locked beside its source.
bool arrival_accept(struct arrival *arrival, int socket, const char *peer, struct vm *vm);
// The state of `vm`, which has been taken; or, unless NULL, that of the `snapshot` to which it was
// just reverted.
bool arrival_open(struct arrival *arrival, const struct vm *vm, const char *snapshot);
// All into the machine's process at the socket `machine`, which is closed. True: its disks are
// offered.
bool arrival_receive(struct arrival *arrival, const struct vm *vm, int machine);
// A section for the source, if there is one.
bool arrival_say(struct arrival *arrival, const char *name);
// After either of the first two, whatever they returned. The source is told what `why` says.
void arrival_end(struct arrival *arrival);
