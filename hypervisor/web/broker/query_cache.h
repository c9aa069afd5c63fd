// SPDX-License-Identifier: Apache-2.0
// Lets callers share the output of an expensive query: one runs the command, and the others wait
// for it. Output from before a change through this node's API is not used after it,
// unless the route `is_rationed`.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/cli/request.h"
#include "hypervisor/web/api/route.h"

struct query_cache {
    int file; // locked; -1: the query is not cached
    int64_t begun_ms;
};

// Returns output, which the caller frees, of a command that ended at most `cache_s` ago or while
// this call waited. With NULL the caller runs it, and stores the output if it succeeds.
char *query_cache_open(struct query_cache *cache, const struct cli_request *call,
                       const struct route *route, size_t *length);
void query_cache_store(struct query_cache *cache, const char *output, size_t length);
void query_cache_close(struct query_cache *cache);

// After a change.
void query_cache_invalidate(void);
