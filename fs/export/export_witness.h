// SPDX-License-Identifier: Apache-2.0
// Whether a node still has an export for a disk that it owns (rule 80).
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct exports;
struct json_object;

// {"inodes": [...]}, which the caller releases. The member is missing if that cannot be told.
struct json_object *export_witness_answer(const struct exports *exports);
// Ends the file's ownership if its node is absent or has no export of it; else does nothing. With
// an `offer` other than 0, ends only the offer that has this generation. Waits.
int export_witness_release(struct exports *exports, uint64_t inode, uint64_t offer);
// Whether such an answer, which may be NULL, shows that its node has no export of the inode.
bool export_witness_denies(struct json_object *answer, uint64_t inode);
