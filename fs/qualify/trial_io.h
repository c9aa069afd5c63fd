// SPDX-License-Identifier: Apache-2.0
// The I/O of the checks, on trial->buffer. A failed transfer is repeated, as the daemon would, and
// then fails the running check.
#pragma once

#include "fs/qualify/trial.h"

bool trial_io(struct trial *trial, const struct subject_path *path, enum transfer kind,
              size_t length, uint64_t offset);
// Writes the pattern of that version.
bool trial_put(struct trial *trial, const struct subject_path *path, size_t length, uint64_t offset,
               uint64_t version);
// Reads, and fails the check with `complaint` unless it finds that version.
void trial_expect(struct trial *trial, const struct subject_path *path, size_t length,
                  uint64_t offset, uint64_t version, const char *complaint);
// A version that is the same on all hosts, and 2^32 above that of the step before.
uint64_t trial_version(const struct trial *trial);
// The rank of the host whose data this one verifies.
unsigned trial_neighbor(const struct trial *trial);
