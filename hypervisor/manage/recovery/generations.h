// SPDX-License-Identifier: Apache-2.0
// The manifests (manifest.h) in a place, a generation for each run that has made a backup.
//
//   on a share    settings/CLUSTER.NUMBER.json: {"version", "checksum", "about", "manifest"}
//   with restic   a snapshot with manifest.json, whose tags are the members of "about"
//
// A cluster is known by the ID of its store. What returns false or NULL has put one sentence into
// `why`.
#pragma once

#include "hypervisor/manage/backup/repository.h"
#include "hypervisor/manage/recovery/lineage.h"

enum {
    GENERATION_ID_BYTES = 13,
    GENERATION_DIGEST_BYTES = 17,
    GENERATION_PREDECESSORS_BYTES = 1024
};

struct generation {
    const struct repository *repository;
    char cluster[PERSISTENT_ID_BYTES];
    uint64_t number;
    char file[NAME_MAX + 1]; // or restic's ID
    // It follows from the contents. With restic it is the beginning of the snapshot's ID.
    char id[GENERATION_ID_BYTES];
    // One that is damaged or of release 0.4.0 has no step. It then has the serial number of the
    // generation before it, and at least that one's time.
    uint64_t time, stamp, serial;
    // These are empty if the file is damaged:
    char step[LINEAGE_STEP_BYTES], lun[LINEAGE_LUN_BYTES];
    char node[HOST_NAME_MAX + 1];
    char digest[GENERATION_DIGEST_BYTES]; // of all that is a reason for a new one
    // "CLUSTER@STAMP", separated by spaces, with the stamp of the last generation that the
    // take-over has seen. Release 0.4.0 has only "CLUSTER".
    char predecessors[GENERATION_PREDECESSORS_BYTES];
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
// The manifest, which is the caller's. After a failure `*is_damaged` says whether it will last.
struct json_object *generation_read(const struct generation *generation, bool *is_damaged,
                                    struct text *why);
// Unless the newest one has that digest. The caller sets `cluster`, `digest` and `predecessors`,
// and this adds the lineage to the manifest. Deletes the cluster's older ones whose run has no
// backup left, so they last as long as the backups do, whatever the clocks say. A run that checks
// restic's old data also replaces damaged ones.
bool generations_add(struct repository *repository, const struct generation *next,
                     struct json_object *manifest, struct text *why);
