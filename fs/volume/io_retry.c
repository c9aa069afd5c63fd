// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/io_retry.h"

#include <errno.h>

#include "base/block/block_device.h"
#include "base/block/lun_map.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/log.h"
#include "base/sabotage.h"
#include "fs/volume/gate.h"

enum { BAD_BLOCK_TRIES = 3 };

static const uint64_t path_delay_ns = 200000000;
static const uint64_t space_delay_ns = 1000000000;
static const uint64_t impatient_ns = 30000000000;
// Without a write that needs space, nothing shows that the pool is still full.
static const uint64_t full_memory_ns = 10000000000;

// The heartbeat tests only the first LUN.
static bool is_on_first_lun(const struct io_retry *retry, const struct block_request *request)
{
    uint64_t on_lun, run = request->length;
    return retry->luns == NULL || (lun_map_find(retry->luns, request->offset, &on_lun, &run) ==
                                       lun_map_first(retry->luns) &&
                                   run == request->length);
}

static void note_failure(struct io_retry *retry, const struct block_request *request,
                         struct io_attempts *attempts, uint64_t now_ns)
{
    if (attempts->first_failed_ns == 0) {
        attempts->first_failed_ns = attempts->last_failed_ns = now_ns;
    } else if (request->operation == BLOCK_READ && is_on_first_lun(retry, request) &&
               gate_has_beaten_since(retry->gate, attempts->last_failed_ns)) {
        attempts->failures_on_working_lun++;
        attempts->last_failed_ns = now_ns;
    }
}

static void note_full(struct io_retry *retry, uint64_t now_ns)
{
    if (retry->full_since_ns == 0 || now_ns > retry->full_seen_ns + full_memory_ns) {
        retry->full_since_ns = now_ns;
        log_event(retry->log, LOG_LEVEL_ERROR, ERROR_POOL_FULL, "lun.full",
                  "%s: %s: add space on the array", retry->name, error_text(-ERROR_POOL_FULL));
    }
    retry->full_seen_ns = now_ns;
}

static bool has_patience(const struct io_retry *retry, const struct block_request *request,
                         const struct io_attempts *attempts, int error, uint64_t now_ns)
{
    if (error == -ENOSPC && request->is_impatient && now_ns >= retry->full_since_ns + impatient_ns)
        return false;
    return attempts->failures_on_working_lun < BAD_BLOCK_TRIES &&
           (retry->timeout_ns == 0 || now_ns < attempts->first_failed_ns + retry->timeout_ns);
}

static void begin_retries(struct io_retry *retry, struct io_attempts *attempts, int error)
{
    attempts->needs_space = error == -ENOSPC;
    if (attempts->needs_space)
        retry->full_count++;
    else if (retry->failing_count++ == 0)
        log_event(retry->log, LOG_LEVEL_WARNING, ERROR_LUN_IO_RETRIED, "lun.error", "%s: %s: %s",
                  retry->name, error_text(-ERROR_LUN_IO_RETRIED), error_text(error));
}

static void end_retries(struct io_retry *retry, const struct io_attempts *attempts, int result)
{
    unsigned left = attempts->needs_space ? --retry->full_count : --retry->failing_count;
    if (result != 0 || left > 0)
        return;
    if (attempts->needs_space)
        retry->full_since_ns = 0;
    log_event(retry->log, LOG_LEVEL_NOTICE, 0, "lun.ok", "%s: %s", retry->name,
              attempts->needs_space ? "the thin pool has space again: writes continue"
                                    : "the I/O that was retried has succeeded");
}

bool io_retry_judge(struct io_retry *retry, const struct block_request *request,
                    struct io_attempts *attempts, int result, bool may_retry, uint64_t now_ns,
                    uint64_t *delay_ns)
{
    bool was_retried = attempts->first_failed_ns != 0;
    // A discard is advice: its caller continues without it.
    bool retries = result != 0 && may_retry && request->operation != BLOCK_DISCARD &&
                   io_error_is_transient(result) && !SABOTAGE(stall_error_returned);
    if (retries) {
        note_failure(retry, request, attempts, now_ns);
        if (result == -ENOSPC)
            note_full(retry, now_ns);
        retries = has_patience(retry, request, attempts, result, now_ns);
    }
    if (retries && !was_retried)
        begin_retries(retry, attempts, result);
    if (!retries && was_retried)
        end_retries(retry, attempts, result);
    *delay_ns = result == -ENOSPC ? space_delay_ns : path_delay_ns;
    return retries;
}
