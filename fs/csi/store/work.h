// SPDX-License-Identifier: Apache-2.0
// A claim appears and disappears with one rename. Before and after that it is in the folder work,
// as LOCK.RANDOM, and whoever gets that lock removes it (rule 120).
//
//   n1  builds work/L.a ── fenced, loses lock L ················· continues, renames L.a: ENOENT
//   n2  takes L ─ renames L.a to L.b ─ removes it ─ builds L.c ─ renames it to claims/KEY
//
// The caller has read the claim with F_WRLCK.
#pragma once

#include "fs/csi/store/claim.h"

// Makes the claim that its record describes, durably. `source` may be NULL.
bool csi_work_create(struct csi_claim *claim, const struct csi_claim *source, struct text *why);
// For a claim that exists: the call that made it may have died before that was durable.
bool csi_work_confirm(const struct csi_claim *claim, struct text *why);
// If it does not exist, this finishes an earlier deletion.
bool csi_work_delete(const struct csi_claim *claim, struct text *why);
