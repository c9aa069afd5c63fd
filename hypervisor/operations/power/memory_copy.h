// SPDX-License-Identifier: Apache-2.0
// Has a VM's supervisor copy the guest's memory, and watches. The supervisor does the work, and
// continues if this process is killed.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

struct stop_request;

struct copy_wish {
    uint64_t downtime_ms, bytes_per_s, stream_count; // 0: the default
    const char *if_busy;                             // "cancel", "force", "lun", or NULL
    bool compresses, goes_through_lun;
    bool fits_engine; // a migration does without what the VM's engine lacks, and is not refused
    // If it is not NULL, it gets each event of the supervisor, in place of a progress bar and
    // notes.
    void (*tell)(struct json_object *event);
};

enum copy_way { COPY_TO_NODE, COPY_TO_STATE, COPY_TO_SNAPSHOT };

// `name` is that of the node or the snapshot, or "". The copy is cancelled when `stop` comes, which
// may be NULL. False with one sentence in `why`.
bool memory_copy_run(const struct vm *vm, enum copy_way way, const char *name,
                     const struct copy_wish *wish, struct stop_request *stop,
                     const struct remarks *remarks, struct text *why);
// Bytes of its memory that the guest writes in a second; 0 also if that is unknown.
uint64_t memory_copy_measure(const struct vm *vm);
