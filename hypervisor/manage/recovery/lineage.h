// SPDX-License-Identifier: Apache-2.0
// Which generations (generations.h) one cluster has stored one after the other, in all its places
// and without a clock. Each adds a random step to a record on the volume. A copy of the LUN takes
// that record along, and then adds other steps:
//
//   serial       1     2     3     4
//   original    9f3c  07aa  51e0  c2d4
//   copy        9f3c  07aa  88b1          neither includes the other's newest: they have forked
//
// If the original is lost before it stores another, only the LUN shows that the copy is one.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct text;

enum { LINEAGE_STEP_BYTES = 5, LINEAGE_LUN_BYTES = 17 };

struct lineage {
    struct json_object *stored;
    uint64_t version;
    uint64_t serial;
    char *steps; // the latest ones, without separators; NULL in release 0.4.0
};

// Adds a step to the cluster's record. The manifest gets "serial" and "steps", and `about`
// "serial", "step" and, if the record's LUN has an identity, "lun". False with one sentence in
// `why`.
bool lineage_advance(struct json_object *manifest, struct json_object *about, struct text *why);
// Whether two values of "lun" show one volume on different LUNs.
bool lineage_has_moved(const char *lun, const char *other);
// It has steps. What is older than all of them counts as included.
bool lineage_includes(const struct lineage *lineage, uint64_t serial, const char *step);
