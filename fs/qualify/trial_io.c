// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/trial_io.h"

#include <errno.h>
#include <string.h>

#include "fs/qualify/keys.h"
#include "fs/qualify/pattern.h"

enum { TRIES = 5, RETRY_MS = 200 };

bool trial_io(struct trial *trial, const struct subject_path *path, enum transfer kind,
              size_t length, uint64_t offset)
{
    static const char *const names[] = {"read",  "write",   "write with forced unit access",
                                        "flush", "discard", "write of zeroes"};
    uint64_t end_ms = trial_now_ms() + trial_patience_ms(trial);
    for (unsigned tries = 1; trial_continues(trial); tries++) {
        int result = trial_try(trial, path, kind, trial->buffer, length, offset);
        if (result == 0)
            return true;
        if (trial->is_watching ? trial_now_ms() > end_ms : tries == TRIES) {
            trial_find(trial, OUTCOME_FAILED, "a %s on %s failed: %s", names[kind], path->label,
                       keys_error_text(result));
            break;
        }
        if (result == -EBADE && trial->is_watching)
            keys_maintain(trial);
        trial_pause(trial, RETRY_MS);
    }
    return false;
}

bool trial_put(struct trial *trial, const struct subject_path *path, size_t length, uint64_t offset,
               uint64_t version)
{
    pattern_fill(trial->buffer, length, offset, version);
    return trial_io(trial, path, TRANSFER_WRITE, length, offset);
}

void trial_expect(struct trial *trial, const struct subject_path *path, size_t length,
                  uint64_t offset, uint64_t version, const char *complaint)
{
    // A host that was paused may find that the others have cleaned up, which is not the LUN's
    // fault.
    if (trial_io(trial, path, TRANSFER_READ, length, offset) &&
        !pattern_matches(trial->buffer, length, offset, version) && trial_confirm(trial) != -ESTALE)
        trial_find(trial, OUTCOME_FAILED, "%s (read on %s)", complaint, path->label);
}

uint64_t trial_version(const struct trial *trial)
{
    return le64_get(trial->seat.step) << 32;
}

unsigned trial_neighbor(const struct trial *trial)
{
    return (trial->rank + 1) % trial->options.host_count;
}
