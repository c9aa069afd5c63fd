// SPDX-License-Identifier: Apache-2.0
// What the server's pruning has taken out of a repository of restic (rule 128). restic believes the
// index, to which a client can add rotten copies of good data, and then may delete the good ones.
// So those files keep a name in a directory .pruned-ID until an intrusion would have been noticed.
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/backup/arrivals.h"

struct restic;

#define PRUNED_PREFIX ".pruned-"

// Prunes the repository in `place`. `*count` gets the number of files that have kept a name.
bool pruned_make(const struct json_folder *place, const struct restic *restic, size_t *count,
                 struct text *why);
// Links the files of the directory `name` back that have arrived before `time_ns`.
bool pruned_put_back(const struct json_folder *place, const char *name, uint64_t time_ns,
                     size_t *count, struct text *why);
