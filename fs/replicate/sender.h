// SPDX-License-Identifier: Apache-2.0
// The source's side. All functions need the lock, and return false with the reason in
// `source->why`. The first two note their outcome in the record.
#pragma once

#include "base/jobs/due_jobs.h"
#include "fs/replicate/states.h"

struct transfer {
    bool seeds, overwrites, ignores_vms, allows_empty; // the administrator's word
    bool precedes_handover, is_local;
    // Results.
    struct state_name state, base;
    uint64_t read_bytes, sent_bytes;
    bool has_resumed, was_refused;
    char lacking[1536]; // why the state lacks some claims of Kubernetes, or ""
};

// Completes an interrupted transfer, if there is one, and then sends a new snapshot. It also fails
// if that has arrived, but lacks some claims of Kubernetes.
bool sender_run(struct replicated *source, struct transfer *transfer);
// Sends a last state, demotes the source and promotes the target; or does what is left of that.
bool sender_hand_over(struct replicated *source, struct transfer *transfer);
// Gives the directory `path` of this site the states that it lacks, as a replica of the same
// family. A primary adds a new one, which is `transfer->state`.
bool sender_copy(struct replicated *source, const char *path, struct transfer *transfer);

enum { SENDER_RETRY_S = 60 };

// Of the job in that record.
struct job_times sender_times(struct json_object *record);
