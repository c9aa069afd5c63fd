// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/reply_states.h"

#include <string.h>

#include "base/json.h"
#include "fs/protocol/mount_options.h"

#define METHOD_SEPARATORS ", "

bool reply_has_fence_method(struct json_object *nodes, const char *method)
{
    const char *item = json_text(nodes, "fenced_by");
    while (*item != '\0') {
        size_t length = strcspn(item, METHOD_SEPARATORS);
        if (length == strlen(method) && strncmp(item, method, length) == 0)
            return true;
        item += length + strspn(item + length, METHOD_SEPARATORS);
    }
    return false;
}

// Release 0.4.0 reports only the sum with the network grace, which is at most 5 minutes by default.
uint64_t reply_slow_lease_s(struct json_object *nodes)
{
    uint64_t ms = json_number(nodes, "lease_fence_ms"), limit_ms = FENCE_BY_LEASE_S_MAX * 1000ull;
    if (ms == 0) {
        ms = json_number(nodes, "fence_ms");
        limit_ms += MOUNT_NETWORK_GRACE_MS_TWO_NODE;
    }
    bool has_other =
        reply_has_fence_method(nodes, "reservation") || reply_has_fence_method(nodes, "command");
    return !has_other && reply_has_fence_method(nodes, "lease") && ms > limit_ms ? ms / 1000 : 0;
}
