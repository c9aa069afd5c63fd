// SPDX-License-Identifier: Apache-2.0
// Which backups of one VM may be deleted. Pure. Backups are in the order in which they were made,
// and each increment is based on the one before it:
//
//   full  incr  incr │ full  incr  incr │ full  incr       keep 4: the first chain goes;
//                                                          keep 6: all stay
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct retention_backup {
    bool is_full;
    bool is_damaged; // its own file
    bool is_expired; // the result of retention_apply
    uint64_t time;
};

// In UTC. A week begins on Monday.
enum retention_period { RETENTION_DAY, RETENTION_WEEK, RETENTION_MONTH, RETENTION_PERIODS };

struct retention_policy {
    uint64_t last;                       // good backups, at least 1
    uint64_t periods[RETENTION_PERIODS]; // the newest good one of so many that have one
};

// The full backup on which backup `index` depends.
size_t retention_chain_start(const struct retention_backup *backups, size_t index);
// Whether it can be restored: neither it nor an earlier one of its chain is damaged.
bool retention_is_good(const struct retention_backup *backups, size_t index);
// Marks the backups that the policy does not keep and that no kept one depends on, and returns
// their number. A damaged backup counts for nothing, but stays for a salvage as long as a good one
// would.
size_t retention_apply(struct retention_backup *backups, size_t count,
                       const struct retention_policy *policy);
