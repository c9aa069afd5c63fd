// SPDX-License-Identifier: Apache-2.0
// Decides whether an I/O that the LUN has failed is retried (rule 49), and logs the beginning and
// the end of such a period. fs/volume/gated_device.c holds the requests.
//
//   error                        retried
//   reservation conflict         never: this node is fenced (but see gate_filter_conflict)
//   medium error, bad request    never: another try gets the same answer
//   ENOSPC (a full thin pool)    until the timeout; an impatient write until the pool has been full
//                                for 30 s
//   any other, of a read         until the timeout; three times if the heartbeat shows that its
//                                LUN works
//   any other, of a write        until the timeout: some targets report a full pool in this way
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

struct block_request;
struct gate;
struct log;
struct lun_map;

// One for each volume. The owner sets the first five members and zeroes the rest.
struct io_retry {
    struct log *log;
    const char *name; // of the device, for the log
    struct gate *gate;
    const struct lun_map *luns; // NULL: the volume has one LUN
    uint64_t timeout_ns;        // 0: without limit
    unsigned failing_count;     // requests that are being retried after an error other than ENOSPC
    unsigned full_count;        // ... after ENOSPC
    uint64_t full_since_ns;     // when the pool was found full; 0: it is not known to be
    uint64_t full_seen_ns;      // the latest ENOSPC
};

// Of one request; zeroed before its first submission.
struct io_attempts {
    uint64_t first_failed_ns, last_failed_ns; // 0: it has not failed
    unsigned failures_on_working_lun;
    bool needs_space;
};

// To be called with the result of every attempt, and with an error if the request is abandoned
// (`may_retry` false). True: submit it again after *delay_ns. False: the result is final.
bool io_retry_judge(struct io_retry *retry, const struct block_request *request,
                    struct io_attempts *attempts, int result, bool may_retry, uint64_t now_ns,
                    uint64_t *delay_ns);

// Whether an attempt that failed with `error` (negative) could succeed later. Any thread.
// Final are the codes of blk_status_to_errno() that dm-multipath does not retry on another path
// either, but for ENOSPC and EREMOTEIO, which is also NVMe's "Namespace Not Ready"; and those of a
// request that the kernel refuses to build.
static inline bool io_error_is_transient(int error)
{
    switch (-error) {
    case EBADE:
    case ENODATA:
    case EILSEQ:
    case EOPNOTSUPP:
    case EINVAL:
    case EFAULT:
        return false;
    default:
        return true;
    }
}
