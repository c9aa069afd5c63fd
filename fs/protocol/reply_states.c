// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/reply_states.h"

#include <string.h>

#include "base/json.h"

#define METHOD_SEPARATORS ", "

// The fall-back: `old_words` are what the released daemons write in the member `sentence`.
static bool read_state(struct json_object *object, const char *flag, const char *sentence,
                       const char *old_words)
{
    if (json_object_object_get_ex(object, flag, NULL))
        return json_flag(object, flag);
    return strstr(json_text(object, sentence), old_words) != NULL;
}

bool reply_is_unfinished(struct json_object *reply)
{
    return read_state(reply, "unfinished", "error", "the daemon did not answer in time");
}

bool reply_node_is_being_fenced(struct json_object *node)
{
    return read_state(node, "fencing", "state", "being fenced");
}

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
