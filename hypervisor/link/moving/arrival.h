// SPDX-License-Identifier: Apache-2.0
// The other side of a move (docs/internals/live-migration.md): from another node, or from a saved
// machine's file. All that can be refused is refused before the source gives its disks up.
//
//   arrival_accept or _open ─► a keeper begins ─► its engine receives ─► the disks ─► arrival_end
#pragma once

#include "base/text.h"
#include "hypervisor/link/moving/state_file.h"

struct arrival_wish {
    const char *snapshot; // to which the machine was just reverted; NULL: it is saved
    bool is_eager;        // all of its memory is read before it runs,
    uint64_t bytes_per_s; // else at most so much of what nobody waits for; 0: no limit
};

struct arrival {
    struct section_stream from;
    bool is_live;          // from another node, which is answered
    bool is_of_snapshot;   // its disks are new files, which nobody has claimed
    bool is_standby;       // it is live, and the guest stays on its source
    uint64_t timeout_ms;   // ... which waits so long for an answer
    uint64_t lost_standby; // of standby_wire.h
    struct manifest manifest;
    bool may_be_lazy;
    struct state_places places; // of a file
    uint64_t bytes_per_s;       // as wished
    char name[VM_PATH_BYTES];   // of `from`
    struct text why;            // has one sentence when something has returned false
    char why_bytes[PATH_MAX + 300];
};

// Who has come to `socket`, which is the arrival's, has the key; `from` has his first section.
bool arrival_accept(struct arrival *arrival, int socket, const char *peer);
// That names a machine, or asks for its standby. It is loaded into `vm`, and locked beside its
// source.
bool arrival_find_machine(struct arrival *arrival, struct vm *vm);
// A state of `vm`, which has been taken. After either, its engine's can_receive is the last check.
bool arrival_open(struct arrival *arrival, const struct vm *vm, const struct arrival_wish *wish);

// For an engine: whether this host has room for the guest's memory; the answer to the manifest; and
// the last step, when all is loaded, after which the disks are offered.
bool arrival_has_memory(struct arrival *arrival, const struct vm *vm);
bool arrival_greet(struct arrival *arrival);
bool arrival_await_offer(struct arrival *arrival);

// A section for the source, if there is one and the link is open.
bool arrival_say(struct arrival *arrival, const char *name);
// After arrival_accept or _open, whatever they returned. The source is told what `why` says.
void arrival_end(struct arrival *arrival);

// Whether the guest continues from a state that it, or its original, may have gone beyond.
static inline bool arrival_is_rollback(const struct arrival *arrival)
{
    return arrival->is_of_snapshot || arrival->manifest.is_linked;
}
