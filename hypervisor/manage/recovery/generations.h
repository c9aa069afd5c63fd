// SPDX-License-Identifier: Apache-2.0
// The manifests (manifest.h) in a place, a few generations for each cluster.
//
//   on a share    settings/CLUSTER.NUMBER.json: {"version", "checksum", "about", "manifest"}
//   with restic   a snapshot with manifest.json, whose tags are the members of "about"
//
// A cluster is known by the ID of its store. What returns false or NULL has put one sentence into
// `why`.
#pragma once

#include "hypervisor/manage/backup/repository.h"

enum { GENERATION_DIGEST_BYTES = 17, GENERATION_PREDECESSORS_BYTES = 1024 };

struct generation {
    char cluster[PERSISTENT_ID_BYTES];
    uint64_t number;
    char file[NAME_MAX + 1]; // or restic's ID
    // These are empty if the file is damaged:
    uint64_t time;
    char node[HOST_NAME_MAX + 1];
    char digest[GENERATION_DIGEST_BYTES];             // of all that is a reason for a new one
    char predecessors[GENERATION_PREDECESSORS_BYTES]; // separated by spaces
};

struct generations {
    struct generation *each; // the highest number first
    size_t count;
};

void generations_release(struct generations *all);
#define GENERATIONS(name)                                                                          \
    __attribute__((cleanup(generations_release))) struct generations name = {.count = 0}

void generation_digest(struct json_object *value, char digest[GENERATION_DIGEST_BYTES]);
// Of one cluster, or with "" of all. It does not start restic.
bool generations_list(const struct repository *repository, const char *cluster,
                      struct generations *all, struct text *why);
// The manifest, which is the caller's.
struct json_object *generation_read(const struct repository *repository,
                                    const struct generation *generation, struct text *why);
// Unless the newest one has that digest. The caller sets `cluster`, `digest` and `predecessors`.
// Deletes the cluster's oldest ones. A run that checks restic's old data also replaces damaged
// ones.
bool generations_add(struct repository *repository, const struct generation *next,
                     struct json_object *manifest, struct text *why);
