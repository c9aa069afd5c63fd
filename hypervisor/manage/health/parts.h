// SPDX-License-Identifier: Apache-2.0
// Runs the checks (checks.h) side by side, each in a detached process, so that one that hangs
// delays no other, and hangs only once. Their last results are in /run, where all who ask share
// them. A check runs only when its result is asked for, except for the searches of all files, which
// the service also starts. None touches a volume that waits for a host or a LUN
// (stalled_volumes.h).
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;

// An older result is not shown (rule 107).
enum { HEALTH_STALE_MS = 120000, HEALTH_SEARCH_STALE_MS = 7200000 };

struct health_wish {
    // How old a result may be; with 0 the checks run now. Otherwise a slow check that has found no
    // problem may be up to a minute old.
    uint64_t age_ms;
    uint64_t wait_ms; // for the checks that have to run
    bool searches;    // otherwise the last results of the searches are taken, whatever `age_ms` is
};

// A report (condition.h) with the facts of all its checks and the "age_ms" of the oldest; the
// caller's. Without `is_of_cluster` it has only what other hosts cannot see for themselves.
struct json_object *parts_collect(const char *host, bool is_of_cluster,
                                  const struct health_wish *wish);

// For the service: starts the searches that are due, and does not wait for them. They are due every
// hour, and sooner while they find a problem.
void parts_search(const char *host);

// The last report of the check "vms" or "ha", however old; the caller's, or NULL.
struct json_object *parts_read_last(const char *name, uint64_t *age_ms);

// --- the pure part -------------------------------------------------------------------------------

// What a check reads, and so what becomes of it while some volumes are stalled.
enum part_reach {
    PART_NO_VOLUME,
    PART_EACH_VOLUME, // it runs without them, and has a source for each volume
    PART_SETTINGS,    // it runs without them, but then ends no alert
    PART_ALL_VOLUMES, // it is left out
};

struct part {
    const char *name, *subject;
    void (*check)(struct json_object *report, const char *host);
    bool is_of_cluster;
    enum part_reach reach;
    unsigned rest_factor;   // after finding nothing, it rests so many times as long as it took
    bool is_search;         // it looks at every file, so it rests for up to an hour
    bool has_lasting_notes; // which may be 10 minutes old; any other finding is checked again
};

// For how long after its beginning `result` spares the part a run.
uint64_t part_lifetime_ms(const struct part *part, struct json_object *result, uint64_t wish_ms);
// Adds `result`, which may be NULL, to the report, or says that the part is unchecked. The
// findings of a search that is not current lose their remedies.
void part_deliver(const struct part *part, struct json_object *result, uint64_t age_ms,
                  bool is_current, const char *host, struct json_object *report);
