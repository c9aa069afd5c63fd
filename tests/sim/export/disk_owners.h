// SPDX-License-Identifier: Apache-2.0
// One machine's disk and three nodes that want it, each with a writer of its own that had the file
// open before: disks are claimed, served, left behind by workers that die, gone on with, taken over
// by force, and ended (fs/operations/operation_claim.c).
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { DISK_OWNERS_FAILURE_BYTES = 512 };

// One history. True if two nodes had the disk at once, somebody else wrote to it, or a write of its
// owner was lost: `failure` says which.
bool disk_owners_run(uint64_t seed, char failure[DISK_OWNERS_FAILURE_BYTES]);
