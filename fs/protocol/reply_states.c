// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/reply_states.h"

#include <string.h>

#include "base/json.h"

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
