// SPDX-License-Identifier: Apache-2.0
// The checks of lunfs qualify. docs/internals/qualify.md says which safety rule rests on each.
// A check runs on all hosts at once, takes the same steps on each, and records a finding.
#pragma once

#include "fs/qualify/trial.h"

// Runs all of them, after meeting_join.
void qualify_run_checks(struct trial *trial);
const char *qualify_check_name(enum qualify_check check);
// Whether the hosts have keys on a reserved LUN, and no check so far has made that doubtful.
bool qualify_can_fence(const struct trial *trial);

// check_sharing.c
void qualify_lun(struct trial *trial);
void qualify_visibility(struct trial *trial);
void qualify_ordering(struct trial *trial);
void qualify_sectors(struct trial *trial);
// check_commands.c
void qualify_capacity(struct trial *trial);
void qualify_flush(struct trial *trial);
void qualify_zeroes(struct trial *trial);
void qualify_discard(struct trial *trial);
// check_load.c
void qualify_latency(struct trial *trial);
void qualify_watch(struct trial *trial);
// The lease that the measured heartbeats need, which is at least the default.
uint64_t qualify_lease_ms(const struct trial *trial);
// check_keys.c
void qualify_identities(struct trial *trial);
void qualify_keys(struct trial *trial);
// check_fence.c
void qualify_fence(struct trial *trial);
void qualify_reset(struct trial *trial);
void qualify_race(struct trial *trial);
// Each host fences the next one over `path`. Returns the time of this host's fence in ms.
uint64_t qualify_fence_each(struct trial *trial, const struct subject_path *path);
