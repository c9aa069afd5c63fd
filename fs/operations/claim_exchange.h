// SPDX-License-Identifier: Apache-2.0
// Conditional changes of a file's disk ownership record, for callers that decide for themselves
// which record they may replace (rule 61). Each compares and writes under the inode's lock.
// All of them wait.
#pragma once

#include <stdint.h>

struct claim_wish;
struct disk_claim;
struct open_file;
struct volume;

// As operation_claim, but only if the record still is `expected`, whatever that says. -ESTALE: it
// has changed. -EBUSY: another node holds the owner's lock.
int operation_claim_from(struct volume *volume, struct open_file *file, struct claim_wish *wish,
                         const struct disk_claim *expected);

// As operation_offer_claim, but the record gets `label` as its export ID. Unless that is all
// zeroes, operation_claim treats the disk as still owned by this node.
int operation_offer_claim_as(struct volume *volume, struct open_file *file,
                             const uint8_t label[16]);

// Leaves the file without an owner if the record still is `expected`, which no export serves. 0
// also if it has changed. The owner's lock is not taken, so a concurrent operation_claim_from never
// sees an owner.
int operation_withdraw_offer(struct volume *volume, struct open_file *file,
                             const struct disk_claim *expected);
